//! A backup that is to be read: a file, a directory, standard input or a pipe.

use std::fs::File;
use std::io::{self, IsTerminal, Seek};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use console::Failure;
use etcd_file::{is_database, unpacker};

use crate::offline::refused;

const DESCRIPTORS: &str = if cfg!(target_os = "linux") { "/proc/self/fd" } else { "/dev/fd" };

/// Whether it is `-` or a pipe.
pub(crate) fn is_stream(path: &Path) -> bool {
    input::file::is_stdin(path) || path.metadata().is_ok_and(|found| found.file_type().is_fifo())
}

/// Gives `reader` a path in which it can seek.
pub(crate) fn read<T>(
    given: &Path,
    reader: impl FnOnce(&Path) -> Result<T, server::offline::Error>,
) -> Result<T, Failure> {
    let name = given.display().to_string();
    if input::file::is_stdin(given) && io::stdin().is_terminal() {
        return Err(Failure::usage("`-` reads a backup from standard input, which is a terminal"));
    }
    let copy = is_stream(given).then(|| spool(given)).transpose();
    let copy =
        copy.map_err(|error| Failure::failed(format!("{name}: cannot be copied: {error}")))?;
    let copied = copy.as_ref().map(|copy| format!("{DESCRIPTORS}/{}", copy.as_raw_fd()));
    let path = copied.as_ref().map_or_else(|| given.to_owned(), PathBuf::from);
    reader(&path).map_err(|error| match (unpacker(&path), refused(error), copied) {
        (Some(unpack), ..) => Failure::usage(format!(
            "{name} is compressed: pipe it through `{unpack}`, and give `-` as the file"
        )),
        _ if is_database(&path) => Failure::usage(format!(
            "{name} is a snapshot of etcd: start an empty group, and run `quorate etcd import \
             --file`"
        )),
        (None, Failure::Because(code, why), Some(copied)) => {
            Failure::Because(code, why.replace(&copied, &name))
        }
        (None, failure, _) => failure,
    })
}

/// The copy has no name, so nothing is left behind however the command exits.
fn spool(stream: &Path) -> io::Result<File> {
    let copy = tempfile::tempfile();
    // A container with a read-only root has no directory for it.
    #[cfg(target_os = "linux")]
    let copy = copy.or_else(|_| {
        rustix::fs::memfd_create("backup", rustix::fs::MemfdFlags::CLOEXEC).map(File::from)
    });
    let mut copy = copy?;
    if input::file::is_stdin(stream) {
        io::copy(&mut io::stdin(), &mut copy)?;
    } else {
        io::copy(&mut File::open(stream)?, &mut copy)?;
    }
    copy.rewind().map(|()| copy)
}
