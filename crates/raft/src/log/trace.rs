//! A file that is overwritten in place, as by `cp`, keeps its identity, and takes further writes.
//! Only its bytes show that earlier ones are gone, so the log's thread reads a few of them back.

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::log::backend::LogError;

/// Enough for all of a small write, with its checksum.
const BYTES_MAX: usize = 1024;

/// The end of a write, which its file must still have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Trace {
    at: u64,
    bytes: Vec<u8>,
}

impl Trace {
    /// Zeros at the end prove nothing: a file that was cut short and has grown again has them too.
    pub(crate) fn of(at: u64, written: &[u8]) -> Self {
        let end = written.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let from = end.saturating_sub(BYTES_MAX);
        let at = at.saturating_add(u64::try_from(from).unwrap_or(u64::MAX));
        Self { at, bytes: written.get(from..end).unwrap_or_default().to_vec() }
    }

    /// Fails only on a definite answer. A slow read is waited for, and any other error is left to
    /// the writes.
    pub(crate) fn check(&self, file: &File, path: &Path) -> Result<(), LogError> {
        let mut found = vec![0; self.bytes.len()];
        let is_gone = match file.read_exact_at(&mut found, self.at) {
            Ok(()) => found != self.bytes,
            Err(error) => error.kind() == ErrorKind::UnexpectedEof,
        };
        if is_gone { Err(LogError::Overwritten(path.to_owned())) } else { Ok(()) }
    }
}

/// For a file that is read back: the first read after each write would change its inode, even under
/// `relatime`. Only the file's owner may turn that off, and for others it stays on.
pub(crate) fn keep_access_time(file: &File) {
    #[cfg(target_os = "linux")]
    let _only_faster = rustix::fs::fcntl_setfl(file, rustix::fs::OFlags::NOATIME);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_is_noticed_whatever_follows_and_an_error_is_no_cut() {
        let named = tempfile::NamedTempFile::new().unwrap();
        let (file, path) = (named.as_file(), named.path());
        let written = [[7; 2 * BYTES_MAX], [0; 2 * BYTES_MAX]].concat();
        let trace = Trace::of(8, &written);
        file.write_all_at(&written, 8).unwrap();
        trace.check(file, path).unwrap();
        for length in [2_000, 9_000] {
            file.set_len(length).unwrap();
            trace.check(file, path).unwrap_err();
        }
        let unreadable = File::options().write(true).open(path).unwrap();
        trace.check(&unreadable, path).unwrap();
    }
}
