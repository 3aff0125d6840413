//! A running member as the source of the continuous backup.

use std::sync::Arc;

use backup::{Frozen, Group, Source};
use coordinator::access::refusal::Refusal;
use coordinator::view::View;
use coordinator::{Core, ancestry, limits};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use raft::{AppliedEntry, Export, PastError};
pub(crate) use restore::contents::has_data;
use state::State;
use state::epoch::{Revision, Timestamp};
use tokio_util::sync::CancellationToken;

use super::note::Note;

pub(super) struct Member {
    pub(super) core: Arc<Core>,
    /// Of a `standalone`, which must not serve an old volume.
    pub(super) rolled_back: Option<CancellationToken>,
    pub(super) note: Arc<Note>,
    pub(super) last: Mutex<Facts>,
}

/// What the uploader asks about the state.
#[derive(Clone, Copy, Default)]
pub(super) struct Facts {
    index: u64,
    revision: Revision,
    has_data: bool,
}

impl Member {
    /// While a snapshot is installed the view is empty, which would look like another group's.
    fn facts(&self, view: &View) -> Facts {
        let mut last = self.last.lock();
        if view.index > last.index {
            let (index, state) = (view.index, &view.state);
            *last = Facts { index, revision: state.revision(), has_data: has_data(state) };
        }
        *last
    }

    fn now(&self) -> Facts {
        self.facts(&self.core.views.now())
    }
}

#[tonic::async_trait]
impl Source for Member {
    fn group(&self) -> Group {
        Group {
            cluster_id: self
                .core
                .raft
                .place()
                .cluster_id
                .map(|id| id.to_string())
                .unwrap_or_default(),
            generation: self.now().revision.generation(),
            lineage: self.core.raft.lineage(),
        }
    }

    fn applied(&self) -> u64 {
        self.now().index
    }

    fn has_data(&self) -> bool {
        self.now().has_data
    }

    fn had_backup(&self) -> bool {
        self.note.names(&self.group().cluster_id)
    }

    fn regrouped_at(&self) -> u64 {
        *self.core.raft.members_changed_at().borrow()
    }

    async fn regrouped(&self) {
        if self.core.raft.members_changed_at().changed().await.is_err() {
            std::future::pending().await
        }
    }

    fn now_ms(&self) -> u64 {
        self.core.time(&self.core.views.now()).0
    }

    fn time_of_day(&self, log_ms: u64) -> u64 {
        self.core.calendar().time_of_day(Timestamp(log_ms))
    }

    async fn passed(&self, index: u64) {
        if self.core.views.subscribe().wait_for(|view| view.index > index).await.is_err() {
            std::future::pending().await
        }
    }

    async fn catch_up(&self) -> Result<(), String> {
        confirmed_view(&self.core).await.map(drop)
    }

    async fn entries(&self, first: u64, last: u64) -> Result<Vec<AppliedEntry>, PastError> {
        self.core.raft.entries(first, last).await
    }

    async fn outdated(&self) {
        if let Some(rolled_back) = &self.rolled_back
            && self.core.raft.status().members.len() == 1
            && self.core.views.now().state.keys().milvus_roots().next().is_none()
        {
            rolled_back.cancel();
            std::future::pending().await
        }
    }

    fn freeze(&self) -> Frozen {
        let view = self.core.views.now();
        let (Facts { index, revision, .. }, time_ms) = (self.facts(&view), view.state.now().0);
        let export = (view.index == index).then(|| export(&self.core, &view));
        let content = move || match &export {
            Some(export) => export.chunks().map_err(|error| error.to_string()).boxed(),
            None => stream::iter([Err(Refusal::Installing.to_string())]).boxed(),
        };
        Frozen { index, time_ms, revision: revision.0, content: Arc::new(content) }
    }
}

/// With every write that was acknowledged before.
pub(crate) async fn confirmed_view(core: &Core) -> Result<View, String> {
    let index = core.raft.read_index().await.map_err(|error| error.to_string())?;
    core.views.at_index(index, limits::READ_WAIT_MAX).await.map_err(|error| error.to_string())
}

/// The same file that `backup save` writes.
pub(crate) fn export(core: &Core, view: &View) -> Export {
    let (state, lineage) = (State::clone(&view.state), core.raft.lineage());
    let job = move || ancestry::backup(state.clone(), lineage.clone());
    core.raft.export((view.index, view.term), job)
}
