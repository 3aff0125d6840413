//! What Milvus' files, or else a later state, add to the plan of a restore: which files the keys
//! lack or do not know, and which segments Woodpecker needs reserved.

use backup::Location;
use coordinator::clock::wall_ms;
use milvus_files::{Report, Verdict};
use milvus_guard::reserve::{self, Change, Later, Moment};
use milvus_guard::woodpecker;
use state::State;
use state::keys::milvus::woodpecker::Known;

use crate::Backup;

/// Each is compared with a listing of its own.
const ROOTS_MAX: usize = 8;

/// See the head of the file.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) files: Vec<Report>,
    pub(crate) warnings: Vec<String>,
    /// Why the storage may be an old copy.
    pub(crate) objection: Option<String>,
    /// To be made just before the new generation begins.
    pub(crate) changes: Vec<Change>,
}

impl Evidence {
    /// `later`: the newest state that has really followed.
    pub(crate) async fn gather(
        backup: &Backup,
        later: Option<&Backup>,
        storage: Option<&Location>,
        generation: u16,
    ) -> Self {
        let (mut evidence, state) = (Self::default(), backup.state());
        let logs = later.map(Backup::logs).unwrap_or_default();
        if let Some(storage) = storage {
            let owner = evidence.compare(state, storage).await;
            evidence.fit(state, owner, storage, &logs, generation).await;
        }
        if let Some(later) = later {
            let known = Known::Until {
                generation: later.state().revision().generation(),
                at_ms: later.written_ms(),
            };
            let taught = logs.teach(evidence.apply(state.clone()).keys(), known, generation);
            evidence.changes.extend(taught);
        }
        let advice = woodpecker::advice(&evidence.apply(state.clone()), generation, wall_ms());
        evidence.warnings.extend(advice);
        evidence
    }

    pub(crate) fn apply(&self, state: State) -> State {
        state.with_rewritten_keys(self.changes.iter().map(|it| (&*it.key, it.to.as_deref())))
    }

    /// Returns the meta root of the Milvus whose files these are.
    async fn compare<'a>(&mut self, state: &'a State, storage: &Location) -> Option<&'a [u8]> {
        let (keys, mut owner) = (state.keys(), None);
        for root in keys.milvus_roots().take(ROOTS_MAX) {
            let Ok(report) = milvus_files::verify(keys, root, storage, wall_ms, &drop).await;
            owner = owner.or((report.present.files > 0).then_some(root));
            self.files.push(report);
        }
        if owner.is_some() {
            self.files.retain(|it| it.present.files > 0);
        }
        for it in &self.files {
            let effect = match it.verdict {
                Verdict::Sound | Verdict::Garbage => continue,
                Verdict::KeysOlder => ", but not before `quorate milvus allow-cleanup`",
                Verdict::FilesMissing => ". A newer backup may name other files in their place",
                Verdict::WrongPlace | Verdict::NotChecked => "",
            };
            self.warnings.push(format!("Milvus {}: {}{effect}", it.root, it.summary()));
        }
        owner
    }

    async fn fit(
        &mut self,
        state: &State,
        owner: Option<&[u8]>,
        storage: &Location,
        later: &Later,
        generation: u16,
    ) {
        let keys = state.keys();
        if keys.woodpecker_folders().next().is_none() {
            return;
        }
        let folders = match milvus_files::log_folders(storage).await {
            Ok(_) if owner.is_none() && !reserve::is_alone(keys) => {
                Err(format!("no file in {storage} says which Milvus it belongs to"))
            }
            listed => listed,
        };
        match folders {
            Ok(folders) => {
                let fit = reserve::fit(keys, owner, &folders, Moment::Restore(generation));
                self.warnings
                    .extend(woodpecker::unseen(&fit.unseen).or(woodpecker::newest(&folders)));
                self.objection = (fit.logs > 0 && later.is_beyond(&folders)).then(|| {
                    format!(
                        "{storage} lacks segments of Woodpecker that a later state of this group \
                         knows, so it is an old copy: give the storage that Milvus will use"
                    )
                });
                self.changes = fit.changes;
            }
            Err(why) => self.warnings.push(format!("Woodpecker's files were not seen: {why}")),
        }
    }
}

impl Backup {
    fn logs(&self) -> Later {
        self.kept_logs.clone().unwrap_or_else(|| Later::of(self.state().keys()))
    }
}
