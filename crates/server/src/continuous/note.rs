//! A member's note that its group has a backup at `backup.to`. Without it, a share that is not
//! mounted would look like the place of a group that has just turned its backup on.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use backup::Location;
use restore::listing::LOCATION_NOTE;
use tokio::sync::watch;
use tracing::{debug, warn};

pub(super) struct Note {
    data_dir: PathBuf,
    location: Location,
    /// Empty: there is no note for this location.
    timeline: watch::Sender<String>,
}

impl Note {
    pub(super) fn read(data_dir: &Path, location: &Location) -> Self {
        let text = fs::read_to_string(data_dir.join(LOCATION_NOTE)).unwrap_or_default();
        let timeline = text.strip_suffix(&format!("\n{location}\n")).unwrap_or_default();
        let timeline = watch::Sender::new(timeline.to_owned());
        Self { data_dir: data_dir.to_owned(), location: location.clone(), timeline }
    }

    pub(super) fn names(&self, cluster_id: &str) -> bool {
        self.timeline.borrow().split('-').nth(1) == Some(cluster_id)
    }

    /// A full disk only costs the warning.
    pub(super) async fn write(&self, timeline: &str) {
        if self.timeline.send_replace(timeline.to_owned()) == timeline {
            return;
        }
        let (file, text) =
            (self.data_dir.join(LOCATION_NOTE), format!("{timeline}\n{}\n", self.location));
        let written = net::host::spawn_blocking(move || fs::write(file, text)).await;
        if let Err(error) = written.map_err(io::Error::other).and_then(|written| written) {
            debug!(%error, "cannot note the continuous backup in the data directory");
        }
    }

    /// Only in the log: on a machine for trials, that is as intended.
    pub(super) fn warn_of_same_disk(&self) {
        let Location::Directory(directory) = self.location.clone() else { return };
        let data_dir = self.data_dir.clone();
        let compare = move || {
            let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
            if device(&directory).is_some_and(|it| Some(it) == device(&data_dir)) {
                warn!(
                    directory = %directory.display(),
                    "the continuous backup is on the same file system as the data, and would be \
                     lost with it"
                );
            }
        };
        // On a thread of its own: the runtime would wait for a mount that hangs before it ends.
        drop(std::thread::Builder::new().name("backup-file".into()).spawn(compare));
    }
}
