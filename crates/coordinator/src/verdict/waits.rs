//! Findings about work on collections that stands still: hand-offs, hand-overs, quarantined items,
//! and garbage that nobody deletes. Segments are visited only of targets that are overdue.

use std::collections::BTreeSet;

use input::moments::time;
use planner::{LoadWait, WaitCause};
use remedy::{Remedy, command, remedy};
use state::Size;
use state::State;
use state::channel::ChannelSpec;
use state::epoch::Timestamp;
use state::ids::CollectionId;
use state::items::{Item, Place};
use state::loads::Load;
use state::settings::Setting;

use super::findings::{Shared, Verdict};
use super::reasons::workers::Reason;
use super::serving::name_of;

/// After this long, a hand-off or a hand-over is a finding.
const STILL_MS: u64 = 10_000;
/// Garbage that stays listed for another retention, within these bounds, has no cleaner.
const UNCONFIRMED_MS: (u64, u64) = (10_000, 3_600_000);
const FULL_PERCENT: u64 = 90;

pub(super) fn hand_offs<'a>(
    state: &State,
    loads: impl Iterator<Item = &'a Load>,
    now: Timestamp,
    verdict: &mut Verdict,
) {
    let lacking = BTreeSet::from_iter(state.lacking());
    for load in loads {
        hand_off(state, load, load.replicas.iter().any(|it| lacking.contains(it)), now, verdict);
    }
}

fn hand_off(state: &State, load: &Load, is_lacking: bool, now: Timestamp, verdict: &mut Verdict) {
    let Some((current, next)) = load.current.as_ref().zip(load.next.as_ref()) else { return };
    let [is_still, is_old] = [load.progress_at, next.made_at].map(|at| now.since(at) >= STILL_MS);
    // A target that finds no room is made anew at every compaction, and small parts of it may fit.
    let may_lack_room = is_lacking && now.since(current.made_at) >= STILL_MS;
    if !is_old && !may_lack_room {
        return;
    }
    let Some(wait) = planner::explain_load(state, load, now) else { return };
    if wait.cause != WaitCause::Room && !is_old {
        return;
    }
    let reason = match wait.cause {
        // These have findings of their own.
        WaitCause::Restart | WaitCause::Failure | WaitCause::Quarantine => return,
        WaitCause::Loading | WaitCause::Index | WaitCause::Trial => Reason::HandOffSlow,
        WaitCause::Node | WaitCause::Pause | WaitCause::View if !is_still => Reason::HandOffSlow,
        WaitCause::Node | WaitCause::Room | WaitCause::Pause | WaitCause::View => {
            Reason::HandOffStalled
        }
    };
    let missing_bytes =
        (wait.cause == WaitCause::Room).then(|| planner::bytes_without_room(state, load));
    let words = ("the latest changes of", "are not served yet");
    add(state, reason, load.collection, words, wait, missing_bytes, verdict);
}

pub(super) fn hand_overs(state: &State, now: Timestamp, verdict: &mut Verdict) {
    let channels =
        state.pending_items().take_while(|(_, key)| matches!(key.item, Item::Channel(_)));
    for (_, key) in channels.take_while(|(since, _)| now.since(*since) >= STILL_MS) {
        let Some(Place::Moving { to, .. }) = state.item(key).map(|item| item.place) else {
            continue;
        };
        let Some(replica) = state.replica(key.replica) else { continue };
        let wait = planner::explain_hand_over(state, key, to, now);
        let words = ("a shard of", "has not reached its next leader");
        add(state, Reason::HandOverStalled, replica.collection, words, wait, None, verdict);
    }
}

fn add(
    state: &State,
    reason: Reason,
    collection: CollectionId,
    (subject, predicate): (&str, &str),
    LoadWait { cause, what, unblock }: LoadWait,
    missing_bytes: Option<u64>,
    verdict: &mut Verdict,
) {
    let name = name_of(state, collection);
    let missing_bytes = missing_bytes.unwrap_or(0);
    let shared = Shared { cause: format!("{cause:?}"), collection, name: &name, missing_bytes };
    verdict.add_shared(reason, shared, || {
        let missing = match missing_bytes {
            0 => String::new(),
            bytes => format!("; {} of memory are missing", Size(bytes)),
        };
        (
            format!(
                "{subject} {name} {predicate}: {}{missing}",
                crate::dated::sentence(&state.calendar(), &what)
            ),
            remedy!("it goes on once {unblock}", unblock),
        )
    });
}

/// Those that no load needs keep their record, and harm nobody.
pub(super) fn quarantined(state: &State, now: Timestamp, verdict: &mut Verdict) {
    for (channel, suspect) in state.suspect_channels(now).filter(|(_, it)| it.failed_trials > 0) {
        let ChannelSpec { name, collection, .. } = &*channel.spec;
        verdict.add(Reason::ItemQuarantined, || {
            let deaths = suspect
                .deaths
                .iter()
                .map(|it| format!("{} at {}", it.worker, time(state.time_of_day(it.at))));
            let deaths = Vec::from_iter(deaths).join(", ");
            let text = format!(
                "data channel {name} is quarantined, because writers died soon after they got it: \
                 {deaths}"
            );
            let then = match state.collection(*collection) {
                Some(_) => remedy!(
                    ", then run {retry}",
                    retry = command!("quorate collection retry id:{}", collection.0)
                ),
                None => Remedy::from("; the channel is tried again after a pause"),
            };
            (text, remedy!("read those workers' logs and repair the cause{then}", then))
        });
    }
    for (of, _) in state.suspects().filter(|(_, suspect)| suspect.failed_trials > 0) {
        let needed = state.copies_of(*of).find(|key| state.needed(*key).any());
        let Some(wait) = needed.and_then(|key| planner::explain_suspect(state, key)) else {
            continue;
        };
        verdict.add(Reason::ItemQuarantined, || {
            (
                format!(
                    "in {}, {}",
                    name_of(state, of.collection),
                    crate::dated::sentence(&state.calendar(), &wait.what)
                ),
                wait.unblock,
            )
        });
    }
}

pub(super) fn garbage(state: &State, now: Timestamp, verdict: &mut Verdict) {
    if !state.collects_garbage() {
        return;
    }
    if state.garbage_awaits_consent() {
        verdict.add(Reason::GarbageHeld, || {
            let generation = state.revision().generation();
            let remedy = remedy!(
                "if no other group uses these files any more, run {set}",
                set = command!("quorate settings set garbage_generation={}", generation)
            );
            ("this group was restored, so it lists no files for deletion", remedy)
        });
    }
    let count = u64::try_from(state.unconfirmed_segments()).unwrap_or(u64::MAX);
    let max = state.number(Setting::GarbageMax);
    let cleaner =
        "start the process that deletes what `quorate garbage list` shows, and confirms it";
    if count.saturating_mul(100) >= max.saturating_mul(FULL_PERCENT) {
        verdict.add(Reason::GarbageFull, || {
            let text = format!(
                "the list of garbage has {count} of at most {max} segments; when it is full, \
                 compactions and drops are refused"
            );
            let raised = max.saturating_mul(2).max(count.saturating_mul(2));
            (
                text,
                remedy!(
                    "{cleaner}; or run {set}",
                    cleaner = Remedy::from(cleaner),
                    set = command!("quorate settings set garbage_max={}", raised)
                ),
            )
        });
    }
    let retention_ms = state.garbage_retention_ms();
    let patience_ms = retention_ms.clamp(UNCONFIRMED_MS.0, UNCONFIRMED_MS.1);
    let oldest = state.garbage_segments(None).next();
    let listed = oldest.map(|(at, key)| (state.garbage_listed_at(at), key));
    if let Some((at, key)) = listed.filter(|(at, _)| now.since(*at) > patience_ms) {
        verdict.add(Reason::GarbageUnconfirmed, || {
            let text = format!(
                "{} of {} has been garbage since {}, and nobody has confirmed its deletion",
                key.segment,
                key.collection,
                time(state.time_of_day(at))
            );
            (text, cleaner)
        });
    }
}
