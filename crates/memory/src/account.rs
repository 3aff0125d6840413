//! Who holds what. A share counts for its connection, for its caller and for the member, so those
//! who hold much are the first to be refused, and the first to be closed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::Context;
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::share::{Ledger, Owner};
use crate::{Budget, KIB, MIB, Purpose, Share, Shortage};

/// What HTTP/2 and TLS keep for a connection, about.
const CONNECTION_BYTES: usize = 48 * KIB;
/// A caller that holds no more for a purpose is not the one that makes memory short.
const MODEST_BYTES: usize = 2 * MIB;
/// A connection has so long for its first calls before a newer one can take its place.
const NEW_FOR_MS: u64 = 2_000;
/// Nobody announces that the process has shrunk, so who waits looks again.
const LOOK_AGAIN: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(500));

/// An address at one port of this member.
type Key = (IpAddr, u16);

#[derive(Debug, Default)]
struct Caller {
    held: Arc<Ledger>,
    lines: BTreeMap<u64, Arc<Line>>,
}

#[derive(Debug, Default)]
pub(crate) struct Callers {
    all: Mutex<BTreeMap<Key, Caller>>,
    opened: AtomicU64,
    pub(crate) closed: AtomicU64,
}

#[derive(Debug)]
pub(crate) struct Line {
    budget: Budget,
    caller: Arc<Ledger>,
    held: Ledger,
    opened_ms: u64,
    pub(crate) sent: Notify,
    /// A lease or a session has depended on it.
    is_vital: AtomicBool,
    is_closed: AtomicBool,
    task: AtomicWaker,
}

/// An open connection, which counts until this is dropped.
#[derive(Debug)]
pub struct Connection {
    key: Key,
    number: u64,
    line: Arc<Line>,
    share: Share,
}

/// What the calls of one connection draw on. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Account(Option<Arc<Line>>);

impl Budget {
    /// For a connection from this address to this port.
    ///
    /// # Errors
    /// When there is no room for it.
    pub fn connect(&self, address: IpAddr, port: u16) -> Result<Connection, Shortage> {
        let mut connection = self.connect_without_share(address, port);
        match connection.share.resize(CONNECTION_BYTES) {
            Err(_) if self.is_tight() && self.close_oldest(connection.key) => {
                connection.share.set(CONNECTION_BYTES);
            }
            taken => taken?,
        }
        Ok(connection)
    }

    /// For the few connections that are accepted over a limit, and closed soon. Their calls count.
    #[must_use]
    pub fn connect_without_share(&self, address: IpAddr, port: u16) -> Connection {
        let (key, callers) = ((address, port), &self.0.callers);
        let number = callers.opened.fetch_add(1, Ordering::Relaxed);
        let line = {
            let mut all = callers.all.lock();
            let caller = all.entry(key).or_default();
            let line = Line {
                budget: self.clone(),
                caller: Arc::clone(&caller.held),
                held: Ledger::default(),
                opened_ms: self.now_ms(),
                sent: Notify::new(),
                is_vital: AtomicBool::new(false),
                is_closed: AtomicBool::new(false),
                task: AtomicWaker::new(),
            };
            Arc::clone(caller.lines.entry(number).or_insert(line.into()))
        };
        let share = Account(Some(Arc::clone(&line))).empty(Purpose::Connections, false);
        Connection { key, number, line, share }
    }

    /// Makes way for a new connection of the same caller. Many programs can share an address, and
    /// one that keeps its connections must not lock out `health`, or a Milvus that starts.
    fn close_oldest(&self, key: Key) -> bool {
        let (all, now_ms) = (self.0.callers.all.lock(), self.now_ms());
        let lines = all.get(&key).into_iter().flat_map(|caller| caller.lines.values());
        let old = lines.take_while(|line| line.opened_ms + NEW_FOR_MS <= now_ms);
        old.filter(|line| !line.is_vital.load(Ordering::Relaxed)).any(|line| line.close())
    }

    /// Closes some connections of the caller that holds most: its largest, then its oldest, and
    /// those with a session last.
    pub(crate) fn close_greediest(&self) {
        let weight = |ledger: &Ledger| ledger.of(&Purpose::STUCK);
        let marks = self.marks();
        let kept = if self.used() > marks.ceiling { marks.kept() / 2 } else { marks.kept() };
        if weight(&self.0.held) <= kept {
            return;
        }
        let all = self.0.callers.all.lock();
        let is_spared = |caller: &Caller, line: &Line| {
            line.is_vital.load(Ordering::Relaxed) && weight(&caller.held) <= MODEST_BYTES
        };
        let callers = all.values().filter(|it| it.lines.values().any(|line| !is_spared(it, line)));
        let Some(greediest) = callers.max_by_key(|it| weight(&it.held)) else { return };
        let lines = greediest.lines.values().rev().filter(|line| !is_spared(greediest, line));
        let mut lines = Vec::from_iter(lines.map(|it| (weight(&it.held), it)));
        lines.sort_by_key(|(bytes, line)| (!line.is_vital.load(Ordering::Relaxed), *bytes));
        let mut left = (weight(&greediest.held) / 2).clamp(1, MIB);
        while left > 0
            && let Some((bytes, line)) = lines.pop()
        {
            left = left.saturating_sub(bytes);
            line.close();
        }
    }
}

impl Connection {
    #[must_use]
    pub fn account(&self) -> Account {
        Account(Some(Arc::clone(&self.line)))
    }

    /// Whether it has to make room. Wakes the task when that changes.
    pub fn must_close(&self, cx: &Context<'_>) -> bool {
        self.line.task.register(cx.waker());
        self.line.is_closed.load(Ordering::Relaxed)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut all = self.line.budget.0.callers.all.lock();
        let Some(caller) = all.get_mut(&self.key) else { return };
        caller.lines.remove(&self.number);
        if caller.lines.is_empty() {
            all.remove(&self.key);
        }
    }
}

impl Line {
    pub(crate) fn ledgers(&self) -> [&Ledger; 3] {
        [&self.held, &self.caller, &self.budget.0.held]
    }

    /// False: it is being closed already.
    fn close(&self) -> bool {
        let was_open = !self.is_closed.swap(true, Ordering::Relaxed);
        if was_open {
            self.budget.0.callers.closed.fetch_add(1, Ordering::Relaxed);
            self.task.wake();
        }
        was_open
    }

    /// Whether there is room for a share of so many bytes, which is counted already.
    pub(crate) fn judge(
        &self,
        purpose: Purpose,
        bytes: usize,
        is_vital: bool,
    ) -> Result<(), Shortage> {
        let [line, caller, all] = self.ledgers().map(|ledger| ledger.of(&[purpose]));
        let (marks, is_lasting) = (self.budget.marks(), Purpose::LASTING.contains(&purpose));
        let committed = if is_lasting { self.budget.used() } else { self.budget.committed() };
        let bound = purpose.bound(marks.limit);
        // A caller may hold as much as it leaves to the others, and one share may have any size.
        let is_fair = all + caller <= bound || all == bytes;
        let is_modest = caller <= MODEST_BYTES || line <= Account::OWN_BYTES;
        // Less than its connection takes anyway.
        let is_slight = (if is_vital { line } else { caller }) <= Account::OWN_BYTES;
        // A member whose state has outgrown its limit has to take the deletes that mend it.
        let is_vital = (is_vital || caller <= purpose.vital())
            && (committed <= marks.last || all <= marks.step());
        let has_room = if is_lasting {
            // Above `tight` the greediest are closed, down to what is kept. That leaves the others
            // a way in, also before it has had its effect.
            let is_within = |steps: usize| all <= marks.kept() + marks.step() * steps / 4;
            (is_fair && committed <= marks.tight)
                || (is_modest && committed <= marks.tight.midpoint(marks.common))
                || (is_modest && is_within(1) && committed <= marks.ceiling + marks.step())
                || (is_vital && (is_within(3) || committed <= marks.ceiling))
        } else {
            (is_fair && committed <= marks.common)
                || (is_modest && all <= bound + marks.step() && committed <= marks.ceiling)
                || is_vital
                || is_slight
        };
        if has_room { Ok(()) } else { Err(self.budget.shortage(purpose, bytes)) }
    }
}

impl Account {
    /// Of no connection, such as the group's own calls. It is never refused.
    pub const UNLIMITED: Self = Self(None);
    /// For each purpose, a connection gets so much whatever its caller holds on others.
    pub const OWN_BYTES: usize = 16 * KIB;

    /// A share of nothing, to be resized. `is_vital`: it is for a lease, a session or `health`.
    pub fn empty(&self, purpose: Purpose, is_vital: bool) -> Share {
        self.0
            .iter()
            .filter(|_| is_vital)
            .for_each(|it| it.is_vital.store(true, Ordering::Relaxed));
        let owner = self.0.clone().map(|line| Owner::Connection(line, purpose, is_vital));
        Share { owner: owner.unwrap_or_default(), bytes: 0 }
    }

    /// # Errors
    /// When there is no room for it now.
    pub fn take(&self, purpose: Purpose, bytes: usize) -> Result<Share, Shortage> {
        let mut share = self.empty(purpose, false);
        share.resize(bytes).map(|()| share)
    }

    /// For what is allocated already and cannot be given up, except with its connection.
    pub fn take_anyway(&self, purpose: Purpose, bytes: usize) -> Share {
        let mut share = self.empty(purpose, false);
        share.set(bytes);
        share
    }

    /// Waits until there is room for one of these sizes, and takes the first that fits.
    pub async fn wait_for(&self, purpose: Purpose, sizes: &[usize]) -> Share {
        let (mut share, mut pause) = (self.empty(purpose, false), LOOK_AGAIN.0);
        while !sizes.iter().any(|bytes| share.resize(*bytes).is_ok()) {
            let Some(line) = &self.0 else { break };
            if timeout(pause, pin!(line.sent.notified())).await.is_err() {
                pause = LOOK_AGAIN.1.min(pause * 2);
            }
        }
        share
    }
}
