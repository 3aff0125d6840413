//! Shares the threads fairly once callers keep them busy. tokio runs tasks in the order in which
//! they were woken, so each step of Raft or of a modest caller would wait for thousands of others.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::host;

/// A task that waits longer for the thread shows that it is crowded. An election takes 400 ms.
const WAIT_MAX: Duration = Duration::from_millis(50);
/// So that a thread with room to spare seldom reads the clock.
const LOOK_EVERY_POLLS: u8 = 32;
/// Of callers' tasks between two turns of all others.
const BATCH: usize = 32;

thread_local! {
    /// The caller whose task is running.
    static CURRENT: RefCell<Option<Arc<Caller>>> = const { RefCell::new(None) };
    static POLLS: Cell<u8> = const { Cell::new(0) };
}

/// The callers of one port.
#[derive(Debug, Default)]
pub struct Scheduler {
    is_crowded: AtomicBool,
    queues: Mutex<Queues>,
}

#[derive(Debug, Default)]
struct Queues {
    /// Since when the task that empties them exists.
    since: Option<Instant>,
    /// The addresses with tasks that wait, in the order of their next turns.
    order: VecDeque<IpAddr>,
    waiting: BTreeMap<IpAddr, VecDeque<Arc<Ticket>>>,
}

#[derive(Debug)]
struct Ticket {
    is_due: AtomicBool,
    task: Waker,
}

#[derive(Debug)]
struct Caller {
    scheduler: Arc<Scheduler>,
    address: IpAddr,
}

struct Task<F> {
    work: Pin<Box<F>>,
    caller: Option<Arc<Caller>>,
    ticket: Option<Arc<Ticket>>,
}

/// Spawns a task for the caller whose task does so, or else a plain one.
pub fn spawn(work: impl Future<Output = ()> + Send + 'static) {
    start(work, CURRENT.with_borrow(Clone::clone));
}

fn start(work: impl Future<Output = ()> + Send + 'static, caller: Option<Arc<Caller>>) {
    tokio::spawn(Task { work: Box::pin(work), caller, ticket: None });
}

impl Scheduler {
    /// Spawns the task of a connection from this address.
    pub fn spawn(
        self: &Arc<Self>,
        address: IpAddr,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        let caller = Caller { scheduler: Arc::clone(self), address };
        start(work, (!host::is_simulated()).then(|| caller.into()));
    }

    /// None: the task may run now.
    fn ticket(self: &Arc<Self>, address: IpAddr, task: &Waker) -> Option<Arc<Ticket>> {
        let looks = POLLS.replace((POLLS.get() + 1) % LOOK_EVERY_POLLS) == 0;
        if !looks && !self.is_crowded.load(Ordering::Relaxed) {
            return None;
        }
        let mut queues = self.queues.lock();
        let Some(since) = queues.since else {
            queues.since = Some(Instant::now());
            drop(queues);
            host::spawn(Arc::clone(self).hand_out_turns());
            return None;
        };
        if since.elapsed() < WAIT_MAX {
            return None;
        }
        self.is_crowded.store(true, Ordering::Relaxed);
        let ticket = Arc::new(Ticket { is_due: AtomicBool::new(false), task: task.clone() });
        let Queues { order, waiting, .. } = &mut *queues;
        let own = waiting.entry(address).or_default();
        order.extend(own.is_empty().then_some(address));
        own.push_back(Arc::clone(&ticket));
        Some(ticket)
    }

    /// Queues like any other task, so how long it exists tells how crowded the thread is.
    async fn hand_out_turns(self: Arc<Self>) {
        loop {
            tokio::task::yield_now().await;
            let mut queues = self.queues.lock();
            let due = Vec::from_iter(std::iter::from_fn(|| queues.next()).take(BATCH));
            if due.is_empty() {
                queues.since = None;
                return self.is_crowded.store(false, Ordering::Relaxed);
            }
            drop(queues);
            for ticket in due {
                ticket.is_due.store(true, Ordering::Release);
                ticket.task.wake_by_ref();
            }
        }
    }
}

impl Queues {
    fn next(&mut self) -> Option<Arc<Ticket>> {
        let address = self.order.pop_front()?;
        let own = self.waiting.get_mut(&address)?;
        let ticket = own.pop_front();
        if own.is_empty() {
            self.waiting.remove(&address);
        } else {
            self.order.push_back(address);
        }
        ticket
    }
}

impl<F: Future<Output = ()>> Future for Task<F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { work, caller, ticket } = &mut *self;
        *ticket = match ticket.take() {
            Some(own) => Some(own).filter(|it| !it.is_due.load(Ordering::Acquire)),
            None => caller.as_ref().and_then(|it| it.scheduler.ticket(it.address, cx.waker())),
        };
        if ticket.is_some() {
            return Poll::Pending;
        }
        CURRENT.set(caller.take());
        let polled = work.as_mut().poll(cx);
        *caller = CURRENT.take();
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use tokio::task::yield_now;

    use super::*;

    const GREEDY_TASKS: usize = 2_000;

    /// How many steps of the greedy caller pass during twenty of this task.
    async fn waits(steps: Arc<AtomicUsize>) -> usize {
        let before = steps.load(Ordering::Relaxed);
        for _ in 0..20 {
            yield_now().await;
        }
        steps.load(Ordering::Relaxed) - before
    }

    #[tokio::test]
    async fn neither_raft_nor_a_modest_caller_waits_for_all_tasks_of_a_greedy_one() {
        let (scheduler, steps) = (Arc::<Scheduler>::default(), Arc::<AtomicUsize>::default());
        let (counted, (done, mut finished)) =
            (Arc::clone(&steps), tokio::sync::mpsc::channel(GREEDY_TASKS));
        scheduler.spawn([1; 4].into(), async move {
            for (steps, done) in (0..GREEDY_TASKS).map(|_| (Arc::clone(&counted), done.clone())) {
                spawn(async move {
                    for _ in 0..5 {
                        steps.fetch_add(1, Ordering::Relaxed);
                        let begun = Instant::now();
                        while begun.elapsed() < Duration::from_micros(100) {}
                        yield_now().await;
                    }
                    done.send(()).await.unwrap();
                });
            }
        });
        let (modest, (told, heard)) = (waits(Arc::clone(&steps)), tokio::sync::oneshot::channel());
        scheduler.spawn([2; 4].into(), async move { told.send(modest.await).unwrap() });
        let (of_raft, of_modest) =
            (tokio::spawn(waits(steps)).await.unwrap(), heard.await.unwrap());
        assert!(of_raft.max(of_modest) < GREEDY_TASKS * 2, "{of_raft} {of_modest}");
        for _ in 0..GREEDY_TASKS {
            finished.recv().await.unwrap();
        }
    }
}
