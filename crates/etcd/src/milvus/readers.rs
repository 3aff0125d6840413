//! A Milvus whose first read of `ROOTPATH/config` fails ignores those keys for good; any other
//! reads them every 5 s. So while garbage collection is paused, only an address that has just read
//! the pause may start one. The leader collects the reads, and a new leader has them within 5 s.

use std::collections::BTreeMap;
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
use state::keys::record::KeyRevision;
use state::{State, level};
use tokio::time::{Instant, sleep};
use tonic::Status;

use crate::Etcd;
use crate::forwarded::ask;

/// Milvus tries that first read for 3 s, so no read of its predecessor counts for it.
const FRESH: Duration = Duration::from_secs(3);
/// For the next read.
const WAIT: Duration = Duration::from_secs(7);
const ASK_EVERY: Duration = Duration::from_millis(200);
/// A client that takes seven members in turn is back within this time.
const IDLE: Duration = Duration::from_secs(60);
const REMEMBERED_MAX: usize = 4_096;

/// On the leader: when each address last read the pause under a root path.
#[derive(Debug, Default)]
pub(crate) struct Readers(Mutex<BTreeMap<(Vec<u8>, String), Instant>>);

/// On each member: when a connection last read settings, and whether its first read was answered.
/// Versions after 2.3 may go on reading what they ignore.
#[derive(Debug, Default)]
pub(crate) struct Connections(Mutex<BTreeMap<(IpAddr, u16), (Instant, bool)>>);

impl Readers {
    pub(crate) fn answer(&self, asked: &ConfigRead) -> Answer {
        let (mut reads, reader) =
            (self.0.lock(), (asked.root_path.to_vec(), asked.address.clone()));
        reads.retain(|_, at| at.elapsed() < FRESH);
        if asked.has_happened && reads.len() < REMEMBERED_MAX {
            reads.insert(reader.clone(), Instant::now());
        }
        Answer::ConfigRead(reads.contains_key(&reader))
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

/// The root path, if this is how Milvus reads its settings.
pub(crate) fn settings_of(asked: &pb::RangeRequest) -> Option<&[u8]> {
    let root_path = asked.key.strip_suffix(b"/").unwrap_or(&asked.key).strip_suffix(b"config")?;
    (!asked.range_end.is_empty() && asked.revision == 0).then_some(root_path)
}

/// Older members neither report reads nor collect them.
pub(super) fn are_known(core: &Core, state: &State) -> bool {
    state.level() >= level::UNDO || core.raft.status().members.len() == 1
}

impl Etcd {
    /// `seen`: the revision of the answer, if there is one.
    pub(crate) async fn note_reader(
        &self,
        path: &[u8],
        remote: &Remote,
        seen: Option<KeyRevision>,
    ) {
        let state = self.core.views.now().state;
        if self.connections.began_well(remote, seen.is_some())
            && state.keys().cleanup_paused_at(path).is_some_and(|at| Some(at) <= seen)
            && are_known(&self.core, &state)
        {
            let _read_again_soon =
                forward::ask(&self.core, String::new(), call(path, true), BRIEF).await;
        }
    }

    /// Whether the current caller's address reads the pause under this root path.
    pub(super) async fn is_reader(&self, root_path: &[u8]) -> Result<bool, Status> {
        let began = Instant::now();
        while ask(&self.core, call(root_path, false)).await? != Answer::ConfigRead(true) {
            if began.elapsed() >= WAIT {
                return Ok(false);
            }
            sleep(ASK_EVERY).await;
        }
        Ok(true)
    }
}

fn call(root_path: &[u8], has_happened: bool) -> Call {
    let address = caller::address().map(|address| address.to_string()).unwrap_or_default();
    Call::ConfigRead(ConfigRead {
        root_path: Bytes::copy_from_slice(root_path),
        address,
        has_happened,
    })
}
