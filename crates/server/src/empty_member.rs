//! A member without a group looks into its `backup.to`, so that nobody founds an empty group where
//! a restore is due. What it says of a backup is in `restore::advice`.

use std::path::absolute;
use std::sync::Arc;
use std::time::Duration;

use backup::Location;
use coordinator::Core;
use coordinator::verdict::check::{Check, Loads};
use coordinator::verdict::findings::Verdict;
use coordinator::verdict::reasons::group::Reason;
use net::host::spawn_blocking;
use proto::v1::FindBackupsResponse;
use remedy::Remedy;
use restore::advice;
use restore::listing::Listing;
use state::State;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::warn;

const LOOK_EVERY: Duration = Duration::from_secs(30);
/// After this a caller gets what the last look has found; a long listing goes on meanwhile.
const LOOK_WAIT: Duration = Duration::from_secs(3);
/// Within this time after its start, a group that still counts this member has called it.
const CALL_WAIT: Duration = Duration::from_secs(2);

/// The answer, and its remedy as a value.
type Found = (FindBackupsResponse, Remedy);

#[derive(Debug)]
pub(crate) struct EmptyMember {
    location: Location,
    started: Instant,
    /// With the time at which that look began.
    found: watch::Sender<Option<(Instant, Found)>>,
    asked: Notify,
}

impl EmptyMember {
    pub(crate) fn new(location: Location) -> Self {
        // The command that it prints is run from another directory.
        let location = match location {
            Location::Directory(dir) => Location::Directory(absolute(&dir).unwrap_or(dir)),
            bucket @ Location::Bucket(_) => bucket,
        };
        let (found, asked) = Default::default();
        Self { location, started: Instant::now(), found, asked }
    }

    /// Returns once the member has a group.
    pub(crate) async fn run(self: Arc<Self>, core: Arc<Core>) {
        let mut told = String::new();
        while is_empty(&core) {
            let (began, listing) = (Instant::now(), Listing::of(&self.location).await);
            let Ok(found) = spawn_blocking(move || advice::for_empty_member(&listing)).await else {
                return;
            };
            self.found.send_replace(Some((began, found.clone())));
            let (FindBackupsResponse { finding, .. }, remedy) =
                self.unless_wanted(&core, found).await;
            if !finding.is_empty() && finding != told {
                warn!("this member has no data, and {finding}: {remedy}");
                told = finding;
            }
            let _due = timeout(LOOK_EVERY, self.asked.notified()).await;
        }
    }

    /// While a group counts this member, the remedy is a replacement, never a restore.
    async fn unless_wanted(&self, core: &Core, (found, remedy): Found) -> Found {
        if !found.finding.is_empty() {
            sleep_until(self.started + CALL_WAIT).await;
        }
        if is_empty(core) && core.raft.trouble().is_none() {
            return (found, remedy);
        }
        let silent = FindBackupsResponse { finding: String::new(), remedy: String::new(), ..found };
        (silent, Remedy::default())
    }

    /// The result of a look that began after `since`, or else of the last one.
    async fn found_since(&self, since: Instant, core: &Core) -> Found {
        let mut found = self.found.subscribe();
        let is_fresh = |it: &Option<(Instant, _)>| it.as_ref().is_some_and(|it| it.0 >= since);
        let _too_slow = timeout(LOOK_WAIT, found.wait_for(is_fresh)).await.map(drop);
        let last = found.borrow().clone().map(|(_, last)| last);
        let last = last.unwrap_or_else(|| advice::for_silent_place(&self.location));
        self.unless_wanted(core, last).await
    }
}

#[tonic::async_trait]
impl api::BackupFinder for EmptyMember {
    async fn find(&self, core: &Core) -> FindBackupsResponse {
        if !is_empty(core) {
            return FindBackupsResponse::default();
        }
        let asked = Instant::now();
        self.asked.notify_one();
        self.found_since(asked, core).await.0
    }
}

#[tonic::async_trait]
impl Check for EmptyMember {
    async fn judge(&self, core: &Core, _: &State, verdict: &mut Verdict) -> Loads {
        if verdict.count(Reason::NoGroup) == 0 {
            return Loads::Ours;
        }
        let (FindBackupsResponse { finding, .. }, remedy) =
            self.found_since(self.started, core).await;
        if let Some(trouble) = core.raft.trouble() {
            verdict.withdraw(Reason::NoGroup);
            verdict.withdraw(Reason::MemberShutOut);
            verdict.add(Reason::MemberShutOut, || (trouble.cause(), trouble.remedy()));
        } else if !finding.is_empty() {
            verdict.withdraw(Reason::NoGroup);
            let text = format!("this coordinator belongs to no group yet, and {finding}");
            verdict.add(Reason::NoGroup, || (text, remedy));
        }
        Loads::Ours
    }
}

fn is_empty(core: &Core) -> bool {
    core.raft.identity().0.is_none()
}
