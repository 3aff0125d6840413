//! The consent for a new Milvus, and what `health` says about Milvus' files.

use coordinator::verdict::findings::{Reason, Verdict};
use state::epoch::Timestamp;
use state::keys::command::{Operation, Transaction};
use state::keys::milvus::meta_root;
use state::octets::Octets;
use state::{State, level};
use tonic::Status;
use tracing::warn;

use crate::Etcd;

const DELETES: &str = "if it has data, it deletes those files: Milvus 2.3 within an hour of its \
    start, later versions within a week";
const CHOICES: &str = "for a Milvus that has data run `quorate etcd import`, or restore a backup; \
    for a new one run `quorate milvus new`";
/// By then the files are gone, or there were none.
const NOTED_MS: u64 = 8 * 24 * 60 * 60 * 1_000;

impl Etcd {
    /// Refuses the first write of a Milvus that needs consent and has none.
    pub(crate) async fn admit_milvus(&self, transaction: &Transaction) -> Result<(), Status> {
        for operation in transaction.operations() {
            let Operation::Put(put) = operation else { continue };
            let Some(root) = meta_root(&put.key).map(Octets::from) else { continue };
            let state = Box::pin(self.fresh()).await?.state;
            if state.keys().get(&put.key).is_some() || state.keys().allows_new_milvus() {
                continue;
            }
            if !self.requires_consent && !state.keys().expects_milvus() {
                warn!(%root, "a Milvus starts without metadata; {DELETES}");
                continue;
            }
            let another = state.keys().milvus_roots().next().map_or("", |_| " with `--another`");
            let text = format!(
                "Quorate has no metadata under {root}, and a Milvus that starts without it deletes \
                 its files: {CHOICES}{another}; then restart Milvus"
            );
            warn!("{text}");
            return Err(Status::failed_precondition(text));
        }
        Ok(())
    }
}

pub(crate) fn judge(state: &State, now: Timestamp, requires_consent: bool, verdict: &mut Verdict) {
    let keys = state.keys();
    let has_milvus = keys.milvus_roots().next().is_some();
    if (requires_consent || keys.expects_milvus()) && !has_milvus && !keys.allows_new_milvus() {
        let text = "there is no Milvus metadata, so no Milvus can start: it would delete its files";
        verdict.add(Reason::MilvusNeedsConsent, || (text, CHOICES));
    }
    let remedy = "if it has data, stop it now and import its etcd into a new group, or restore a \
        backup; otherwise nothing is needed";
    let began = keys.milvus_began_unasked().map(|at| now.0.saturating_sub(at.0));
    if let Some(ago_ms) = began.filter(|ago_ms| has_milvus && *ago_ms < NOTED_MS) {
        let minutes = ago_ms / 60_000;
        let text = format!("a Milvus started without metadata {minutes} minutes ago; {DELETES}");
        let remedy = format!("{remedy}, and `quorate milvus new` removes this note");
        verdict.add(Reason::MilvusBeganEmpty, || (text, remedy));
    }
    // Such a group has not recorded the start.
    for root in keys.milvus_roots().take_while(|_| state.level() < level::WHOLE_ETCD) {
        if keys.with_prefix(&[root, b"/datacoord-meta/s/"].concat()).next().is_none() {
            let text = format!("Milvus knows no segments under {}; {DELETES}", Octets::from(root));
            verdict.add(Reason::MilvusBeganEmpty, || (text, remedy));
        }
    }
    let is_off = |key: &[u8]| keys.get(key).is_some_and(|entry| *entry.value == *b"false");
    for paused in keys.paused_cleanups().iter().filter(|paused| is_off(&paused.key)) {
        let text = format!("Milvus' garbage collection is off since a restore, by {}", paused.key);
        let remedy = "once you need no file that is newer than the backup, run \
            `quorate milvus allow-cleanup` and restart Milvus";
        verdict.add(Reason::MilvusCleanupOff, || (text, remedy));
    }
}
