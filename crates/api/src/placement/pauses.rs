//! Pauses of the planner's stages on the wire: who, why, since when and until when.

use std::sync::Arc;

use input::moments::time;
use proto::v1;
use state::State;
use state::command::Command;
use state::epoch::Timestamp;
use state::ids::Text;
use state::limits::PIN_MS_MAX;
use state::overrides::command::BalanceCommand;
use state::overrides::pause::{Pause, PauseRequest};
use state::overrides::switch::Checker;
use tonic::Status;

use crate::{convert, status};

/// Shortest pause or pin that can be asked for; shorter ones would end before they are applied.
const SHORTEST_MS: u64 = 1_000;

/// What is asked of a stage.
#[derive(Debug)]
pub struct Wanted {
    /// Which.
    pub checker: Checker,
    /// It goes on.
    pub active: bool,
    /// Why it waits.
    pub reason: String,
    /// Who wants it; empty: the actor of the write.
    pub owner: String,
    /// For how long; 0: until it is resumed.
    pub duration_ms: u64,
}

/// Why a stage waits.
#[derive(Debug, Default)]
pub struct Held {
    /// Who wants it; empty: it was turned off, not paused.
    pub owner: String,
    /// In the words of the owner.
    pub reason: String,
    /// The time of day at which it began.
    pub since_ms: u64,
    /// The time of day at which it ends by itself; 0: it does not.
    pub until_ms: u64,
}

/// Who wants something: the owner that is named, else the actor of the write.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn owner(named: &str, write: Option<&v1::WriteOptions>) -> Result<Text, Status> {
    match (named, write) {
        // A bad actor is refused with the write.
        ("", Some(write)) => {
            Ok(Text::cut(coordinator::access::caller::name().as_ref().unwrap_or(&write.actor)))
        }
        _ => convert::text("owner", named),
    }
}

/// Log time at which something of this duration ends.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn end(now: Timestamp, duration_ms: u64) -> Result<Timestamp, Status> {
    if (SHORTEST_MS..=PIN_MS_MAX).contains(&duration_ms) {
        return Ok(now.plus_ms(duration_ms));
    }
    let allowed = format!("0, or {SHORTEST_MS} to {PIN_MS_MAX} are allowed");
    Err(status::bad_field("duration_ms", duration_ms, &allowed))
}

/// The command that does what is asked.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn command(
    state: &State,
    wanted: &Wanted,
    write: Option<&v1::WriteOptions>,
    now: Timestamp,
) -> Result<Command, Status> {
    let Wanted { checker, active, duration_ms, .. } = *wanted;
    if checker == Checker::Leader && !active {
        let message = "the leader checker cannot be paused: leaders of shards that are not told \
                       what is served where would miss rows. Pause balance to keep items in place";
        return Err(status::precondition("NOT_PAUSABLE", message.to_owned()));
    }
    let reason = convert::text("reason", &wanted.reason)?;
    let until = (duration_ms != 0).then(|| end(now, duration_ms)).transpose()?;
    if active && until.is_some() {
        let allowed = "only a pause has a duration; 0 is allowed";
        return Err(status::bad_field("duration_ms", duration_ms, allowed));
    }
    let owner = owner(&wanted.owner, write)?;
    if !active {
        not_shortened(state, checker, &owner, until, now)?;
    }
    Ok(Command::Balance(match active {
        true => BalanceCommand::Resume { checker },
        false => BalanceCommand::Pause(PauseRequest { checker, owner, reason, until }),
    }))
}

/// Refuses to replace another person's longer pause by a shorter one.
fn not_shortened(
    state: &State,
    checker: Checker,
    owner: &Text,
    until: Option<Timestamp>,
    now: Timestamp,
) -> Result<(), Status> {
    let ends_later = |pause: &&Arc<Pause>| match (pause.until, until) {
        (_, None) => false,
        (None, Some(_)) => true,
        (Some(theirs), Some(ours)) => theirs > now && theirs > ours,
    };
    let standing = state.pause(checker).filter(|pause| pause.owner != *owner);
    let Some(pause) = standing.filter(ends_later) else { return Ok(()) };
    let end =
        pause.until.map_or_else(|| String::from("it is resumed"), |at| time(state.time_of_day(at)));
    let message = format!(
        "{} paused the {checker} checker until {end}, for: {}. A shorter pause would \
         replace it: pause at least as long, or resume it first",
        pause.owner, pause.reason
    );
    Err(status::precondition("PAUSED_LONGER", message))
}

/// Why a stage waits; none: it does not.
#[must_use]
pub fn held(state: &State, checker: Checker) -> Option<Held> {
    let off = state.switched_off(checker);
    let Some(pause) = state.pause(checker) else {
        return off.map(|off| Held {
            reason: off.reason.to_string(),
            since_ms: state.time_of_day(off.since),
            ..Held::default()
        });
    };
    // What was turned off stays off when the pause ends.
    let until = pause.until.filter(|_| off.is_none());
    Some(Held {
        owner: pause.owner.to_string(),
        reason: pause.reason.to_string(),
        since_ms: state.time_of_day(pause.since),
        until_ms: until.map_or(0, |until| state.time_of_day(until)),
    })
}
