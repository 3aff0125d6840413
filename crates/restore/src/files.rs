//! Which collections of an old state may name files that have been deleted since, by the group's
//! own list of garbage. Pure; called for the warnings of a plan.

use state::State;
use state::catalog::Collection;
use state::epoch::Timestamp;
use state::ids::CollectionId;

const NAMED_MAX: usize = 20;

/// `at`: until when the group is known to have been in that state. `later`: the newest state that
/// is known, and its time. All are times of day.
pub(crate) fn warning(
    (state, at): (&State, Timestamp),
    later: Option<(&State, Timestamp)>,
    now: Timestamp,
) -> Option<String> {
    let known = || later.into_iter().map(|(later, _)| later).chain([state]);
    let retention_ms = known().find(|it| it.collects_garbage()).map(State::garbage_retention_ms);
    // Earlier settings may have listed more than today's would.
    let listed =
        known().filter_map(|it| Some(Timestamp(it.time_of_day(it.last_garbage_horizon()?)))).max();
    let horizon = listed.max(retention_ms.map(|ms| Timestamp(now.0.saturating_sub(ms))))?;
    if at >= horizon {
        return None;
    }
    // What a collection has lost is known only if the later state is itself within the retention.
    let later = later.filter(|(_, at)| *at >= horizon).map(|(later, _)| later);
    let may_lack = |(id, found): &(&CollectionId, &std::sync::Arc<Collection>)| {
        later.and_then(|it| it.collection(**id)).is_none_or(|it| it.version != found.version)
    };
    let affected = Vec::from_iter(state.collections_after(None).filter(may_lack));
    let named = affected.iter().take(NAMED_MAX).map(|(_, it)| format!("{:?}", it.name.as_str()));
    let more = match affected.len().saturating_sub(NAMED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!affected.is_empty()).then(|| {
        format!(
            "this state is older than garbage_retention_ms, so these collections may lack files or \
             the beginning of a channel: {}{more}. Everything is retained from {} on",
            Vec::from_iter(named).join(", "),
            input::moments::time(horizon.0)
        )
    })
}
