//! Reads a command about balance in a script (see `scripts/README.md`).

use crate::build::{text, worker};
use crate::parse::{Defaults, Words};
use crate::query::parse::{each, key};
use state::command::Command;
use state::epoch::{AssignmentEpoch, Timestamp};
use state::ids::{NodeId, Text};
use state::items::ItemKey;
use state::overrides::command::BalanceCommand;
use state::overrides::pause::PauseRequest;
use state::overrides::pin::PinRequest;
use state::overrides::plan::{Plan, PlannedMove};
use state::overrides::reason::Deed;
use state::overrides::switch::{CHECKERS, Checker};

/// The command, if the word names one about balance.
///
/// - `Pin stay WORKER until MS OWNER ITEM; ...`: with `go` in place of `stay` the pin ends once the
///   item is there
/// - `Pause CHECKER [until MS] OWNER REASON`, `Resume CHECKER`
/// - `LoadsObserved n1 e2 BYTES; ...`: memory in use
/// - `KeepPlan [basis R] [drains W W] [set KEY=VALUE] [moves ITEM aE n1 n2; ...]`: from `n1` to
///   `n2`; `FollowPlan` with the same words follows it
/// - `Expire`
/// - `GiveReason WORD COMMAND`
pub(crate) fn command(
    kind: &str,
    words: &mut Words<'_>,
    defaults: &Defaults,
) -> Option<BalanceCommand> {
    Some(match kind {
        "Pin" => BalanceCommand::Pin(pin(words)),
        "Unpin" => BalanceCommand::Unpin { items: each(words, key) },
        "Pause" => BalanceCommand::Pause(PauseRequest {
            checker: checker(words),
            until: words.skip("until").then(|| Timestamp(words.number(""))),
            owner: text(words.next()),
            reason: text(&words.remaining()),
        }),
        "Resume" => BalanceCommand::Resume { checker: checker(words) },
        "LoadsObserved" => BalanceCommand::LoadsObserved {
            loads: each(words, |words| (words.node(), words.number(""))),
        },
        "KeepPlan" => BalanceCommand::KeepPlan { plan: plan(words, defaults), owner: owner() },
        "FollowPlan" => {
            BalanceCommand::FollowPlan { plan: plan(words, defaults).id(), owner: owner() }
        }
        "Expire" => BalanceCommand::Expire,
        "GiveReason" => BalanceCommand::GiveReason {
            reason: text(words.next()),
            deed: match crate::parse::command(&words.remaining(), defaults) {
                Command::SetStopping { node } => Deed::SetStopping { node },
                Command::Freeze { name } => Deed::Freeze { name },
                Command::Query(command) => Deed::Query(Box::new(command)),
                other => panic!("{other} takes no reason"),
            },
        },
        _ => return None,
    })
}

fn owner() -> Text {
    text("operator")
}

fn checker(words: &mut Words<'_>) -> Checker {
    let name = words.next().to_string();
    CHECKERS.into_iter().find(|checker| checker.name() == name).unwrap()
}

/// `stay|go WORKER until MS OWNER ITEM; ...`
fn pin(words: &mut Words<'_>) -> PinRequest {
    let stays = words.next() == "stay";
    let worker = worker(words.next());
    words.skip("until");
    let until = Timestamp(words.number(""));
    let (owner, reason) = (text(words.next()), text("by hand"));
    PinRequest { items: each(words, key), worker, owner, reason, until, stays }
}

/// `[basis R] [drains W W] [set KEY=VALUE] [moves ITEM aE n1 n2; ...]`
fn plan(words: &mut Words<'_>, defaults: &Defaults) -> Plan {
    let given = words.skip("basis");
    let basis = if given { state::epoch::Revision(words.number("")) } else { defaults.revision };
    let mut drains = Vec::new();
    if words.skip("drains") {
        while words.peek().is_some_and(|word| word != "set" && word != "moves") {
            drains.push(worker(words.next()));
        }
    }
    words.skip("set");
    let settings = words.pairs();
    let settings = settings.iter().map(|(key, value)| (text(key), text(value))).collect();
    words.skip("moves");
    Plan { basis, drains, settings, moves: each(words, planned) }
}

fn planned(words: &mut Words<'_>) -> PlannedMove {
    let key: ItemKey = key(words);
    let guard = AssignmentEpoch(words.number("a"));
    PlannedMove { key, guard, from: NodeId(words.number("n")), to: NodeId(words.number("n")) }
}
