//! The network between simulated machines, as TCP shows it: bytes arrive in order or not at all.
//! What meets a cut waits until it is mended, as it would be sent again. Knows no gRPC.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::wire::Wire;
use sim::Rng;

/// Bytes that a sender may be ahead of its reader.
const WINDOW: usize = 256 << 10;
const BACKLOG: usize = 128;

/// What a way from one machine to another lets through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// Everything, after so many milliseconds at most.
    Open(u64),
    /// Everything, after exactly so many milliseconds.
    Long(u64),
    /// So many bytes in a millisecond, on each connection.
    Thin(usize),
    /// Nothing: whoever waits for an answer waits.
    Cut,
    /// Nothing, and it says so: a firewall that rejects.
    Refused,
}

impl Way {
    pub(super) const SOUND: Self = Self::Open(2);
}

/// What becomes of a lookup of `member-N`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum NameServer {
    #[default]
    Answers,
    Fails,
    Silent,
}

/// One end of a connection: who opened it has `false`.
pub(super) type EndId = (u64, bool);

#[derive(Debug)]
enum Packet {
    Open { address: SocketAddr },
    Opened,
    Refused,
    Data(Bytes),
    Finish,
    Reset,
}

struct Sent {
    from: usize,
    to: usize,
    /// The end that gets it.
    end: EndId,
    packet: Packet,
}

#[derive(Default)]
struct End {
    inbox: VecDeque<Bytes>,
    finished: bool,
    reset: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
    /// Bytes that were sent from here and not read there.
    ahead: usize,
}

struct Pair {
    machines: [usize; 2],
    opened: Option<oneshot::Sender<io::Result<()>>>,
    ends: [Option<End>; 2],
    /// When the last packet to each end arrives: none overtakes another.
    last: [u64; 2],
}

#[derive(Default)]
pub(super) struct State {
    now: u64,
    sequence: u64,
    connections: u64,
    chance: Option<Rng>,
    ways: BTreeMap<(usize, usize), Way>,
    under_way: BTreeMap<(u64, u64), Sent>,
    held: BTreeMap<u64, Sent>,
    /// Machines without power: they answer nothing, and nobody is told.
    dark: [bool; super::world::MACHINES_MAX + 1],
    name_server: NameServer,
    listeners: BTreeMap<SocketAddr, mpsc::Sender<Wire>>,
    pairs: BTreeMap<u64, Pair>,
    wake: Vec<Waker>,
    trace: DefaultHasher,
    delivered: u64,
}

/// The network; clones share it.
#[derive(Clone, Default)]
pub(super) struct Net(Arc<Mutex<State>>);

fn side(end: bool) -> usize {
    usize::from(end)
}

/// The machine of an address: 10.0.0.N.
pub(super) fn machine(address: &SocketAddr) -> usize {
    match address {
        SocketAddr::V4(address) => usize::from(address.ip().octets()[3]),
        SocketAddr::V6(_) => 0,
    }
}

impl Net {
    pub(super) fn new(chance: Rng) -> Self {
        let net = Self::default();
        net.with(|state| state.chance = Some(chance));
        net
    }

    /// Wakes nobody while the state is locked: a task may drop connections when it ends.
    fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let done = work(&mut state);
        let wake = std::mem::take(&mut state.wake);
        drop(state);
        wake.into_iter().for_each(Waker::wake);
        done
    }

    /// Moves time on and delivers what arrives by then.
    pub(super) fn advance(&self, now: u64) {
        self.with(|state| state.now = now);
        while let Some((at, sent)) = self.with(|state| state.next_due()) {
            self.with(|state| state.arrive(at, sent, self));
        }
    }

    pub(super) fn set(&self, from: usize, to: usize, way: Way) {
        self.with(|state| {
            state.ways.insert((from, to), way);
            if way == Way::SOUND {
                state.hurry(from, to);
            }
            state.release();
        });
    }

    pub(super) fn way(&self, from: usize, to: usize) -> Way {
        self.with(|state| state.ways.get(&(from, to)).copied().unwrap_or(Way::SOUND))
    }

    /// A machine loses its power or gets it back.
    pub(super) fn set_dark(&self, machine: usize, dark: bool) {
        self.with(|state| {
            state.dark[machine] = dark;
            state.release();
        });
    }

    pub(super) fn set_name_server(&self, name_server: NameServer) {
        self.with(|state| state.name_server = name_server);
    }

    pub(super) fn name_server(&self) -> NameServer {
        self.with(|state| state.name_server)
    }

    /// A number for everything that was ever delivered, and when; and how many packets that was.
    pub(super) fn trace(&self) -> (u64, u64) {
        self.with(|state| (state.trace.finish(), state.delivered))
    }

    pub(super) fn listen(&self, address: SocketAddr) -> io::Result<mpsc::Receiver<Wire>> {
        let (sender, receiver) = mpsc::channel(BACKLOG);
        self.with(|state| {
            if state.listeners.get(&address).is_some_and(|there| !there.is_closed()) {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            state.listeners.insert(address, sender);
            Ok(receiver)
        })
    }

    pub(super) async fn connect(self, from: usize, address: SocketAddr) -> io::Result<Wire> {
        let (opened, open) = oneshot::channel();
        let to = machine(&address);
        let id = self.with(|state| {
            state.connections += 1;
            let id = state.connections;
            let pair = Pair {
                machines: [from, to],
                opened: Some(opened),
                ends: [Some(End::default()), None],
                last: [0; 2],
            };
            state.pairs.insert(id, pair);
            state.send((id, true), Packet::Open { address });
            id
        });
        // Whoever gives up waiting drops this end, and the other side learns of it.
        let wire = Wire::new(self, (id, false));
        open.await.unwrap_or_else(|_| Err(io::ErrorKind::ConnectionReset.into()))?;
        Ok(wire)
    }

    pub(super) fn read(
        &self,
        end: EndId,
        most: usize,
        cx: &Context<'_>,
    ) -> Poll<io::Result<Bytes>> {
        self.with(|state| {
            let Some(here) = state.end(end) else { return Poll::Ready(Ok(Bytes::new())) };
            if here.reset {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            let Some(mut first) = here.inbox.pop_front() else {
                if here.finished {
                    return Poll::Ready(Ok(Bytes::new()));
                }
                here.reader = Some(cx.waker().clone());
                return Poll::Pending;
            };
            let read = first.split_to(most.min(first.len()));
            if !first.is_empty() {
                here.inbox.push_front(first);
            }
            let there = state.end((end.0, !end.1));
            let writer = there.and_then(|there| {
                there.ahead = there.ahead.saturating_sub(read.len());
                there.writer.take()
            });
            state.wake.extend(writer);
            Poll::Ready(Ok(read))
        })
    }

    pub(super) fn write(
        &self,
        end: EndId,
        bytes: &[u8],
        cx: &Context<'_>,
    ) -> Poll<io::Result<usize>> {
        self.with(|state| {
            let Some(here) = state.end(end).filter(|here| !here.reset) else {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            };
            let room = WINDOW.saturating_sub(here.ahead).min(bytes.len());
            if room == 0 && !bytes.is_empty() {
                here.writer = Some(cx.waker().clone());
                return Poll::Pending;
            }
            here.ahead += room;
            state.send((end.0, !end.1), Packet::Data(Bytes::copy_from_slice(&bytes[..room])));
            Poll::Ready(Ok(room))
        })
    }

    /// Nothing more is sent from this end.
    pub(super) fn finish(&self, end: EndId) {
        self.with(|state| state.send((end.0, !end.1), Packet::Finish));
    }

    /// This end is gone; without power nobody is told.
    pub(super) fn close(&self, end: EndId) {
        self.with(|state| {
            let Some(pair) = state.pairs.get_mut(&end.0) else { return };
            let machine = pair.machines[side(end.1)];
            pair.ends[side(end.1)] = None;
            if !state.dark[machine] {
                state.send((end.0, !end.1), Packet::Finish);
            }
        });
    }
}

impl State {
    fn end(&mut self, (id, end): EndId) -> Option<&mut End> {
        self.pairs.get_mut(&id)?.ends[side(end)].as_mut()
    }

    fn send(&mut self, end: EndId, packet: Packet) {
        let Some(pair) = self.pairs.get_mut(&end.0) else { return };
        let (from, to) = (pair.machines[side(!end.1)], pair.machines[side(end.1)]);
        let (way, last) = (self.ways.get(&(from, to)), pair.last[side(end.1)]);
        let mut within = |slowest| self.chance.as_mut().map_or(1, |it| it.between(1, slowest));
        let at = last.max(match (way, &packet) {
            (Some(Way::Open(slowest)), _) => self.now + within(*slowest),
            (Some(Way::Long(delay)), _) => self.now + delay,
            (Some(Way::Thin(rate)), Packet::Data(bytes)) => {
                last.max(self.now) + u64::try_from(bytes.len().div_ceil(*rate)).unwrap()
            }
            (Some(Way::Thin(_) | Way::Cut | Way::Refused) | None, _) => self.now + within(2),
        });
        pair.last[side(end.1)] = at;
        self.sequence += 1;
        self.under_way.insert((at, self.sequence), Sent { from, to, end, packet });
    }

    /// What is queued for a thin way passes at once when that is mended.
    fn hurry(&mut self, from: usize, to: usize) {
        let queued = self.under_way.extract_if(.., |_, it| (it.from, it.to) == (from, to));
        for ((_, sequence), sent) in queued {
            if let Some(pair) = self.pairs.get_mut(&sent.end.0) {
                pair.last[side(sent.end.1)] = self.now;
            }
            self.held.insert(sequence, sent);
        }
    }

    fn next_due(&mut self) -> Option<(u64, Sent)> {
        let first = self.under_way.first_entry().filter(|first| first.key().0 <= self.now)?;
        let ((_, sequence), sent) = first.remove_entry();
        Some((sequence, sent))
    }

    /// What waited goes on where the way is open again, in the order in which it was sent.
    fn release(&mut self) {
        let ways = &self.ways;
        let open = |sent: &mut Sent| ways.get(&(sent.from, sent.to)) != Some(&Way::Cut);
        let free: Vec<_> = self.held.extract_if(.., |_, sent| open(sent)).collect();
        let at = self.now + 1;
        self.under_way.extend(free.into_iter().map(|(sequence, sent)| ((at, sequence), sent)));
    }

    fn arrive(&mut self, sequence: u64, sent: Sent, net: &Net) {
        let way = self.ways.get(&(sent.from, sent.to)).copied();
        if way == Some(Way::Cut) || self.dark[sent.to] {
            self.held.insert(sequence, sent);
            return;
        }
        let Sent { end, packet, .. } = sent;
        self.delivered += 1;
        (self.now, end).hash(&mut self.trace);
        if let Packet::Data(bytes) = &packet {
            // The report of a stalled disk names its directory, which differs from run to run.
            let named = bytes.windows(5).position(|it| it == b"/.tmp");
            (bytes.len(), &bytes[..named.unwrap_or(bytes.len())]).hash(&mut self.trace);
        }
        let back = (end.0, !end.1);
        if way == Some(Way::Refused) {
            match packet {
                Packet::Open { .. } => self.send(back, Packet::Refused),
                Packet::Data(_) => self.send(back, Packet::Reset),
                _ => {}
            }
            return;
        }
        match packet {
            Packet::Open { address } => {
                let there = self.listeners.get(&address).and_then(|there| there.try_reserve().ok());
                let (Some(place), Some(pair)) = (there, self.pairs.get_mut(&end.0)) else {
                    self.send(back, Packet::Refused);
                    return;
                };
                pair.ends[side(end.1)] = Some(End::default());
                place.send(Wire::new(net.clone(), end));
                self.send(back, Packet::Opened);
            }
            Packet::Opened | Packet::Refused => {
                let refused = matches!(packet, Packet::Refused);
                let opened = self.pairs.get_mut(&end.0).and_then(|pair| pair.opened.take());
                let answer =
                    if refused { Err(io::ErrorKind::ConnectionRefused.into()) } else { Ok(()) };
                if let Some(opened) = opened {
                    let _ = opened.send(answer);
                }
            }
            Packet::Data(bytes) => match self.end(end) {
                Some(here) => {
                    here.inbox.push_back(bytes);
                    let reader = here.reader.take();
                    self.wake.extend(reader);
                }
                None => self.send(back, Packet::Reset),
            },
            Packet::Finish | Packet::Reset => {
                let reset = matches!(packet, Packet::Reset);
                if let Some(here) = self.end(end) {
                    here.finished = true;
                    here.reset |= reset;
                    let both = [here.reader.take(), here.writer.take()];
                    self.wake.extend(both.into_iter().flatten());
                }
                if self.pairs.get(&end.0).is_some_and(|pair| pair.ends.iter().all(Option::is_none))
                {
                    self.pairs.remove(&end.0);
                }
            }
        }
    }
}
