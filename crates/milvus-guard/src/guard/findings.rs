//! What `health` says about every Milvus: why it is held or paused, and what its keys show of its
//! processes and channels.

use std::collections::BTreeSet;
use std::time::Duration;

use coordinator::Core;
use coordinator::door::Door;
use coordinator::verdict::check::{Check, Loads};
use coordinator::verdict::findings::Verdict;
use coordinator::view::View;
use remedy::{command, remedy};
use state::State;
use state::epoch::Timestamp;
use state::keys::milvus::root_path;

use super::Guard;
use crate::losses::{self, Finding};
use crate::missed::{self, Missed};
use crate::reasons::Reason;
use crate::words::shown;
use crate::{Milvus, Problem, ROOTS_MAX, advice, waiting};

pub(super) const DELETES: &str = "if it has data, it deletes those files: Milvus 2.3 within an \
    hour of its start, later versions within a week, and 3.0 those of TEXT fields after 30 minutes";
const LOST_FIRST: &str = "bring back the deleted keys, as the finding milvus_segments_lost says. \
    Do not allow a new Milvus: that gives them up, and Milvus would delete their files";
/// By then the files are gone, or there were none.
const NOTED_MS: u64 = 8 * 24 * 60 * 60 * 1_000;
/// Milvus renews a session every 20 s, so its last sign of life can be that much earlier.
const SAME_CAUSE: Duration = Duration::from_secs(30);

#[tonic::async_trait]
impl Check for Guard {
    async fn judge(&self, core: &Core, state: &State, verdict: &mut Verdict) -> Loads {
        let now = core.time(&core.views.now());
        if !state.keys().is_importing() {
            self.judge_holds(core, state, verdict).await;
            self.judge_consent(state, now, verdict);
            for root in state.keys().milvus_roots().take(ROOTS_MAX) {
                judge_pause(state, root, self.has_compared_files(state, root), verdict);
            }
            self.judge_storage(state, verdict);
        }
        judge_processes(state, now, Some(core), verdict).await;
        Loads::Ours
    }

    async fn judge_past(&self, core: &Core, view: &View, verdict: &mut Verdict) -> Loads {
        self.judge_holds(core, &view.state, verdict).await;
        judge_processes(&view.state, core.time(view), None, verdict).await;
        Loads::Ours
    }
}

impl Guard {
    pub(super) async fn losses(&self, core: &Core, state: &State, prefix: Vec<u8>) -> Vec<Finding> {
        if !losses::may_exist(state) {
            return Vec::new();
        }
        let (state, restore) = (state.clone(), self.backups.restore(core));
        let found = net::host::spawn_blocking(move || losses::find(&state, &prefix, &restore));
        found.await.unwrap_or_default()
    }

    pub(super) fn missed(&self, core: &Core, state: &State, missed: &Missed<'_>) -> Finding {
        if missed.is_of_files() {
            let restore = self.backups.restore(core).of(&command!("BACKUP"));
            return advice::older_than_files(state, missed, self.milvus_storage(), &restore);
        }
        advice::missed(state, missed, &self.backups.restore_timeline(core, missed.timeline))
    }

    async fn judge_holds(&self, core: &Core, state: &State, verdict: &mut Verdict) {
        for Finding { text, remedy } in self.losses(core, state, Vec::new()).await {
            verdict.add(Reason::SegmentsLost, || (text, remedy));
        }
        self.judge_reserve(state.keys(), verdict);
        // A timeline that has the writes gives the better remedy.
        let is_told = |it: &Missed<'_>| {
            !it.is_of_files() || missed::of(state, it.root).all(|it| it.is_of_files())
        };
        for missed in missed::all(state).take(ROOTS_MAX).filter(is_told) {
            verdict.add(Reason::KeysOutdated, || {
                let Finding { text, remedy } = self.missed(core, state, &missed);
                (text, remedy)
            });
        }
    }

    fn judge_consent(&self, state: &State, now: Timestamp, verdict: &mut Verdict) {
        let keys = state.keys();
        let (has_milvus, has_lost) =
            (keys.milvus_roots().next().is_some(), keys.lost(b"").next().is_some());
        let refused = self.refused.lock().clone();
        let refused = refused.filter(|it| !keys.is_milvus(it) && !keys.allows_new_milvus_at(it));
        // A group that serves only other clients has no use for this note.
        let is_awaited =
            (self.config.has_etcd_port && keys.is_empty()) || keys.expects_milvus() || has_lost;
        if !has_milvus
            && (refused.is_some()
                || (is_awaited && self.needs_consent(keys) && !keys.allows_new_milvus()))
        {
            let text =
                "there is no Milvus metadata, so no Milvus can start: it would delete its files";
            let remedy = if has_lost {
                LOST_FIRST.into()
            } else {
                advice::without_keys(state, refused.as_deref())
            };
            verdict.add(Reason::NeedsConsent, || (text, remedy));
        }
        let began = keys.milvus_began_unasked().map(|at| now.0.saturating_sub(at.0));
        if let Some(ago_ms) = began.filter(|ago_ms| has_milvus && *ago_ms < NOTED_MS) {
            let minutes = ago_ms / 60_000;
            let text =
                format!("a Milvus started without metadata {minutes} minutes ago; {DELETES}");
            let remedy = "if it has data, stop it now and import its etcd into a new group, or \
                restore a backup; otherwise nothing is needed, and `quorate milvus new` removes \
                this note";
            verdict.add(Reason::BeganEmpty, || (text, remedy));
        }
    }
}

fn judge_pause(state: &State, root: &[u8], has_seen_files: bool, verdict: &mut Verdict) {
    let (keys, path) = (state.keys(), root_path(root));
    let switch = || format!("{}config/dataCoord.enableGarbageCollection", shown(path));
    if let Some(paused_at) = keys.cleanup_paused_at(path) {
        let known = match keys.collector_since(root) {
            Some(since) if since < paused_at => {
                "its data coordinator started earlier: if that is still running, it still collects"
            }
            _ => "Milvus can start only from an address that has just read it",
        };
        verdict.add(Reason::CleanupOff, || {
            let text = format!(
                "since a restore, a delete or an undo, or because of a fork in the backup, {} \
                 tells Milvus to start with garbage collection off; {known}",
                switch()
            );
            let remedy = remedy!(
                "once your collections are whole and you need no other file, run {allow} and \
                 restart Milvus",
                allow =
                    command!("quorate milvus allow-cleanup {}", [advice::root_flag(keys, root)])
            );
            (text, remedy)
        });
    } else if waiting::paused_at(keys, path).is_some() {
        let (unseen, remedy) = match has_seen_files {
            true => (
                "the continuous backup has not been seen",
                "make `backup.to` answer, as the finding about the backup says",
            ),
            false => (
                "Milvus' files have not been compared with its keys",
                "wait for the listing of `milvus.storage`, or mend what the finding about it says",
            ),
        };
        let text = format!(
            "{unseen} since this group started, so its disks may be old ones; until then {} tells \
             Milvus to start with garbage collection off",
            switch()
        );
        let remedy = remedy!("{remedy}; the pause then ends by itself");
        verdict.add(Reason::CleanupOff, || (text, remedy));
    } else if waiting::needs_restart(keys, root) {
        let text = format!(
            "Milvus {} started before the continuous backup or its storage had answered, and \
             collects no garbage",
            shown(root)
        );
        let remedy = "restart its active coordinator when it suits you; nothing is lost meanwhile";
        verdict.add(Reason::RestartDue, || (text, remedy));
    }
}

/// Only notes: a stopped Milvus must not make its etcd unhealthy. The past has no `present`.
async fn judge_processes(
    state: &State,
    now: Timestamp,
    present: Option<&Core>,
    verdict: &mut Verdict,
) {
    let keys = state.keys();
    if keys.milvus_roots().next().is_none() && keys.unregistered().next().is_none() {
        return;
    }
    let (state, hearing) = (state.clone(), present.map(Core::hearing));
    let problems = net::host::spawn_blocking(move || {
        let all = Milvus::find_with_deleted(&state, now, "").into_iter();
        Vec::from_iter(all.flat_map(|it| it.heard(hearing.as_ref()).checkup().problems))
    });
    let problems = problems.await.unwrap_or_default();
    for (member, link) in present.map(|core| core.raft.links()).unwrap_or_default() {
        if let Some(at) = link.fell_silent_at {
            judge_silence(member, at.elapsed(), now, &problems, verdict);
        }
    }
    for Problem { reason, text, remedy, .. } in problems {
        verdict.add(reason, || (text, remedy));
    }
}

/// A client without keepalive uses its connection to a machine without power until TCP gives up.
fn judge_silence(
    member: u64,
    ago: Duration,
    now: Timestamp,
    problems: &[Problem],
    verdict: &mut Verdict,
) {
    let ago_of = |at_ms: u64| Duration::from_millis(now.0.saturating_sub(at_ms));
    let is_stuck = |it: &&Problem| {
        it.silent_from_ms.is_some_and(|from_ms| ago_of(from_ms).abs_diff(ago) <= SAME_CAUSE)
    };
    for root in BTreeSet::from_iter(problems.iter().filter(is_stuck).map(|it| &it.root)) {
        let text = format!(
            "Milvus {root}: sessions fell silent when member {member} did, {} s ago; if those \
             processes still run, they are waiting on dead connections, for up to 15 minutes",
            ago.as_secs()
        );
        let remedy = "restart that Milvus; docs/kubernetes-milvus.md has the settings that \
            prevent this";
        verdict.add(Reason::ConnectionStuck, || (text, remedy));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sessions_that_fell_silent_with_a_member_are_taken_for_stuck() {
        let count = |silent_from_ms| {
            let (root, text, remedy, mut verdict) = Default::default();
            let down = Problem { reason: Reason::ProcessDown, root, text, remedy, silent_from_ms };
            judge_silence(2, Duration::from_secs(100), Timestamp(500_000), &[down], &mut verdict);
            verdict.count(Reason::ConnectionStuck)
        };
        let times = [Some(380_000), Some(410_000), Some(360_000), Some(440_000), None];
        assert_eq!(times.map(count), [1, 1, 0, 0, 0]);
    }
}
