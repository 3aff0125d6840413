//! How much each caller has asked lately. The size of an answer is known only afterwards, so bytes
//! may be overdrawn; the caller's next calls are refused, or wait, until that is paid off.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use state::ids::UserName;
use tokio::time::{Instant, sleep_until};

use super::config::CallerLimits;
use super::refusal::Refusal;

/// A caller may use the allowance of so much time at once.
const BURST: Duration = Duration::from_secs(1);
/// Idle callers are not looked for while there are fewer.
const SWEEP_FROM: usize = 1_024;
/// Up to this size, a message does not queue behind the large ones of its caller.
const SMALL_BYTES_MAX: usize = 16 * 1024;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) address: IpAddr,
    pub(super) user: Option<UserName>,
    /// Renewals have an account of their own: many processes may be one caller.
    pub(super) is_renewal: bool,
}

#[derive(Debug)]
pub(super) struct Quotas {
    limits: CallerLimits,
    accounts: BTreeMap<Key, Arc<Mutex<Account>>>,
    /// How many were left by the last sweep.
    swept: usize,
}

/// Each rate is kept as the time at which what was used so far is paid off.
#[derive(Debug)]
struct Account {
    limits: CallerLimits,
    open: u64,
    requests_paid: Instant,
    bytes_paid: Instant,
    /// Small messages count for `bytes_paid` too, but wait only for each other.
    small_paid: Instant,
    /// Of those who wait with a small message, and with a large one.
    queues: [Arc<tokio::sync::Mutex<()>>; 2],
}

/// One open call.
#[derive(Debug)]
pub struct Ticket {
    /// A stream of renewals pays for its bytes alone: under which limits, and until when.
    own_bytes: Option<Mutex<(CallerLimits, Instant)>>,
    account: Arc<Mutex<Account>>,
}

/// How long a stream has to pause, and under which limits.
#[derive(Debug)]
pub struct Wait {
    until: Instant,
    limits: CallerLimits,
    account: Arc<Mutex<Account>>,
}

impl Quotas {
    pub(super) const fn new(limits: CallerLimits) -> Self {
        Self { limits, accounts: BTreeMap::new(), swept: 0 }
    }

    /// Debts are forgiven: those made under a limit that was far too low would last for hours.
    pub(super) fn set(&mut self, limits: CallerLimits) {
        if std::mem::replace(&mut self.limits, limits) == limits {
            return;
        }
        let now = Instant::now();
        for account in self.accounts.values() {
            let mut account = account.lock();
            *account = Account {
                open: account.open,
                queues: account.queues.clone(),
                ..Account::new(limits, now)
            };
        }
    }

    /// A call that is refused costs nothing, so a caller that keeps asking still gets its share.
    pub(super) fn open(&mut self, key: Key) -> Result<Ticket, Refusal> {
        let ticket = self.open_unpaid(key)?;
        ticket.account.lock().pay_or_refuse()?;
        Ok(ticket)
    }

    /// For a call that pays through [`Ticket::turn`].
    pub(super) fn open_unpaid(&mut self, key: Key) -> Result<Ticket, Refusal> {
        let (now, limits) = (Instant::now(), self.limits);
        if self.accounts.len() > SWEEP_FROM.max(self.swept * 2) {
            self.accounts.retain(|_, account| {
                let account = account.lock();
                account.open > 0 || account.requests_paid.max(account.bytes_paid) > now
            });
            self.swept = self.accounts.len();
        }
        let own_bytes = key.is_renewal.then(|| Mutex::new((limits, now)));
        let fresh = || Mutex::new(Account::new(limits, now)).into();
        let shared = self.accounts.entry(key).or_insert_with(fresh);
        let mut account = shared.lock();
        if account.open >= limits.streams {
            return Err(Refusal::Limit { name: "limits.streams", max: limits.streams });
        }
        account.open += 1;
        Ok(Ticket { own_bytes, account: Arc::clone(shared) })
    }
}

impl Account {
    fn new(limits: CallerLimits, now: Instant) -> Self {
        let queues = Default::default();
        Self { limits, open: 0, requests_paid: now, bytes_paid: now, small_paid: now, queues }
    }

    fn pay_or_refuse(&mut self) -> Result<(), Refusal> {
        let (now, limits) = (Instant::now(), self.limits);
        let over = |name, max| Err(Refusal::Limit { name, max });
        if self.requests_paid >= now + BURST {
            return over("limits.requests_per_second", limits.requests_per_second);
        }
        if self.bytes_paid >= now + BURST {
            return over("limits.bytes_per_second", limits.bytes_per_second);
        }
        charge(&mut self.requests_paid, now, 1, limits.requests_per_second);
        Ok(())
    }

    /// Pays, or says when to try again; that is soon, since the limits may change.
    fn pay_or_wait(&mut self, requests: usize, bytes: usize) -> Option<Instant> {
        let (now, is_small) = (Instant::now(), bytes <= SMALL_BYTES_MAX);
        let paid = if is_small { self.small_paid } else { self.bytes_paid };
        let paid = if requests > 0 { paid.max(self.requests_paid) } else { paid };
        if paid > now + BURST / 2 {
            return Some((paid - BURST / 2).min(now + BURST));
        }
        charge(&mut self.requests_paid, now, requests, self.limits.requests_per_second);
        charge(&mut self.bytes_paid, now, bytes, self.limits.bytes_per_second);
        if is_small {
            charge(&mut self.small_paid, now, bytes, self.limits.bytes_per_second);
        }
        None
    }
}

impl Ticket {
    /// Pays at once, or returns what pays when it is this call's turn. So a call that gives up
    /// leaves no debt, and a client that times out and tries again does not fall ever further back.
    pub fn turn(&self, requests: usize, bytes: usize) -> Option<BoxFuture<'static, ()>> {
        let (mut account, is_large) = (self.account.lock(), bytes > SMALL_BYTES_MAX);
        let queue = Arc::clone(&account.queues[usize::from(is_large)]);
        // The small answer to a request that has had its turn does not queue again.
        if queue.try_lock().is_ok() || (requests == 0 && !is_large) {
            account.pay_or_wait(requests, bytes)?;
        }
        let account = Arc::clone(&self.account);
        let turn = async move {
            let _first = queue.lock().await;
            let pay = || account.lock().pay_or_wait(requests, bytes);
            while let Some(again) = pay() {
                sleep_until(again).await;
            }
        };
        Some(turn.boxed())
    }

    /// Returns the wait of a stream, if it has to wait. Streams leave half of the burst unused: a
    /// backup at full speed must not get the other calls of its caller refused.
    pub fn charge(&self, requests: usize, bytes: usize) -> Option<Wait> {
        let now = Instant::now();
        let Account { limits, requests_paid, bytes_paid, .. } = &mut *self.account.lock();
        let mut own = self.own_bytes.as_ref().map(Mutex::lock);
        let bytes_paid = own.as_deref_mut().map_or(bytes_paid, |own| {
            if own.0 != *limits {
                *own = (*limits, now);
            }
            &mut own.1
        });
        let paid = [
            charge(requests_paid, now, requests, limits.requests_per_second),
            charge(bytes_paid, now, bytes, limits.bytes_per_second),
        ];
        let until = paid.into_iter().max()??.checked_sub(BURST / 2).filter(|until| *until > now)?;
        Some(Wait { until, limits: *limits, account: Arc::clone(&self.account) })
    }
}

impl Wait {
    /// Ends early if the limits change.
    pub(crate) async fn pass(self) {
        while Instant::now() < self.until && self.account.lock().limits == self.limits {
            sleep_until(self.until.min(Instant::now() + BURST)).await;
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.account.lock().open -= 1;
    }
}

fn charge(paid: &mut Instant, now: Instant, amount: usize, per_second: u64) -> Option<Instant> {
    let amount = u64::try_from(amount).ok().filter(|amount| *amount > 0)?;
    let cost = Duration::from_nanos(amount.saturating_mul(1_000_000_000) / per_second.max(1));
    *paid = now.max(*paid).checked_add(cost)?;
    Some(*paid)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: CallerLimits =
        CallerLimits { requests_per_second: 10, streams: 2, bytes_per_second: 1_000 };

    fn key(host: u32) -> Key {
        Key { address: IpAddr::V4(host.into()), user: None, is_renewal: false }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_of_renewals_waits_for_its_own_bytes_only() {
        let mut quotas = Quotas::new(LIMITS);
        let mut open = || quotas.open(Key { is_renewal: true, ..key(1) }).unwrap();
        let busy = open();
        assert!(busy.charge(1, 100_000).is_some());
        assert!(open().charge(1, 20).is_none());
        quotas.set(CallerLimits { bytes_per_second: 2_000, ..LIMITS });
        assert!(busy.charge(1, 20).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_caller_gets_its_rate_however_often_it_is_refused() {
        let (mut quotas, mut served) = (Quotas::new(LIMITS), 0);
        for _ in 0..5 {
            served += (0..1_000).filter(|_| quotas.open(key(1)).is_ok()).count();
            assert!(quotas.open(key(2)).is_ok());
            tokio::time::advance(BURST).await;
        }
        assert_eq!(served, 50);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_waits_until_other_calls_have_room() {
        let mut quotas = Quotas::new(LIMITS);
        let stream = quotas.open(key(1)).unwrap();
        assert!(stream.charge(0, 400).is_none());
        let wait = stream.charge(0, 2_600).unwrap().until - Instant::now();
        assert_eq!(wait, Duration::from_millis(2_500));
        assert!(quotas.open(key(1)).is_err());
        tokio::time::advance(wait).await;
        assert!(quotas.open(key(1)).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn those_who_wait_get_the_rate_and_those_who_give_up_cost_nothing() {
        let (ticket, began) = (Quotas::new(LIMITS).open_unpaid(key(1)).unwrap(), Instant::now());
        assert!(ticket.turn(0, 1 << 20).is_none());
        let mut large = ticket.turn(0, 1 << 20).unwrap();
        assert_eq!((&mut large).now_or_never(), None);
        assert_eq!((0..1_000).filter(|_| ticket.turn(1, 1).is_none()).count(), 6);
        futures::future::join_all((0..20).filter_map(|_| ticket.turn(1, 1))).await;
        assert_eq!(began.elapsed(), Duration::from_secs(2));
    }

    #[tokio::test(start_paused = true)]
    async fn idle_callers_are_forgotten_and_busy_ones_are_not() {
        let mut quotas = Quotas::new(LIMITS);
        let _open = [(); 2].map(|()| quotas.open(key(0)).unwrap());
        for host in 1..5_000 {
            quotas.open(key(host)).unwrap();
            tokio::time::advance(BURST).await;
        }
        assert!(quotas.accounts.len() <= SWEEP_FROM + 1);
        assert!(quotas.open(key(0)).is_err());
    }
}
