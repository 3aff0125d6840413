//! The file that marks a directory as that of a group, and lists what the group has written there.
//! Whoever uses the directory holds a lock on it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;

use serde::{Deserialize, Serialize};

pub(super) const NAME: &str = "quorate-group.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Marker {
    pub(super) ports: Vec<u16>,
    /// The user has asked for `--keep`.
    #[serde(default)]
    pub(super) keep: bool,
    /// Files and directories that groups have created. None: an older version wrote the marker.
    pub(super) written: Option<BTreeSet<String>>,
}

impl Marker {
    /// None: the file is empty or damaged.
    pub(super) fn read(mut file: &File) -> std::io::Result<Option<Self>> {
        let mut text = Vec::new();
        file.read_to_end(&mut text)?;
        Ok(serde_json::from_slice(&text).ok())
    }

    /// In place, since the lock is on this file.
    pub(super) fn write(&self, file: &File) -> std::io::Result<()> {
        let text = serde_json::to_vec(self)?;
        file.write_all_at(&text, 0)?;
        file.set_len(u64::try_from(text.len()).unwrap_or(u64::MAX))
    }

    /// Without a list, that is whatever has a name that groups use.
    pub(super) fn owns(&self, name: &str) -> bool {
        self.written.as_ref().map_or_else(|| is_usual(name), |written| written.contains(name))
    }
}

fn is_usual(name: &str) -> bool {
    let process = name.strip_suffix(".log").unwrap_or(name).split_once('-');
    let is_process = process.is_some_and(|(kind, number)| {
        ["member", "worker", "query", "etcd"].contains(&kind) && number.parse::<u32>().is_ok()
    });
    is_process || ["milvus.yaml", "tls"].contains(&name)
}
