//! A Milvus whose first read of `ROOTPATH/config` fails ignores those keys for good; any other
//! reads them every 5 s. So while garbage collection is paused, only an address that has just read
//! the pause may start one. The leader collects the reads, and a new leader has them within 5 s.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use coordinator::Core;
use coordinator::access::caller;
use coordinator::forward::{self, BRIEF};
use net::Remote;
use parking_lot::Mutex;
use proto::etcdserverpb as pb;
use proto::members::ConfigRead;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use state::keys::milvus::root_path;
use state::keys::record::KeyRevision;
use tokio::time::Instant;
use tonic::Status;

use super::{Guard, ask, refusal};
use crate::{advice, waiting};

/// Milvus tries that first read for 3 s, so no read of its predecessor counts for it.
const FRESH: Duration = Duration::from_secs(3);
/// A little less than the time between two reads of one process, so that none counts twice.
const PERIOD: Duration = Duration::from_millis(4_800);
/// For the next read.
const WAIT: Duration = Duration::from_secs(7);
/// A client that takes seven members in turn is back within this time.
const IDLE: Duration = Duration::from_secs(60);
const REMEMBERED_MAX: usize = 4_096;
/// Of one address.
const PROCESSES_MAX: usize = 64;
/// Milvus' server ids are decimal numbers.
const ID_BYTES_MAX: usize = 20;

/// On the leader: what each address has lately done under a root path.
#[derive(Debug, Default)]
pub(super) struct Readers(Mutex<BTreeMap<(Vec<u8>, String), Address>>);

#[derive(Debug, Default)]
struct Address {
    /// Of the pause, oldest first.
    reads: VecDeque<Instant>,
    /// The server ids that were taken since a collector was last judged.
    starts: BTreeMap<Vec<u8>, Instant>,
}

/// On each member: when a connection last read settings, and whether its first read was answered.
/// Versions after 2.3 may go on reading what they ignore.
#[derive(Debug, Default)]
pub(super) struct Connections(Mutex<BTreeMap<(IpAddr, u16), (Instant, bool)>>);

/// How far a process has come in its start.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step<'a> {
    TakesId(&'a [u8]),
    /// It becomes the coordinator that collects garbage.
    Collects,
}

/// The current caller's wait for a read of the pause from its address.
pub(super) struct Wait<'a> {
    root: &'a [u8],
    step: Step<'a>,
    began: Option<Instant>,
}

impl Readers {
    pub(super) fn answer(&self, asked: &ConfigRead) -> bool {
        let (mut all, reader) = (self.0.lock(), (asked.root_path.to_vec(), asked.address.clone()));
        all.retain(|_, address| address.forget_old());
        if all.len() >= REMEMBERED_MAX && !all.contains_key(&reader) {
            return false;
        }
        let Address { reads, starts } = all.entry(reader).or_default();
        if (1..=ID_BYTES_MAX).contains(&asked.taken_id.len()) && starts.len() < PROCESSES_MAX {
            starts.insert(asked.taken_id.to_vec(), Instant::now());
        }
        match (asked.has_happened, asked.collects) {
            // The processes that were counted may be gone before the next collector starts.
            (true, true) => starts.clear(),
            (true, false) if reads.len() < 2 * PROCESSES_MAX => reads.push_back(Instant::now()),
            _ => {}
        }
        // A read cannot be traced to its process, so where several have started, all must read.
        if asked.collects && starts.len() > 1 {
            return reads.len() >= starts.len();
        }
        reads.back().is_some_and(|at| at.elapsed() < FRESH)
    }
}

impl Address {
    /// False: nothing is left.
    fn forget_old(&mut self) -> bool {
        self.reads.retain(|at| at.elapsed() < PERIOD);
        self.starts.retain(|_, at| at.elapsed() < IDLE);
        !(self.reads.is_empty() && self.starts.is_empty())
    }
}

impl Connections {
    fn began_well(&self, remote: &Remote, is_answered: bool) -> bool {
        let (mut known, connection) = (self.0.lock(), (remote.address, remote.port));
        let before = known.remove(&connection).filter(|(at, _)| at.elapsed() < IDLE);
        if known.len() >= REMEMBERED_MAX {
            known.pop_first();
        }
        let began_well = before.map_or(is_answered, |(_, began_well)| began_well);
        known.insert(connection, (Instant::now(), began_well));
        began_well
    }
}

impl<'a> Wait<'a> {
    pub(super) const fn new(root: &'a [u8], step: Step<'a>) -> Self {
        Self { root, step, began: None }
    }

    /// Asks the leader once, and fails when the wait has lasted too long.
    pub(super) async fn is_over(&mut self, core: &Core) -> Result<bool, Status> {
        let mut asked = of_caller(root_path(self.root), false);
        match self.step {
            Step::TakesId(id) => asked.taken_id = Bytes::copy_from_slice(id),
            Step::Collects => asked.collects = true,
        }
        let has_read =
            ask(core, Call::ConfigRead(asked.clone())).await? == Answer::ConfigRead(true);
        if !has_read && self.began.get_or_insert_with(Instant::now).elapsed() < WAIT {
            return Ok(false);
        }
        let collects = asked.collects;
        if collects {
            ask(core, Call::ConfigRead(ConfigRead { has_happened: true, ..asked })).await?;
        }
        if has_read { Ok(true) } else { Err(refusal(core, advice::unread(self.root, collects))) }
    }
}

impl Guard {
    /// After a read of the settings under this root path. `seen`: the revision of the answer, if
    /// there is one.
    pub async fn note_reader(
        &self,
        core: &Core,
        path: &[u8],
        remote: &Remote,
        seen: Option<KeyRevision>,
    ) {
        let state = core.views.now().state;
        let keys = state.keys();
        let paused_at = || keys.cleanup_paused_at(path).or_else(|| waiting::paused_at(keys, path));
        if self.connections.began_well(remote, seen.is_some())
            && paused_at().is_some_and(|at| Some(at) <= seen)
        {
            let read = Call::ConfigRead(of_caller(path, true));
            let _read_again_soon = forward::ask(core, String::new(), read, BRIEF).await;
        }
    }
}

/// The root path, if this is how Milvus reads its settings.
#[must_use]
pub fn settings_of(asked: &pb::RangeRequest) -> Option<&[u8]> {
    let root_path = asked.key.strip_suffix(b"/").unwrap_or(&asked.key).strip_suffix(b"config")?;
    (!asked.range_end.is_empty() && asked.revision == 0).then_some(root_path)
}

fn of_caller(root_path: &[u8], has_happened: bool) -> ConfigRead {
    let address = caller::address().map(|address| address.to_string()).unwrap_or_default();
    let root_path = Bytes::copy_from_slice(root_path);
    ConfigRead { root_path, address, has_happened, ..Default::default() }
}
