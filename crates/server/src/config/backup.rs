//! The keys that name a directory or a bucket: where the continuous backup goes and how much of it
//! is kept, and where Milvus has its files.

use std::path::{Path, absolute};
use std::time::Duration;

use backup::{Location, Policy};

use super::{ConfigError, Layers};

pub(super) const TO: &str = "backup.to";
pub(super) const STORAGE: &str = "milvus.storage";

/// The continuous backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupConfig {
    /// None: this member makes none.
    pub to: Option<Location>,
    /// Whether that was asked for, so that `standalone` does not use its directory of backups.
    pub is_off: bool,
    pub policy: Policy,
}

impl Layers {
    /// # Errors
    /// When the backup would lie inside the data directory.
    pub fn backup(&self) -> Result<BackupConfig, ConfigError> {
        let given = self.optional(TO)?;
        let is_off = given.as_ref().is_some_and(|text| {
            ["off", "false", "none"].iter().any(|word| text.eq_ignore_ascii_case(word))
        });
        let to = given.filter(|_| !is_off).map(|text| text.parse::<Location>()).transpose();
        let to = to.map_err(|allowed| self.bad(TO, allowed.to_owned()))?;
        if let (Some(Location::Directory(dir)), Some(data)) = (&to, self.optional("data_dir")?)
            && is_inside(dir, Path::new(&data))
        {
            return Err(self.bad(TO, "outside the data directory, or it is lost with it".into()));
        }
        if matches!(&to, Some(Location::Directory(dir)) if is_switch(dir)) {
            let allowed =
                "a directory, a bucket, or `off`; a directory of this name needs ./ in front";
            return Err(self.bad(TO, allowed.into()));
        }
        let policy = Policy {
            interval: Duration::from_millis(self.number("backup.interval_ms")?),
            keep_ms: self.number("backup.keep_hours")?.saturating_mul(3_600_000),
            keep_bytes: self.number("backup.keep_bytes")?,
        };
        Ok(BackupConfig { to, is_off, policy })
    }

    /// # Errors
    /// When it is neither a directory nor a bucket.
    pub fn milvus_storage(&self) -> Result<Option<Location>, ConfigError> {
        let storage = self.optional(STORAGE)?.map(|text| text.parse::<Location>()).transpose();
        storage.map_err(|allowed| self.bad(STORAGE, allowed.to_owned()))
    }
}

/// Whether it is meant to turn the backup on or off. A folder that exists may hold a backup.
fn is_switch(dir: &Path) -> bool {
    let words = "no n 0 disable disabled never null nil yes y 1 on true enable enabled";
    words.split(' ').any(|word| dir.as_os_str().eq_ignore_ascii_case(word)) && !dir.exists()
}

/// By the names alone: a mount that hangs must not keep a member from starting.
fn is_inside(dir: &Path, outer: &Path) -> bool {
    let (Ok(dir), Ok(outer)) = (absolute(dir), absolute(outer)) else { return false };
    dir.strip_prefix(outer).is_ok_and(|rest| !rest.starts_with(".."))
}
