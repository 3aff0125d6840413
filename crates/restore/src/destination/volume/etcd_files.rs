//! etcd's files on the volume, which are stale once Quorate has its own: keeps etcd from starting
//! on them, and notices if it has written all the same. Their folder is renamed, and nothing
//! within it is ever changed.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use etcd_file::{Directory, Lock, Witness};
use tracing::warn;

use super::{nearby, write};
use crate::Refusal;

pub(super) const MEMBER: &str = "member";
/// The folder `member` after a take-over. A plain file has its name then, at which every etcd
/// exits. Without one, an embedded etcd would begin empty, and Milvus would delete all its files.
const STALE_MEMBER: &str = "member.stale";
const DRAFT: &str = "member.unfinished";
/// In our own directory: how far etcd's files had come when that was made.
const WITNESS: &str = "etcd-witness";
/// What version 0.1.2 noted instead.
const LAST_INDEX: &str = "etcd-index";
/// There too, if etcd's log was elsewhere: the flag may be gone at the next start.
const WAL_DIR: &str = "etcd-wal-dir";
const NOTE: &str = "ETCD-FILES-ARE-STALE.txt";
/// For a `member` that cannot be renamed, such as a mount: an etcd that is not embedded exits if
/// this name is beside it. As a folder it would be dropped by some copies, and without `member`
/// would make etcd 3.4 and 3.5 run as a proxy.
const MARKER: &str = "proxy";
const TEXT: &str = "\
Quorate has taken the place of this etcd. Its data is in `quorate`. etcd's files are in
`member.stale`, and are no longer updated. You can delete that folder once Milvus has all its data.

Keep the file `member`: it makes etcd exit, also the one embedded in Milvus. On stale files or on
none, Milvus would delete the files that it has written since.

To go back to etcd, run `etcdctl snapshot save` against Quorate, and restore that snapshot into a
new directory. See \"Going back\" in docs/standalone.md.
";

/// The folder with etcd's files in its data directory, before or after a take-over.
pub(crate) fn member_in(data_dir: &Path) -> PathBuf {
    let member = data_dir.join(MEMBER);
    let stale = data_dir.join(STALE_MEMBER);
    let is_absent = member.symlink_metadata().is_err_and(|it| it.kind() == ErrorKind::NotFound);
    if member.is_file() || (is_absent && stale.is_dir()) { stale } else { member }
}

pub(super) struct EtcdFiles {
    pub(super) member: PathBuf,
    /// Its presence forbids another take-over.
    pub(super) note: PathBuf,
    root: PathBuf,
    wal: Option<PathBuf>,
    /// Until the files are marked as stale, an etcd waits for this.
    _lock: Lock,
}

impl EtcdFiles {
    /// Of the volume `root`, on which `own` is our directory. Neither they nor it need exist.
    pub(super) fn lock(root: &Path, own: &Path, wal: Option<&Path>) -> Result<Self, Refusal> {
        Self::lock_member(root, member_in(root), own, wal)
    }

    /// For a folder `member` under any name.
    pub(super) fn lock_member(
        root: &Path,
        member: PathBuf,
        own: &Path,
        wal: Option<&Path>,
    ) -> Result<Self, Refusal> {
        let noted = || fs::read_to_string(own.join(WAL_DIR)).ok().map(PathBuf::from);
        let wal = wal.map(Path::to_owned).or_else(noted);
        let _lock = Lock::take(&member, wal.as_deref()).map_err(Refusal::of_etcd)?;
        Ok(Self { member, note: root.join(NOTE), root: root.to_owned(), wal, _lock })
    }

    /// Reading the log has ended the lock on it, which is the only one if the database is gone.
    pub(super) fn lock_again(&self) -> Result<Lock, Refusal> {
        Lock::take(&member_in(&self.root), self.wal.as_deref()).map_err(Refusal::of_etcd)
    }

    /// Also if they cannot be read, or a separate log is all that is left.
    pub(super) fn exist(&self) -> bool {
        self.has_member() || self.wal.as_deref().is_some_and(nearby::has_log)
    }

    pub(super) fn has_member(&self) -> bool {
        self.member.symlink_metadata().is_ok()
    }

    pub(super) fn open(&self) -> Result<Directory, Refusal> {
        Directory::open(&self.member, self.wal.as_deref()).map_err(Refusal::of_etcd)
    }

    pub(super) fn witness(&self) -> Witness {
        Witness::read(&self.member, self.wal.as_deref())
    }

    /// Notes in our directory how far they have come.
    pub(super) fn remember(&self, own: &Path, witness: &Witness) -> io::Result<()> {
        if let Some(wal) = self.wal.as_ref().and_then(|it| it.canonicalize().ok()) {
            write(own, WAL_DIR, &wal.to_string_lossy())?;
        }
        write(own, WITNESS, &format!("{witness}\n"))
    }

    pub(super) fn check_unchanged(&self, own: &Path) -> Result<(), Refusal> {
        if !self.has_member() {
            return Ok(());
        }
        if fs::read_dir(&self.member).is_err_and(|it| it.kind() == ErrorKind::PermissionDenied) {
            let folder = self.member.display();
            warn!(%folder, "cannot read etcd's files: they are neither locked nor checked");
        }
        let read = |name| fs::read_to_string(own.join(name)).ok()?.trim().parse::<Witness>().ok();
        let then = read(WITNESS).or_else(|| read(LAST_INDEX)).unwrap_or_default();
        let (own, etcd) = (own.to_owned(), self.member.clone());
        let sign = self.witness().written_since(&then);
        sign.map_or(Ok(()), |sign| Err(Refusal::Diverged { own, etcd, sign }))
    }

    /// After our data is durable and before its first write, and again at every start. Earlier, a
    /// crash would leave a volume on which neither program runs.
    pub(super) fn mark_stale(&self) -> Result<(), Refusal> {
        let lacks = |name| !self.root.join(name).metadata().is_ok_and(|it| it.len() > 0);
        if self.exist() && lacks(NOTE) {
            write(&self.root, NOTE, TEXT).map_err(Refusal::io(&self.root))?;
        }
        if !self.note.exists() {
            return Ok(());
        }
        // A volume that is full must still be served.
        if let Err(error) = self.replace_member() {
            warn!(
                %error,
                "cannot put a file in place of the folder `{MEMBER}`: while Quorate is stopped, \
                 nothing keeps an embedded etcd off its stale files"
            );
            if lacks(MARKER)
                && let Err(error) = write(&self.root, MARKER, TEXT)
            {
                warn!(%error, "cannot write the file `{MARKER}`, which keeps any other etcd off");
            }
        }
        Ok(())
    }

    fn replace_member(&self) -> io::Result<()> {
        let member = self.root.join(MEMBER);
        if !member.is_file() {
            // It is written first, so that a full disk cannot leave the name free.
            write(&self.root, DRAFT, TEXT)?;
            let renamed = match member.symlink_metadata() {
                Ok(_) => fs::rename(&member, self.root.join(STALE_MEMBER)),
                Err(_) => Ok(()),
            };
            let draft = self.root.join(DRAFT);
            renamed.inspect_err(|_| _ = fs::remove_file(&draft))?;
            fs::rename(draft, member)?;
            fs::File::open(&self.root)?.sync_all()?;
        }
        // It would stand in the way back.
        let marker = self.root.join(MARKER);
        if marker.is_file() { fs::remove_file(marker) } else { Ok(()) }
    }
}
