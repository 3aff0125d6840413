//! The keys under `backup`: where the continuous backup goes, and how much of it is kept.

use std::path::{Path, absolute};
use std::time::Duration;

use backup::{Location, Policy};

use super::{ConfigError, Layers};

pub(super) const TO: &str = "backup.to";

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
        let policy = Policy {
            interval: Duration::from_millis(self.number("backup.interval_ms")?),
            keep_ms: self.number("backup.keep_hours")?.saturating_mul(3_600_000),
            keep_bytes: self.number("backup.keep_bytes")?,
        };
        Ok(BackupConfig { to, is_off, policy })
    }
}

/// By the names alone: a mount that hangs must not keep a member from starting.
fn is_inside(dir: &Path, outer: &Path) -> bool {
    let (Ok(dir), Ok(outer)) = (absolute(dir), absolute(outer)) else { return false };
    dir.strip_prefix(outer).is_ok_and(|rest| !rest.starts_with(".."))
}
