//! A backup that is to be read: a file, a directory, standard input or a pipe.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use console::Failure;

use crate::offline::refused;

/// How compressed files begin, and what unpacks them to standard output.
const COMPRESSED: [(&[u8], &str); 5] = [
    (b"\x1f\x8b", "gzip -dc"),
    (b"\x28\xb5\x2f\xfd", "zstd -dc"),
    (b"\xfd7zXZ", "xz -dc"),
    (b"BZh", "bzip2 -dc"),
    (b"PK\x03\x04", "unzip -p"),
];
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

fn unpacker(path: &Path) -> Option<&'static str> {
    let mut head = [0; 8];
    path.is_file().then(|| File::open(path))?.ok()?.read_exact(&mut head).ok()?;
    COMPRESSED.iter().find(|(magic, _)| head.starts_with(magic)).map(|(_, unpack)| *unpack)
}
