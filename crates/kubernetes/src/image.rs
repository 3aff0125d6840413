//! Whether the members' next image can read what their group has written.

use std::path::Path;
use std::time::Duration;

use client::proto::{Consistency, GetStatusRequest, ReadOptions};
use console::{Code, Failure};
use serde_json::Value;

use crate::api::text;
use crate::release::Release;

const ANSWER_WAIT: Duration = Duration::from_secs(2);

/// `version` has what `quorate version -o json` prints in that image. A group of which no member
/// answers is not judged, because the image may be its remedy.
///
/// # Errors
/// When a member is at a level that the image does not know.
pub async fn check(release: &Release<'_>, version: &Path) -> Result<(), Failure> {
    let unread = |why: String| Failure::failed(format!("the image does not say what it is: {why}"));
    let told = net::tls::read_text(version).map_err(|why| unread(why.to_string()))?;
    let told: Value = serde_json::from_str(&told).map_err(|why| unread(why.to_string()))?;
    // Without the Secret of the members, there are none yet.
    let Ok(operator) = release.operator() else { return Ok(()) };
    let read = Some(ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 });
    let asked = operator.with_deadline(ANSWER_WAIT).get_status(GetStatusRequest { read }).await;
    match asked.map(|status| u64::from(status.level)) {
        Ok(level) if level > told["known_level"].as_u64().unwrap_or(0) => {
            let reason = format!(
                "the group is at level {level}, which Quorate {} in the new image does not know, \
                 so no pod was restarted. To go back that far, see docs/upgrade.md",
                text(&told, "/version")
            );
            Err(Failure::new(Code::Conflict, reason))
        }
        _ => Ok(()),
    }
}
