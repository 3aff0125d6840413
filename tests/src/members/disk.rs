//! A small file system that can be filled to its last block. Needs root.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::system;

const BALLAST: &str = "ballast";

/// Mounted for as long as this lives.
pub struct Disk {
    folder: tempfile::TempDir,
}

impl Disk {
    /// Large enough for a member not to call it nearly full.
    pub fn mount() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let options = ["-t", "tmpfs", "-o", "size=600m", "tmpfs"];
        system(Command::new("mount").args(options).arg(folder.path()));
        Self { folder }
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    pub fn free_bytes(&self) -> u64 {
        statvfs(self.path()).map(|disk| disk.f_bavail * disk.f_frsize).unwrap()
    }

    /// Takes all the room that there is now, but for so many bytes.
    pub fn fill(&self, but_bytes: u64) {
        let ballast = File::options().create(true).append(true).open(self.path().join(BALLAST));
        let mut ballast = ballast.unwrap();
        let length = |file: &File| file.metadata().unwrap().len();
        // Most of it in one step, which fails if the member was quicker. The rest block by block.
        let most = self.free_bytes().saturating_sub(8 << 20);
        let _taken = fallocate(&ballast, FallocateFlags::empty(), length(&ballast), most);
        while ballast.write_all(&[0; 4_096]).is_ok() {}
        ballast.set_len(length(&ballast).saturating_sub(but_bytes)).unwrap();
    }

    /// Gives that room back.
    pub fn free(&self) {
        fs::remove_file(self.path().join(BALLAST)).unwrap();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        system(Command::new("umount").arg(self.path()));
    }
}
