//! Which release another member runs. Before a member opens its log, it asks the others, and does
//! not start beside a release with which it cannot work.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use net::host::spawn_blocking;

use crate::error::StartError;
use crate::log::data_dir::{self, DataDir};
use crate::member::Member;
use crate::offline;
use crate::options::Options;
use crate::snapshot::snapshot_store::SnapshotStore;
use crate::transport::peers::Peers;

/// What a member that is away adds to a start.
const PATIENCE: Duration = Duration::from_millis(300);

/// The release that knows up to this level.
#[must_use]
pub const fn release_of(known_level: u32) -> &'static str {
    match known_level {
        ..=5 => "0.1.0",
        6 => "0.1.1",
        7 => "0.1.2",
        8 => "0.2.0",
        9 => "0.3.0",
        10.. => "0.4.0",
    }
}

/// Changes no file. Only a release's first start on a directory asks: after it, the group may have
/// gone on without the older member, which must not keep it down.
pub(crate) async fn refuse_older(options: &Options, dir: &Arc<DataDir>) -> Result<(), StartError> {
    if !is_first_start(options, dir) {
        return Ok(());
    }
    let path = dir.path().to_owned();
    let members = spawn_blocking(move || stored_members(&path)).await.ok().flatten();
    let peers = Peers::new(Arc::clone(dir), options.faults.clone());
    let peers = &peers.secured(options.tls.clone(), net::tls::MemberTls::channel);
    let others = members.iter().flatten().filter(|it| it.member != options.member);
    let asked = others.map(|other| async move {
        let told = peers.probe(other, None, PATIENCE).await.ok()?;
        let is_older = peers.is_of_group(other, &told) && told.known_level < options.oldest_level;
        let (member, release) = (other.member, release_of(told.known_level));
        is_older.then_some(StartError::OlderMember { member, release })
    });
    join_all(asked).await.into_iter().flatten().next().map_or(Ok(()), Err)
}

/// After a start that has succeeded.
pub(crate) fn note_start(options: &Options, dir: &DataDir) {
    if is_first_start(options, dir) {
        // Without it the next start only asks again.
        let _disk_is_full = std::fs::File::create(start_marker(options, dir));
    }
}

fn is_first_start(options: &Options, dir: &DataDir) -> bool {
    options.oldest_level > 0 && dir.cluster().is_some() && !start_marker(options, dir).exists()
}

/// An empty file. Each release has its own, because each works beside other releases.
fn start_marker(options: &Options, dir: &DataDir) -> PathBuf {
    dir.path().join(format!("upgraded-{}", options.oldest_level))
}

/// The head of a snapshot is enough, since any member that answers tells; a log without a snapshot
/// is short. None: something is damaged, which the start itself reports.
fn stored_members(dir: &Path) -> Option<Vec<Member>> {
    match SnapshotStore::paths(&data_dir::snapshot_dir(dir)).unwrap_or_default().first() {
        Some(newest) => {
            Some(offline::read_snapshot(std::fs::File::open(newest).ok()?).ok()?.header.members)
        }
        None => Some(offline::read_dir(dir).ok()?.membership?.1.members()),
    }
}
