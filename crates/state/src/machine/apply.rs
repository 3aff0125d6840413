//! `State::apply`: the only way to change a state. Moves the clock, recognises repeated requests,
//! hands the command to the handler of its concern, and makes the outcome of what the handler
//! emitted. What an event changes is in `evolve`.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Write;

use crate::command::{Command, Request};
use crate::event::{Event, EventRecord};
use crate::ids::Text;
use crate::outcome::{Facts, Outcome, Receipt, Rejection};
use crate::state::State;
use crate::tx::{ALREADY, Context, Handled, Tx, Verdict};
use crate::{
    access, ack, cleaner, deadline, effect, freeze, growth, keys, level, limits, overrides, place,
    release, retry, serving, session, settings, watch,
};

impl State {
    /// Applies one request of a log entry: deterministic and total. Rejected and NoChange change
    /// nothing but the clock.
    pub fn apply(&mut self, context: &Context, request: &Request) -> Outcome {
        self.advance(context.now);
        let Some(mut tx) = Tx::new(self, *context) else {
            let value = self.revision().count();
            return Outcome::Rejected(Rejection::Limit { what: "revision", value, max: value });
        };
        let handled = handle(&mut tx, request);
        let key_changes = core::mem::take(&mut tx.key_changes);
        let events = tx.into_events();
        let mut outcome = match handled {
            Err(rejection) => {
                assert!(events.is_empty(), "{} was rejected after an event", request.command);
                Outcome::Rejected(rejection)
            }
            Ok(Verdict::NoChange(facts)) => {
                assert!(events.is_empty(), "{} has events but no change", request.command);
                Outcome::NoChange(facts)
            }
            Ok(Verdict::Done) => Outcome::Accepted(self.accept(context, request, events)),
            Ok(Verdict::DoneExcept(refused)) => {
                Outcome::Accepted(Receipt { refused, ..self.accept(context, request, events) })
            }
            Ok(Verdict::DoneAcks(acks)) => {
                Outcome::Accepted(Receipt { acks, ..self.accept(context, request, events) })
            }
            Ok(Verdict::DoneKeys(answer)) => {
                let receipt = self.accept(context, request, events);
                Outcome::Accepted(Receipt { keys: Some(Arc::new(answer)), ..receipt })
            }
            Ok(Verdict::DoneQuery(refused_items, refused_steps)) => {
                let receipt = self.accept(context, request, events);
                Outcome::Accepted(Receipt { refused_items, refused_steps, ..receipt })
            }
        };
        if let Outcome::Accepted(receipt) = &mut outcome {
            receipt.key_changes = key_changes.into();
        }
        outcome
    }

    fn accept(&mut self, context: &Context, request: &Request, events: Vec<Event>) -> Receipt {
        assert!(!events.is_empty(), "{} was accepted without an event", request.command);
        self.witnessed(self.witness().next(self.level(), self.revision(), self.now(), &events));
        let mut cause = String::with_capacity(limits::TEXT_BYTES_MAX);
        let _never_fails = write!(cause, "{}", request.command);
        let record = EventRecord {
            revision: self.revision(),
            at: self.now(),
            term: context.term,
            caused_by: Text::cut(&cause),
            actor: request.actor.clone(),
            request_id: request.retry.map(|retry| retry.request_id),
            events,
        };
        Receipt {
            record: Arc::new(record),
            refused: Vec::new(),
            refused_items: Vec::new(),
            refused_steps: Vec::new(),
            acks: Vec::new(),
            keys: None,
            key_changes: Arc::default(),
        }
    }
}

/// A request that must be applied once is looked up before and remembered after.
fn handle(tx: &mut Tx<'_>, request: &Request) -> Handled {
    let Some(once) = retry::applies(request) else { return dispatch(tx, &request.command) };
    if let Some(revision) = retry::recall(tx, once)? {
        return Ok(Verdict::NoChange(Facts::Repeated(revision)));
    }
    let verdict = dispatch(tx, &request.command)?;
    if !tx.is_empty() {
        retry::remember(tx, once);
    }
    Ok(verdict)
}

fn dispatch(tx: &mut Tx<'_>, command: &Command) -> Handled {
    tx.state().admits(command)?;
    growth::within_room(tx, command, |tx| hand_over(tx, command))
}

fn hand_over(tx: &mut Tx<'_>, command: &Command) -> Handled {
    match command {
        Command::LeaderStart { term, member } => session::leader_start(tx, *term, *member),
        Command::RegisterSession(registration) => session::register(tx, registration),
        Command::SessionsObserved { leader_term, seq, silent, renewed } => {
            session::observed(tx, *leader_term, *seq, silent, renewed)
        }
        Command::SetStopping { node } => session::set_stopping(tx, *node),
        Command::UnsetStopping { node } => session::unset_stopping(tx, *node),
        Command::Revoke { node } => session::revoke(tx, *node),
        Command::ExpireSession { node, leader_term } => session::expire(tx, *node, *leader_term),
        Command::WatchChannels(specs) => watch::watch_channels(tx, specs),
        Command::MarkDropped { channel, claim } => release::mark_dropped(tx, channel, *claim),
        Command::RemoveChannel { channel } => release::remove(tx, channel),
        Command::Release { channel, term } => release::release(tx, channel, *term),
        Command::NodeAck(ack) => ack::node_ack(tx, ack),
        Command::OpTimeout { channel, term, op } => deadline::timed_out(tx, channel, *term, *op),
        Command::ExtendDeadline { channel, term, op, progress } => {
            deadline::extend(tx, channel, (*term, *op), *progress)
        }
        Command::CommitMeta { channel, claim, positions } => {
            effect::commit_meta(tx, channel, *claim, positions)
        }
        Command::EffectDone { channel, former } => effect::done(tx, channel, *former),
        Command::Place(decision) => place::place(tx, decision),
        Command::Freeze { name } => freeze::freeze(tx, name),
        Command::Thaw { name } => freeze::thaw(tx, name),
        Command::SetPolicy { values } => settings::set_policy(tx, values),
        Command::SetLevel { level } => level::set_level(tx, *level),
        Command::Tick => ALREADY,
        Command::RegisterCleaner { name } => cleaner::register(tx, name),
        Command::DeregisterCleaner { name } => cleaner::deregister(tx, name),
        Command::Query(command) => serving::handle(tx, command),
        Command::Balance(command) => overrides::handle(tx, command),
        Command::Keys(command) => keys::handle(tx, command),
        Command::Access(command) => access::handle(tx, command),
        Command::Checked(checked) => crate::auth::checked(tx, checked),
        Command::RecordOutage { from, until } => session::outage(tx, *from, *until),
        Command::SetClock { offset_ms, cause } => crate::calendar::set(tx, *offset_ms, *cause),
        Command::NodeExited { node } => session::exited(tx, *node),
    }
}
