//! Gives the members' claims another size. Kubernetes lets nobody change the claim template of a
//! StatefulSet, so that is deleted without its pods, and Helm then creates it anew.

use console::parse::bytes;
use console::{Code, Failure};
use remedy::command;
use serde_json::json;

use crate::api::{Kind, is_deleted, text};
use crate::release::Release;

const SIZE: &str = "/spec/resources/requests/storage";

/// Claims only grow: a smaller size holds for those that are made later. `is_hook`: whoever runs
/// this job applies the StatefulSet after it.
///
/// # Errors
/// When Kubernetes refuses, as for a storage class that cannot expand its volumes.
pub async fn resize(release: &Release<'_>, size: &str, is_hook: bool) -> Result<(), Failure> {
    let name = &release.name;
    if !release.patiently(async || enlarge(release, size, is_hook).await).await? {
        return Ok(());
    }
    let why = format!("StatefulSet {name} is being replaced; its pods keep running");
    release.until_gone(Kind::StatefulSet, name, &why).await
}

/// Returns whether the StatefulSet is on its way out.
async fn enlarge(release: &Release<'_>, size: &str, is_hook: bool) -> Result<bool, Failure> {
    let (api, name) = (&release.api, &release.name);
    let Some(set) = api.get(Kind::StatefulSet, name).await? else { return Ok(false) };
    if is_deleted(&set) {
        return Ok(true);
    }
    let former = text(&set, &format!("/spec/volumeClaimTemplates/0{SIZE}"));
    if former == size || quantity(former)? == quantity(size)? {
        return Ok(false);
    }
    for claim_name in (1..=release.members).map(|member| release.claim(member)) {
        let Some(claim) = api.get(Kind::Claim, &claim_name).await? else { continue };
        if quantity(text(&claim, SIZE))? < quantity(size)? {
            let fields = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
            api.patch(Kind::Claim, &claim, fields).await?;
            release.say(&format!("asked for {size} in the claim {claim_name}"));
        }
    }
    if !is_hook {
        let reason = format!(
            "Kubernetes cannot change the size in StatefulSet {name}. Run {}, which keeps its \
             pods, and apply the chart again",
            command!("kubectl -n {} delete statefulset {} --cascade=orphan", api.namespace, name)
        );
        return Err(Failure::new(Code::Conflict, reason));
    }
    api.delete(Kind::StatefulSet, &set).await.map(|()| true)
}

fn quantity(text: &str) -> Result<u64, Failure> {
    bytes(text).map_err(|_| Failure::usage(format!("the size {text:?} is not one such as 25Gi")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_kubernetes_writes_them() {
        assert_eq!(quantity("1.5Gi"), quantity("1536Mi"));
        assert_eq!(["2G", "2Gi", "2k"].map(quantity), [2_000_000_000, 2 << 30, 2_000].map(Ok));
        assert!(quantity("").is_err());
    }
}
