//! Runs the golden scripts: one command a line, what came of it indented under it.
//! `UPDATE_EXPECT=1` rewrites the indented lines. The language is described in `scripts/README.md`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

use super::build::{at, newest, text};
use super::changes;
use super::parse::{self, Defaults};
use state::State;
use state::command::{Command, Request, Retry};
use state::epoch::{Term, Timestamp};
use state::event::{Event, EventRecord};
use state::ids::{NodeId, RequestId};
use state::outcome::{Facts, Outcome, RefusedItem, RefusedStep};
use state::{check, directives_for, level};

/// What the scripts have shown so far, by name.
pub(super) type Shown = BTreeSet<String>;

struct Run<'a> {
    state: State,
    term: Term,
    now: Timestamp,
    retry: Option<Retry>,
    shown: &'a mut Shown,
    /// Kinds of events that the script has shown the changes of; none: it does not show any.
    changes: Option<Shown>,
}

impl Run<'_> {
    /// What stands under this line.
    fn line(&mut self, line: &str, below: &[&str]) -> Vec<String> {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "generation" => self.state = empty(rest.parse().unwrap(), below),
            "term" => self.term = Term(rest.parse().unwrap()),
            "at" => self.now = Timestamp(rest.parse().unwrap()),
            "retry" => {
                let (id, issued_at) = rest.split_once(" issued ").unwrap();
                self.retry = Some(Retry {
                    request_id: RequestId([id.parse().unwrap(); 16]),
                    issued_at: Timestamp(issued_at.parse().unwrap()),
                });
            }
            "silent" => {
                let (node, silent_ms) = parse::silence(rest);
                state::internals::evolve(
                    &mut self.state,
                    &Event::SessionSilenceChanged { node, silent_ms },
                );
            }
            "changes" => self.changes = Some(Shown::new()),
            "show" => return self.show(),
            "directives" => {
                let node = NodeId(rest.trim_start_matches('n').parse().unwrap());
                let directives = directives_for(&self.state, node);
                let line =
                    |d: &state::Directive| format!("{} {} {} {}", d.kind, d.channel, d.term, d.op);
                return directives.iter().map(line).collect();
            }
            "due" => {
                let due = self.state.due(self.now, 100);
                return due.iter().map(ToString::to_string).collect();
            }
            "effects" => {
                let effects = self.state.effects();
                return effects.map(|(name, former)| format!("{name} {former}")).collect();
            }
            _ => {
                let defaults = Defaults { term: self.term, revision: self.state.revision() };
                let before = self.state.clone();
                let outcome = self.apply(parse::command(line, &defaults));
                let lines = self.explain(word, before, &outcome);
                if line != "SetLevel newest" {
                    return lines;
                }
                let number = format!(" {}", level::KNOWN);
                let named = |it: &String| it.strip_suffix(&number).map(|it| format!("{it} newest"));
                return lines.into_iter().map(|it| named(&it).unwrap_or(it)).collect();
            }
        }
        Vec::new()
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let mut before = self.state.clone();
        let request = Request { actor: text("script"), retry: self.retry.take(), command };
        let context = at(self.term.0, self.now.0);
        let outcome = self.state.apply(&context, &request);
        if !matches!(outcome, Outcome::Accepted(_)) {
            state::internals::advance(&mut before, context.now);
            assert_eq!(self.state.digest(), before.digest(), "{} changed more", request.command);
            assert_eq!(self.state.witness(), before.witness());
        }
        let violations = check(&self.state);
        assert!(violations.is_empty(), "after {}: {violations:?}", request.command);
        outcome
    }

    /// What each event changes, if the script wants to know.
    fn changes(&mut self, before: State, record: &EventRecord) -> Vec<Vec<String>> {
        let Some(seen) = &mut self.changes else { return Vec::new() };
        let (after, changes) = changes::of_each(before, record, seen);
        assert_eq!(after.digest(), self.state.digest(), "events alone make the state");
        changes
    }

    fn explain(&mut self, word: &str, before: State, outcome: &Outcome) -> Vec<String> {
        let mut lines = Vec::new();
        match outcome {
            Outcome::Accepted(receipt) => {
                self.shown.insert(format!("{word} accepted"));
                let mut changes = self.changes(before, &receipt.record).into_iter();
                for event in &receipt.record.events {
                    self.shown.insert(event.kind().to_string());
                    lines.push(format!("{} {event}", receipt.record.revision));
                    let changes = changes.next().unwrap_or_default();
                    lines.extend(changes.iter().map(|change| format!("    {change}")));
                }
                for refused in &receipt.refused {
                    self.shown.insert(refused.refusal.to_string());
                    lines.push(refused.to_string());
                }
                self.refused(&receipt.refused_items, &receipt.refused_steps, &mut lines);
            }
            Outcome::NoChange(Facts::AllRefused(refused)) => {
                lines.push("no change".to_string());
                for refused in refused {
                    self.shown.insert(refused.refusal.to_string());
                    lines.push(refused.to_string());
                }
            }
            Outcome::NoChange(Facts::AllItemsRefused(refused)) => {
                lines.push("no change".to_string());
                self.refused(refused, &[], &mut lines);
            }
            Outcome::NoChange(Facts::AllStepsRefused(refused)) => {
                lines.push("no change".to_string());
                self.refused(&[], refused, &mut lines);
            }
            Outcome::NoChange(_) => {
                self.shown.insert(format!("{word} no change"));
                lines.push(outcome.to_string());
            }
            Outcome::Rejected(rejection) => {
                self.shown.insert(rejection.reason().to_string());
                lines.push(outcome.to_string());
            }
        }
        lines
    }

    /// Moves and steps of the query side that were not taken.
    fn refused(&mut self, items: &[RefusedItem], steps: &[RefusedStep], lines: &mut Vec<String>) {
        for refused in items {
            self.shown.insert(format!("item {}", refused.refusal));
            lines.push(refused.to_string());
        }
        for refused in steps {
            self.shown.insert(format!("step {}", refused.refusal));
            lines.push(refused.to_string());
        }
    }

    fn show(&self) -> Vec<String> {
        let state = &self.state;
        let mut lines = Vec::new();
        let old = (state.level() < level::KNOWN).then(|| format!(", level {}", state.level()));
        let (revision, old) = (state.revision(), old.unwrap_or_default());
        lines.push(format!("revision {revision}, {}{old}", state.now()));
        let frozen = |name| if state.is_frozen(name) { " frozen" } else { "" };
        for node in state.nodes() {
            lines.push(format!("{node}{}", frozen(&node.registration.name)));
        }
        for channel in state.channels() {
            let deadline = state.deadline(channel).map(|due| format!(" due {due}"));
            lines.push(format!("{channel}{}", deadline.unwrap_or_default()));
        }
        for (name, dropped) in state.drops() {
            lines.push(format!("{name} {dropped}"));
        }
        for (setting, value) in state.choice_records() {
            lines.push(format!("{setting}={value}"));
        }
        lines.extend(state.cleaners().map(|(name, since)| format!("cleaner {name} {since}")));
        lines.extend(state.balanced_at().map(|at| format!("balanced at {at}")));
        lines.extend(super::query::show::lines(state));
        lines.extend(super::balance::show::lines(state));
        lines.extend(super::keys::show::lines(state));
        lines
    }
}

/// The state that these lines begin with: of the newest level, unless they raise it themselves.
fn empty(generation: u16, lines: &[&str]) -> State {
    let mut part = lines.iter().take_while(|line| !line.starts_with("generation "));
    let raises = part.any(|line| line.starts_with("SetLevel "));
    if raises { State::new(generation) } else { newest(generation) }
}

/// The script as it should read, and the kinds of events whose changes it shows.
fn run(script: &str, shown: &mut Shown) -> (String, Option<Shown>) {
    let (term, now) = (Term(1), Timestamp(0));
    let lines = Vec::from_iter(script.lines().filter(|line| !line.starts_with("    ")));
    let mut run = Run { state: empty(0, &lines), term, now, retry: None, shown, changes: None };
    let mut out = String::new();
    for (at, line) in lines.iter().enumerate() {
        out.push_str(line);
        out.push('\n');
        if !line.is_empty() && !line.starts_with('#') {
            for expected in run.line(line, &lines[at + 1..]) {
                out.push_str(&format!("    {expected}\n"));
            }
        }
    }
    (out, run.changes)
}

fn scripts() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut scripts: Vec<PathBuf> =
        entries.filter(|path| path.extension().is_some_and(|kind| kind == "txt")).collect();
    scripts.sort();
    scripts
}

#[test]
fn scripts_lead_to_what_stands_in_them() {
    let update = env::var_os("UPDATE_EXPECT").is_some();
    let mut shown = Shown::new();
    let mut wrong = Vec::new();
    for path in scripts() {
        let script = fs::read_to_string(&path).unwrap();
        let (found, changes) = run(&script, &mut shown);
        if found != script && update {
            fs::write(&path, &found).unwrap();
        } else if let Some(line) = first_difference(&script, &found) {
            wrong.push(format!("{}: {line}", path.display()));
        }
        // ReasonGiven, MilvusCollectionDropped, MilvusRowsDropped and OutageEnded are for the
        // history alone.
        if changes.is_some_and(|changes| changes.len() + 4 != changes::event_count()) {
            wrong.push(format!("{}: not every event changes something", path.display()));
        }
    }
    assert!(wrong.is_empty(), "UPDATE_EXPECT=1 rewrites what is meant:\n{}", wrong.join("\n"));
    let must = MUST_SHOW.into_iter().chain(super::query::show::MUST_SHOW);
    let must = must.chain(super::balance::show::MUST_SHOW).chain(super::keys::show::MUST_SHOW);
    let missing: Vec<&str> = must.filter(|name| !shown.contains(*name)).collect();
    assert!(missing.is_empty(), "no script shows {missing:?}");
}

fn first_difference(script: &str, found: &str) -> Option<String> {
    let mut pairs = script.lines().zip(found.lines()).enumerate();
    match pairs.find(|(_, (script, found))| script != found) {
        Some((number, (script, found))) => {
            Some(format!("line {}:\n  has   {script}\n  found {found}", number + 1))
        }
        None if script != found => Some("it ends too early or too late".to_string()),
        None => None,
    }
}

/// Every command accepted, every event, every reason to reject a command or refuse a move.
const MUST_SHOW: [&str; 85] = [
    "LeaderStart accepted",
    "RegisterSession accepted",
    "SessionsObserved accepted",
    "SetStopping accepted",
    "UnsetStopping accepted",
    "Revoke accepted",
    "NodeExited accepted",
    "RecordOutage accepted",
    "SetClock accepted",
    "ClockSet",
    "ExpireSession accepted",
    "WatchChannels accepted",
    "MarkDropped accepted",
    "RemoveChannel accepted",
    "Release accepted",
    "NodeAck accepted",
    "OpTimeout accepted",
    "ExtendDeadline accepted",
    "CommitMeta accepted",
    "EffectDone accepted",
    "Place accepted",
    "Freeze accepted",
    "Thaw accepted",
    "SetPolicy accepted",
    "SetLevel accepted",
    "RegisterCleaner accepted",
    "DeregisterCleaner accepted",
    "Tick no change",
    "LeaderStarted",
    "OutageEnded",
    "NodeCameUp",
    "NodeBeganStopping",
    "NodeStoppedStopping",
    "NodeWentDown",
    "NodeForgotten",
    "SessionSilenceChanged",
    "SilenceReported",
    "NodeFroze",
    "NodeThawed",
    "ChannelAdded",
    "ChannelPlaced",
    "WatchCompleted",
    "WatchDeadlineExtended",
    "WatchFailed",
    "ReleaseStarted",
    "ChannelUnassigned",
    "ChannelMarkedDropped",
    "ChannelRemoved",
    "FormerOwnerCleared",
    "MetaCommitted",
    "PolicyChanged",
    "LevelRaised",
    "RequestRemembered",
    "CooldownCleared",
    "ChoiceChanged",
    "CleanerRegistered",
    "CleanerDeregistered",
    "STALE_TERM",
    "FUTURE_BASIS",
    "STALE_NODE",
    "STALE",
    "UNKNOWN_CHANNEL",
    "UNKNOWN_NAME",
    "DROPPED",
    "CONFLICT",
    "CHANNEL_DROPPING",
    "NOT_OWNER",
    "NOT_OWNED",
    "TERM_CHANGED",
    "NOT_DUE",
    "NOT_SILENT",
    "NOT_FORMER_OWNER",
    "LIMIT",
    "INVALID",
    "LEVEL",
    "REQUEST_TOO_OLD",
    "LEVEL_TOO_LOW",
    "UNKNOWN_CLEANER",
    "AssignmentChanged",
    "NodeChanged",
    "Gone",
    "Capacity",
    "CoolingDown",
    "Dropping",
    "Atomic",
];
