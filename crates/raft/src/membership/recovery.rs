//! Makes a stopped member whose group has lost its quorum the only member of a new one. The new
//! files are made beside the old ones, which are kept; a start finishes a swap that was cut short.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use proto::raft::v1::ProbeResponse;

use crate::error::{OfflineError, StartError};
use crate::log::backend::{Mark, MarkStore, MetaKey};
use crate::log::data_dir::{self, DataDir};
use crate::log::high_water::HighWater;
use crate::log::record::{Ballot, Kind, MembershipRecord, encode_small};
use crate::log::stores::{self, Store};
use crate::member::{ClusterId, Member};
use crate::member_status::MemberStatus;
use crate::membership::bootstrap::Seed;
use crate::offline::{self, Beginning};
use crate::snapshot::past::Replay;
use crate::snapshot::snapshot_store::SnapshotStore;
use crate::succession::fence::{self, Successor};
use crate::succession::lineage::Lineage;
use crate::transport::faults::Faults;
use crate::transport::peers::Peers;
use crate::types::{Membership, StoredMembership};

const ASK_DEADLINE: Duration = Duration::from_secs(2);
/// Has the new files while they are made; it means nothing.
const DRAFT: &str = "recovery.tmp";
/// Once this exists the recovery counts. The old files move into it, the new ones out of `NEW`.
const SWAP: &str = "recovery";
const NEW: &str = "new";
/// What a new group does not go on with, beside the files that it has its own of.
const LEFT_BEHIND: [&str; 7] = [
    "log",
    "verdicts",
    "events",
    data_dir::JOINED,
    data_dir::INCARNATION,
    data_dir::REPLACED,
    fence::FILE,
];

/// The locked directory of a stopped member.
pub struct Survivor {
    /// How far its files can be read.
    pub beginning: Beginning,
    /// The member, as its group knew it.
    pub me: Member,
    /// The other members.
    pub others: Vec<Member>,
    /// Where its old files are, if it was recovered already and has not run since.
    pub recovered: Option<PathBuf>,
    membership: MembershipRecord,
    dir: Arc<DataDir>,
}

impl Survivor {
    /// Reads a directory into a state from `new`, and keeps members from starting on it. `member`
    /// is only needed when the directory no longer says whose it is.
    ///
    /// # Errors
    /// When it is in use, not that of a member of a group, or nothing is left of its history.
    pub fn open<R: Replay>(
        path: &Path,
        member: Option<u64>,
        new: impl Fn() -> R,
    ) -> Result<(Self, R), OfflineError> {
        let refused = |why: &str| OfflineError::Refused(format!("{}: {why}", path.display()));
        check_owner(path)?;
        let lock = data_dir::lock(path).map_err(offline_error)?;
        let log = offline::read_dir(path)?;
        let member = match (log.member, member) {
            (0, Some(member)) => member,
            (0, None) => {
                let detail = "it no longer says whose directory this is: give --member".into();
                return Err(OfflineError::Damaged { file: data_dir::format_file(path), detail });
            }
            (own, Some(named)) if named != own => {
                return Err(refused(&format!("it is of member {own}, not of member {named}")));
            }
            (own, _) => own,
        };
        let (past, beginning) = offline::replay(path, &log, new)?;
        beginning.require_state(path)?;
        let (_, membership) = log.membership.ok_or_else(|| refused("it holds no data"))?;
        let cluster = log.cluster_id.as_deref().and_then(ClusterId::parse);
        let dir = Arc::new(DataDir::assume(path, lock, member, cluster));
        let (mut me, others): (Vec<Member>, _) =
            membership.members().into_iter().partition(|one| one.member == member);
        let me = me.pop().ok_or_else(|| {
            refused("it is not among the members that it knows: use `quorate backup restore`")
        })?;
        let is_new = others.is_empty() && beginning.index == Some(1) && beginning.can_start;
        let recovered = kept_names(path).take_while(|kept| is_new && kept.exists()).last();
        Ok((Self { beginning, me, others, recovered, membership, dir }, past))
    }

    /// Its group, if the directory still says that.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.dir.cluster()
    }

    /// Whether it has learned that its group went on with a newer directory of this member.
    pub fn is_old_volume(&self) -> bool {
        self.dir.is_replaced()
    }

    /// Whether it voted, as far as it knows.
    pub fn is_voter(&self) -> bool {
        let votes = |all: Membership| all.voter_ids().any(|voter| voter == self.me.member);
        self.membership.membership().is_ok_and(votes)
    }

    /// The other members that still run with their data.
    ///
    /// # Errors
    /// When the quorum is not lost, the group has a successor, or another member has more.
    pub async fn compare(
        &self,
        tls: Option<net::tls::Connector>,
    ) -> Result<Vec<u64>, OfflineError> {
        let refused = |why: String| Err(OfflineError::Refused(why));
        // A member that runs on an old volume is no part of any quorum.
        let known = Arc::new(MemberStatus::default());
        known.learn(&StoredMembership::new(None, self.membership.membership().unwrap_or_default()));
        let incarnation = known.incarnation(self.me.member);
        let peers = Peers::new(Arc::clone(&self.dir), Faults::default()).of_member(known);
        let peers =
            peers.secured(tls, |tls, to, _| net::tls::client_channel(to, Some(tls.clone())));
        // A member that refuses us is not lost.
        for other in &self.others {
            if !net::host::is_simulated()
                && net::tls::speaks_tls(&other.peer_address).await
                && peers.probe(other, None, ASK_DEADLINE).await.is_err()
            {
                return refused(format!(
                    "member {} runs with TLS: give this member's files as --ca-file, --cert-file \
                     and --key-file, so that it can be asked",
                    other.member
                ));
            }
        }
        let asked = self.others.iter().map(|other| async {
            Some((other.clone(), peers.probe(other, None, ASK_DEADLINE).await.ok()?))
        });
        let answers: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        let (cluster, lineage) = (self.cluster(), Lineage::of_directory(self.dir.path()));
        if let Some(cluster) = &cluster
            && let Some(successor) = Successor::among(&answers, cluster, lineage.as_ref())
        {
            return refused(format!(
                "group {} at {} has already replaced this one: start this member on an empty \
                 directory, and use `quorate member add`",
                successor.cluster_id,
                successor.addresses()
            ));
        }
        // Without the id of our group, whoever answers there may be of it.
        let ours = answers.into_iter().filter(|(other, told)| {
            told.has_data && (cluster.is_none() || peers.is_ours(other, told))
        });
        let ours = Vec::from_iter(ours.map(|(_, told)| told));
        if let Some(told) = ours.iter().find(|told| told.caller_incarnation > incarnation) {
            return refused(format!(
                "this is an old volume of member {}, which its group has replaced; member {} has \
                 newer data: recover that one",
                self.me.member, told.member
            ));
        }
        self.judge(&ours)
    }

    fn judge(&self, answers: &[ProbeResponse]) -> Result<Vec<u64>, OfflineError> {
        let refused = |why: String| Err(OfflineError::Refused(why));
        let running: Vec<u64> = answers.iter().map(|told| told.member).collect();
        let left = [running.as_slice(), &[self.me.member]].concat();
        if let Some(told) = answers.iter().find(|told| told.leader != 0) {
            return refused(format!(
                "the quorum is not lost, or only just: member {} has lately heard member {} lead. \
                 See `quorate member list`",
                told.member, told.leader
            ));
        }
        if self.membership.is_quorum(&running) && !self.beginning.can_start {
            return refused(format!(
                "the quorum is not lost, members {running:?} have their data: start this one on \
                 an empty directory, and use `quorate member replace`"
            ));
        }
        if self.membership.is_quorum(&left) && self.beginning.can_start {
            return refused(format!(
                "the quorum is not lost, members {left:?} have their data: start this one again, \
                 and use `quorate member replace` for any that has none"
            ));
        }
        let ends = answers
            .iter()
            .filter_map(|told| told.log_end.map(|end| ((end.term, end.index), told.member)));
        let own = (self.beginning.term, self.beginning.index.unwrap_or_default());
        match ends.max() {
            Some((end, member)) if end > own => refused(format!(
                "member {member} has a newer log, up to entry {}: recover that one",
                end.1
            )),
            _ => Ok(running),
        }
    }

    /// Founds the new group. Returns its id, and where the old files are.
    ///
    /// # Errors
    /// When the directory cannot be written; it then holds the old group or the new one.
    pub fn found(self, seed: Seed) -> io::Result<(ClusterId, PathBuf)> {
        let path = self.dir.path();
        let draft = path.join(DRAFT);
        if draft.exists() {
            fs::remove_dir_all(&draft)?;
        }
        let cluster = seed.found_alone(&draft.join(NEW), &self.me);
        let cluster = cluster.inspect_err(|_| _ = fs::remove_dir_all(&draft))?;
        fs::rename(draft, path.join(SWAP))?;
        File::open(path)?.sync_all()?;
        Ok((cluster, swap(path)?))
    }
}

impl Seed {
    /// Makes a new directory that of a new group's only member.
    ///
    /// # Errors
    /// When it cannot be written; what is there then must not be started on.
    pub fn found_alone(self, dir: &Path, me: &Member) -> io::Result<ClusterId> {
        let cluster = ClusterId::random().map_err(io::Error::other)?;
        write(dir, me, &cluster, self).map_err(io::Error::other).map(|()| cluster)
    }
}

/// New files of another user, such as root, would keep the member from starting.
fn check_owner(path: &Path) -> Result<(), OfflineError> {
    let refused = |why: &str| Err(OfflineError::Refused(format!("{}: {why}", path.display())));
    fs::read_dir(path).map_err(|source| OfflineError::Io { file: path.to_owned(), source })?;
    let own = [data_dir::mark_file(path), data_dir::format_file(path), path.join(SWAP)];
    match own.iter().find_map(|file| fs::metadata(file).ok()).map(|file| file.uid()) {
        Some(owner) if owner != rustix::process::geteuid().as_raw() => {
            refused(&format!("run this as the user who owns its files, {owner}"))
        }
        None if !offline::is_data_dir(path) => {
            let source = io::Error::new(io::ErrorKind::NotFound, "not a data directory");
            Err(OfflineError::Io { file: path.to_owned(), source })
        }
        Some(_) | None => Ok(()),
    }
}

fn offline_error(error: StartError) -> OfflineError {
    match error {
        StartError::Locked { dir } => OfflineError::Locked { dir },
        StartError::Damaged { file, detail } => OfflineError::Damaged { file, detail },
        other => OfflineError::Refused(other.to_string()),
    }
}

/// Makes the directory of a group's only member.
fn write(
    path: &Path,
    me: &Member,
    cluster: &ClusterId,
    seed: Seed,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let dir = DataDir::open(path, me.member)?;
    let (position, meta) = (seed.position(), seed.meta(std::slice::from_ref(me)));
    Lineage::write(seed.lineage.as_ref(), path)?;
    let ballot = Ballot { term: seed.term, member: me.member, committed: false };
    SnapshotStore::open(data_dir::snapshot_dir(path))?.write(cluster.as_str(), meta, seed.job)?;
    let mark = Mark { sequence: 1, position: Some(position), ballot: Some(ballot) };
    HighWater::open(&data_dir::mark_file(path))?.write(&mark)?;
    let (log, _) = stores::open(&dir, Store::Journal)?;
    log.save_meta(MetaKey::Vote, &encode_small(Kind::BALLOT, &ballot))?;
    log.save_meta(MetaKey::Purged, &encode_small(Kind::POSITION, &position))?;
    log.sync()?;
    log.renew()?;
    // The lock of the real directory has to stay the one that is held.
    fs::remove_file(path.join("LOCK"))?;
    Ok(dir.found(cluster, None)?)
}

/// Whether files of the old group and of the new one may be mixed here.
pub(crate) fn is_cut_short(dir: &Path) -> bool {
    dir.join(SWAP).exists()
}

/// Finishes a recovery that was cut short, if there is one.
pub(crate) fn finish(dir: &Path) -> io::Result<()> {
    if is_cut_short(dir) { swap(dir).map(drop) } else { Ok(()) }
}

fn kept_names(dir: &Path) -> impl Iterator<Item = PathBuf> {
    (1..u32::MAX).map(|number| dir.join(format!("before-recovery-{number}")))
}

/// Every step may be repeated.
fn swap(dir: &Path) -> io::Result<PathBuf> {
    let (old, new) = (dir.join(SWAP), dir.join(SWAP).join(NEW));
    let shift = |name: &Path, from: &Path, to: &Path| {
        if from.join(name).exists() {
            fs::rename(from.join(name), to.join(name))?;
            File::open(to)?.sync_all()?;
            File::open(from)?.sync_all()?;
        }
        io::Result::Ok(())
    };
    if new.exists() {
        for name in LEFT_BEHIND {
            shift(Path::new(name), dir, &old)?;
        }
        for entry in fs::read_dir(&new)?.collect::<io::Result<Vec<_>>>()? {
            let name = PathBuf::from(entry.file_name());
            shift(&name, dir, &old)?;
            shift(&name, &new, dir)?;
        }
        fs::remove_dir(new)?;
    }
    let kept = kept_names(dir).find(|name| !name.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(old, &kept)?;
    File::open(dir)?.sync_all()?;
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_swap_that_is_cut_short_after_any_step_is_finished() {
        let steps = [
            ("events", "", SWAP),
            ("FORMAT", "", SWAP),
            ("FORMAT", "recovery/new", ""),
            ("journal", "", SWAP),
            ("journal", "recovery/new", ""),
        ];
        for done in 0..=steps.len() {
            let folder = tempfile::tempdir().unwrap();
            let at = |place: &str, name: &str| folder.path().join(place).join(name);
            fs::create_dir_all(at(SWAP, NEW)).unwrap();
            for (name, from, _) in steps {
                fs::write(at(from, name), if from.is_empty() { "old" } else { "new" }).unwrap();
            }
            for (name, from, to) in &steps[..done] {
                fs::rename(at(from, name), at(to, name)).unwrap();
            }
            finish(folder.path()).unwrap();
            let read = |place| {
                ["events", "FORMAT", "journal"]
                    .map(|name| fs::read_to_string(at(place, name)).unwrap_or_default())
            };
            assert_eq!(read(""), ["", "new", "new"], "after {done} steps");
            assert_eq!(read("before-recovery-1"), ["old"; 3], "after {done} steps");
        }
    }
}
