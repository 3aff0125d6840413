//! What a state holds and how far its source could be read.

use raft::offline::Beginning;
use serde::Serialize;
use state::State;
use state::node::NodeStatus;

/// What is in a state.
#[derive(Debug, Clone, Serialize)]
pub struct Contents {
    /// The group that it is of.
    pub cluster_id: String,
    pub generation: u16,
    pub revision: u64,
    /// The time of day of its last command, in milliseconds; 0: its source does not say.
    pub now_ms: u64,
    pub level: u32,
    /// Those with a session.
    pub workers: usize,
    pub channels: usize,
    pub collections: usize,
    pub collections_loaded: usize,
    pub segments: usize,
    pub keys: usize,
    pub leases: usize,
    pub key_revision: i64,
    /// Its keys are not restored, and not counted.
    pub unfinished_import: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub milvus: Vec<MilvusContents>,
}

/// What the keys of one Milvus describe.
#[derive(Debug, Clone, Serialize)]
pub struct MilvusContents {
    pub root: String,
    pub summary: String,
    pub collections: u64,
    pub segments: u64,
    pub rows: u64,
}

/// How far a continuous backup or the directory of a member can be read.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Reach {
    /// Its last entry before any damage.
    pub last_index: u64,
    /// Later entries that it had written.
    pub entries_lost: u64,
    /// Those of them that can be read, but lie behind the damage.
    pub entries_behind_damage: u64,
    /// One line for each damage.
    pub damage: Vec<String>,
    /// Whether the damage casts doubt on the state itself.
    #[serde(skip)]
    pub is_disputed: bool,
}

/// Whether a backup of it is worth having.
#[must_use]
pub fn has_data(state: &State) -> bool {
    let has_more = state.channel_count() > 0 || state.collection_count() > 0;
    (state.keys().has_data() || has_more) && !state.keys().is_importing()
}

impl Contents {
    pub(crate) fn of(cluster_id: &str, state: &State) -> Self {
        let keys = state.keys();
        Self {
            cluster_id: cluster_id.to_owned(),
            generation: state.revision().generation(),
            revision: state.revision().0,
            now_ms: state.now().0,
            level: state.level(),
            workers: state.nodes().filter(|node| node.status != NodeStatus::Down).count(),
            channels: state.channel_count(),
            collections: state.collection_count(),
            collections_loaded: state.load_count(),
            segments: state.segment_count(),
            keys: if keys.is_importing() { 0 } else { keys.len() },
            leases: if keys.is_importing() { 0 } else { keys.lease_count() },
            unfinished_import: keys.is_importing(),
            key_revision: keys.revision().0,
            milvus: if keys.is_importing() { Vec::new() } else { MilvusContents::of(state) },
        }
    }
}

impl MilvusContents {
    fn of(state: &State) -> Vec<Self> {
        let one = |milvus| {
            let proto::v1::MilvusTotals { root, summary, collections, segments, rows, .. } =
                milvus_guard::Census::default().count(&milvus).totals();
            Self { root, summary, collections, segments, rows }
        };
        milvus_guard::Milvus::find(state, state.now(), "").into_iter().map(one).collect()
    }
}

impl Reach {
    /// Whether a restore needs the user's consent.
    #[must_use]
    pub const fn is_lossy(&self) -> bool {
        self.entries_lost > 0 || self.is_disputed
    }
}

impl From<&Beginning> for Reach {
    fn from(beginning: &Beginning) -> Self {
        Self {
            last_index: beginning.index.unwrap_or_default(),
            entries_lost: beginning.entries_lost,
            entries_behind_damage: beginning.entries_behind,
            damage: beginning.damage.clone(),
            is_disputed: false,
        }
    }
}
