//! What ends by itself: pins, pauses, kept plans and reservations. From log time, without the grace
//! of a new leader: nobody has to be heard first.

use alloc::vec::Vec;

use crate::command::Command;
use crate::epoch::Timestamp;
use crate::items::ItemKey;
use crate::limits;
use crate::loads::settle;
use crate::overrides::command::BalanceCommand;
use crate::overrides::event::{BalanceEvent, Ended};
use crate::overrides::pin::emit;
use crate::serving::event::QueryEvent;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

impl State {
    /// When the next of them ends.
    pub(crate) fn next_expiry(&self) -> Option<Timestamp> {
        let query = self.query();
        let pin = query.counts.pin_ends.get_min().map(|(until, _)| *until);
        let pauses = query.pauses.values().filter_map(|pause| pause.until);
        let plans = query.plans.values().map(|kept| kept.at.plus_ms(limits::PLAN_MS_MAX));
        let reservations = self.reservation_ends().map(|(_, until)| until);
        pin.into_iter().chain(pauses).chain(plans).chain(reservations).min()
    }

    /// The command that ends what is due.
    pub(crate) fn expiry_due(&self, now: Timestamp) -> Option<Command> {
        let due = self.next_expiry().is_some_and(|until| until <= now);
        due.then_some(Command::Balance(BalanceCommand::Expire))
    }
}

pub(crate) fn expire(tx: &mut Tx<'_>) -> Handled {
    let (query, now) = (tx.state().query(), tx.now());
    let ended = query.counts.pin_ends.iter().take_while(|(until, _)| *until <= now);
    let mut items: Vec<ItemKey> = ended.map(|(_, key)| *key).collect();
    items.sort_unstable();
    let over = |until: Option<Timestamp>| until.is_some_and(|until| until <= now);
    let pauses = query.pauses.iter().filter(|(_, pause)| over(pause.until));
    let pauses: Vec<_> = pauses.map(|(checker, _)| *checker).collect();
    let old = |at: Timestamp| at.plus_ms(limits::PLAN_MS_MAX) <= now;
    let plans = query.plans.iter().filter(|(_, kept)| old(kept.at));
    let plans: Vec<_> = plans.map(|(plan, _)| *plan).collect();
    if !items.is_empty() {
        emit(tx, BalanceEvent::ItemsUnpinned { items, why: Ended::Expired });
    }
    for checker in pauses {
        emit(tx, BalanceEvent::CheckerResumed { checker, why: Ended::Expired });
    }
    for plan in plans {
        emit(tx, BalanceEvent::PlanForgotten { plan });
    }
    let lapsed = tx.state().reservation_ends().filter(|(_, until)| *until <= now);
    for name in Vec::from_iter(lapsed.map(|(name, _)| name.clone())) {
        settle::emit(tx, QueryEvent::ReservationEnded { name });
    }
    if tx.is_empty() { ALREADY } else { Ok(Verdict::Done) }
}
