//! States out of a continuous backup, for a restore, a diff or an undo.

use std::io::Read;

use backup::{Error, Reader, Replay, Repository, Restored, Timeline, Until, Verified};
use coordinator::{ancestry, replay};
use raft::EntryMeta;
use raft::offline::read_snapshot;
use state::epoch::Revision;

use super::{Backup, Reach};

/// The moment after this revision.
#[must_use]
pub fn until_revision(revision: u64) -> Until {
    Until::Revision { revision, generation: Revision(revision).generation() }
}

/// # Errors
/// When the store cannot be read. Damage is in the result.
pub async fn verify(repository: &Repository, timeline: &Timeline) -> Result<Verified, Error> {
    Reader::new(repository, timeline).verify::<Backup>().await
}

impl Backup {
    /// The state at that moment, or the last one before it that the backup has: see `reach`.
    ///
    /// # Errors
    /// When the store cannot be read, or the moment is outside the timeline.
    pub async fn replay(
        repository: &Repository,
        timeline: &Timeline,
        until: Until,
    ) -> Result<Self, Error> {
        let Restored { state, at, entries_lost, is_disputed, damage } =
            Reader::new(repository, timeline).restore::<Self>(until).await?;
        if let Until::Revision { revision, .. } = until
            && (state.revision() != revision && entries_lost == 0)
        {
            let (name, last) = (&timeline.name, state.revision());
            let why = format!("timeline {name} ends at revision {last}, before {revision}");
            return Err(Error::OutOfReach(why));
        }
        let reach = Reach {
            last_index: at.index,
            entries_lost,
            entries_behind_damage: 0,
            damage,
            is_disputed,
        };
        Ok(Self { reach: Some(reach), ..state })
    }
}

impl Replay for Backup {
    fn restore(snapshot: impl Read + Send + Sync + 'static) -> Result<Self, String> {
        let mut open = read_snapshot(snapshot).map_err(|error| error.to_string())?;
        let (state, relatives) =
            ancestry::read_backup(&mut open).map_err(|error| error.to_string())?;
        if state.witness().0 != open.header.witness {
            return Err("its state has another witness than its header".into());
        }
        Ok(Self {
            reach: None,
            successor: None,
            cluster_id: open.header.cluster_id,
            relatives,
            state,
        })
    }

    fn apply(&mut self, meta: &EntryMeta, body: &[u8], revision_max: u64) -> Result<(), String> {
        let applied = replay::apply_until(&mut self.state, meta, body, Revision(revision_max));
        applied.map_err(|fault| fault.to_string())
    }

    fn revision(&self) -> u64 {
        self.state.revision().0
    }

    fn witness(&self) -> [u8; 16] {
        self.state.witness().0
    }

    fn violations(&self) -> Vec<String> {
        let broken = state::check(&self.state).into_iter();
        broken.map(|violation| format!("an invariant does not hold: {violation}")).collect()
    }
}
