//! When a hook of a rollback fails, Helm leaves that revision as `pending-rollback`, and refuses
//! every later upgrade, also those of a restore. So the hook takes that revision back.

use console::Failure;

use crate::api::{Kind, text};
use crate::release::Release;

/// Deletes Helm's record of the rollback that has started `job`, if one of these Secrets is that.
/// Helm then goes on from the last revision that was deployed, as it does after a failed upgrade.
///
/// # Errors
/// When Kubernetes refuses.
pub async fn withdraw_rollback(
    release: &Release<'_>,
    job: &str,
    records: &[String],
) -> Result<(), Failure> {
    const CREATED: &str = "/metadata/creationTimestamp";
    let Some(job) = release.api.get(Kind::Job, job).await? else { return Ok(()) };
    for name in records {
        // A later rollback is not this job's to end: Helm has given up on the job, and goes on.
        if let Some(record) = release.api.get(Kind::Secret, name).await?
            && text(&record, "/metadata/labels/status") == "pending-rollback"
            && text(&record, CREATED) <= text(&job, CREATED)
        {
            release.api.delete(Kind::Secret, &record).await?;
            let revision = text(&record, "/metadata/labels/version");
            release.say(&format!(
                "the rollback has failed: its revision {revision} was taken out of Helm's history, \
                 where it would block every upgrade"
            ));
        }
    }
    Ok(())
}
