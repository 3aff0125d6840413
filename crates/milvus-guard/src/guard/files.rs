//! Milvus' files as evidence of old disks. The leader compares the keys of each Milvus with them
//! once, and every member remembers that: the disks of a running member do not become older.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::Core;
use coordinator::verdict::findings::Verdict;
use parking_lot::Mutex;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use remedy::{command, remedy};
use state::State;
use state::keys::milvus::root_path;
use tokio::time::sleep;
use tracing::{info, warn};

use super::{Guard, ask, fit_reserve, write};
use crate::folders::Folders;
use crate::missed::{self, Ahead};
use crate::reasons::Reason;
use crate::words::shown;
use crate::{ROOTS_MAX, advice, reserve, standstill, woodpecker};

const EVERY: Duration = Duration::from_millis(250);
/// It doubles, since a listing may be billed.
const AFTER_FAILURE: Duration = Duration::from_secs(1);
const AFTER_FAILURE_MAX: Duration = Duration::from_secs(600);

/// Whether the keys are older than the files, which is all that the start of a Milvus depends on.
#[derive(Debug, PartialEq, Eq)]
pub enum Look {
    Agrees,
    /// They were, when their clock showed this time.
    Older {
        clock_ms: u64,
        evidence: String,
    },
    /// The storage is not that of this Milvus, or is not mounted.
    Elsewhere(String),
    Unreadable(String),
}

/// `milvus.storage`.
#[tonic::async_trait]
pub trait Storage: Debug + Send + Sync {
    /// As a command takes it, in any directory.
    fn location(&self) -> String;

    /// Only files that were stored by `until_ms` count. `is_alone`: there is no other Milvus.
    async fn look(&self, core: &Core, root: &[u8], until_ms: u64, is_alone: bool) -> Look;

    /// How many files of a Milvus it has that belong to no Milvus of this group.
    async fn files_without_keys(&self, core: &Core) -> Result<u64, String>;

    /// The error says why none was found.
    async fn log_folders(&self) -> Result<Folders, String>;
}

#[derive(Debug)]
pub(super) struct Files {
    pub(super) storage: Arc<dyn Storage>,
    /// Meta roots. What was found about them is in the keys.
    compared: Mutex<BTreeSet<Vec<u8>>>,
    /// The meta root whose last comparison here has failed, and why.
    trouble: Mutex<Option<(Vec<u8>, String)>>,
}

impl Files {
    pub(super) fn new(storage: Arc<dyn Storage>) -> Self {
        Self { storage, compared: Mutex::default(), trouble: Mutex::default() }
    }
}

impl Guard {
    /// Whether the keys record all that the files show about this Milvus, as far as this member
    /// knows.
    pub(super) fn has_compared_files(&self, state: &State, root: &[u8]) -> bool {
        let Some(files) = &self.files else {
            return true;
        };
        let mut compared = files.compared.lock();
        if compared.len() < ROOTS_MAX && state.keys().is_milvus(root) && is_new(state, root) {
            compared.insert(root.into());
        }
        compared.contains(root) || compared.len() >= ROOTS_MAX
    }

    /// The same, or else as far as the leader knows.
    pub(super) async fn ask_about_files(&self, core: &Core, root: &[u8]) -> bool {
        if self.has_compared_files(&core.views.now().state, root) {
            return true;
        }
        let answer = ask(core, Call::FilesCompared(Bytes::copy_from_slice(root))).await;
        let is_compared = answer.is_ok_and(|it| it == Answer::FilesCompared(true));
        if let Some(files) = self.files.as_ref().filter(|_| is_compared) {
            files.compared.lock().insert(root.into());
        }
        is_compared
    }

    /// Returns only if there is no storage.
    pub(super) async fn compare_files(&self, core: &Core) {
        let Some(files) = &self.files else { return };
        let mut pause = AFTER_FAILURE;
        loop {
            sleep(EVERY).await;
            let Some(root) = self.next_to_compare(&core.views.now().state) else {
                *files.trouble.lock() = None;
                continue;
            };
            if core.leading().is_none() {
                *files.trouble.lock() = None;
                self.ask_about_files(core, &root).await;
            } else if let Err(why) = compare(files, core, &root).await {
                warn!(root = shown(&root), why, "cannot compare Milvus' keys with its files");
                *files.trouble.lock() = Some((root, why));
                sleep(pause).await;
                pause = pause.saturating_mul(2).min(AFTER_FAILURE_MAX);
            } else {
                files.compared.lock().insert(root);
                pause = AFTER_FAILURE;
            }
        }
    }

    pub(super) fn judge_storage(&self, state: &State, verdict: &mut Verdict) {
        let Some(files) = &self.files else { return };
        let Some((root, why)) = files.trouble.lock().clone() else { return };
        verdict.add(Reason::StorageUnseen, || {
            let text = format!(
                "the keys of Milvus {} could not be compared with its files, so it starts with \
                 garbage collection off: {why}",
                shown(&root)
            );
            let remedy = remedy!(
                "make the storage answer, or correct `milvus.storage` and restart the members; \
                 {verify} tries it at once",
                verify = command!(
                    "quorate milvus verify {} {}",
                    files.storage.location(),
                    [advice::root_flag(state.keys(), &root)]
                )
            );
            (text, remedy)
        });
    }

    fn next_to_compare(&self, state: &State) -> Option<Vec<u8>> {
        let mut roots = state.keys().milvus_roots().take(ROOTS_MAX);
        let is_open = !state.keys().is_importing();
        roots.find(|root| is_open && !self.has_compared_files(state, root)).map(Vec::from)
    }
}

/// It has never run, and no import is about to bring its clock.
fn is_new(state: &State, root: &[u8]) -> bool {
    !state.keys().is_importing() && missed::clock(state.keys(), root).is_none()
}

/// The operator has chosen these keys, by a restore or a consent, and Milvus has not run on them.
/// They may well be older than the files, which the pause of garbage collection keeps.
fn is_chosen(state: &State, root: &[u8]) -> bool {
    let clock_ms = missed::clock(state.keys(), root).and_then(|it| standstill::clock_ms(&it.value));
    state.keys().cleanup_paused_at(root_path(root)).is_some()
        && standstill::of(state, root).iter().all(|it| Some(it.clock_ms) == clock_ms)
}

/// Only for a Milvus that is alone: the logs of two can have the same ids.
async fn fit(files: &Files, core: &Core, root: &[u8]) -> Result<(), String> {
    let (state, of) = (core.views.now().state, root.to_vec());
    let is_open = move || reserve::is_alone(state.keys()) && reserve::is_open(state.keys(), &of);
    if !net::host::spawn_blocking(is_open).await.unwrap_or(false) {
        return Ok(());
    }
    let folders = files.storage.log_folders().await?;
    let done = fit_reserve(core, core.views.now().state, Some(root.into()), folders).await;
    let done = done.map_err(|error| error.message().to_owned())?;
    info!(root = shown(root), ?done, "fitted Woodpecker's reserve to its files");
    woodpecker::unseen(&done.unseen).map_or(Ok(()), Err)
}

async fn compare(files: &Files, core: &Core, root: &[u8]) -> Result<(), String> {
    fit(files, core, root).await?;
    let (until_ms, is_alone) = {
        let view = core.views.now();
        if is_chosen(&view.state, root) {
            return Ok(());
        }
        let awaited = standstill::of(&view.state, root).into_iter().filter(|it| it.is_awaited);
        let until_ms =
            awaited.map(|it| it.until_ms).min().unwrap_or(view.state.time_of_day(core.time(&view)));
        (until_ms, view.state.keys().milvus_roots().nth(1).is_none())
    };
    let (clock_ms, evidence) = match files.storage.look(core, root, until_ms, is_alone).await {
        Look::Agrees => return Ok(()),
        Look::Elsewhere(_) if !is_alone => return Ok(()),
        Look::Elsewhere(why) | Look::Unreadable(why) => return Err(why),
        Look::Older { clock_ms, evidence } => (clock_ms, evidence),
    };
    info!(root = shown(root), evidence, "the keys of Milvus are older than its files");
    let ahead = Ahead::of_files(clock_ms);
    // A write does nothing if another has come between.
    while let Some(request) = {
        let state = core.views.now().state;
        let is_recorded = missed::is_recorded(&state, &ahead, root);
        missed::record(&state, std::slice::from_ref(&ahead), root).filter(|_| !is_recorded)
    } {
        write(core, request).await.map_err(|error| error.message().to_owned())?;
    }
    Ok(())
}
