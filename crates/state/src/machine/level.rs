//! The behaviour version of the group: what all members agree to understand. Handler of SetLevel. A
//! change of what a command means needs a new level, so that members of two versions never differ.

use alloc::format;

use crate::event::Event;
use crate::outcome::Rejection;
use crate::state::State;
use crate::tx::{Handled, Tx, Verdict};

/// Level of a new group.
pub const FIRST: u32 = 1;

// The levels up to `SERVED` are private, so that no other crate can behave differently at them.

/// From here on the channel policies can be chosen by name.
pub(crate) const CHOICES: u32 = 2;
/// From here on cleaners can be registered.
pub(crate) const CLEANERS: u32 = 2;
/// From here on there is a query side.
pub(crate) const QUERY: u32 = 3;
/// From here on there are pins, pauses, kept plans, observed loads and balancers to choose from.
pub(crate) const BALANCE: u32 = 4;
/// The level of the first release. No log has other commands than the raise below it.
pub(crate) const STRICT: u32 = 5;
/// From here on drains, freezes, loads and releases can have a reason.
pub(crate) const REASONS: u32 = 6;
/// From here on there is a key space.
pub(crate) const KEYS: u32 = 6;
/// From here on there are users.
pub(crate) const USERS: u32 = 6;
/// From here on a worker can be known to have exited, before its silence would tell.
pub(crate) const EXITS: u32 = 7;
/// From here on a refresh can be waited for, and a whole load can leave out partitions.
pub(crate) const MILVUS_LOADS: u32 = 7;
/// From here on names of resource groups are as long as those of Milvus.
pub(crate) const LONG_GROUP_NAMES: u32 = 7;
/// From here on the key space has settings and alarms, its history has a minimum age and each value
/// once, the quota counts net growth, and transactions are taken in every form that etcd takes.
pub(crate) const WHOLE_ETCD: u32 = 7;
/// From here on writers publish segments under their claim, with metadata and allocated ids.
pub(crate) const PUBLISHING: u32 = 8;
/// From here on the lead of a shard passes only together with its deletions.
pub(crate) const HAND_OVERS: u32 = 8;
/// From here on query workers get back what they kept, or what waited for their restart.
pub(crate) const RETURNS: u32 = 8;
/// From here on items have reported loads, and every change of memory in use is recorded.
pub(crate) const REPORTS: u32 = 8;
/// From here on replicas can be kept in different zones.
pub(crate) const ZONES: u32 = 8;
/// From here on changes of keys can be undone, and Milvus' catalogue is watched for losses.
pub(crate) const UNDO: u32 = 8;
/// From here on there is the role `metrics`.
pub(crate) const METRICS_ROLE: u32 = 8;
/// From here on there is the role `route`.
pub(crate) const ROUTE_ROLE: u32 = 10;
/// From here on there are etcd's users, and roles with permissions on ranges of keys.
pub(crate) const ETCD_AUTH: u32 = 8;
/// From here on a death counts against the items that the node was loading, and a node can report
/// that a segment broke which it serves.
pub(crate) const QUARANTINE: u32 = 9;
/// From here on a removed segment stays on record while it has copies, or until it is deleted.
pub(crate) const GARBAGE: u32 = 9;
/// From here on a collection can be created, renamed, given an alias or dropped in one command.
pub(crate) const COLLECTION_EDITS: u32 = 9;
/// From here on the members' memory limits the keys and their history.
pub(crate) const MEMORY: u32 = 9;
/// From here on collections can be loaded on demand.
pub(crate) const ON_DEMAND: u32 = 9;
/// From here on a consent for a new Milvus can name its root path.
pub(crate) const ROOT_CONSENT: u32 = 10;
/// From here on the delete of a schema, a partition, a database or a position in Milvus' log is a
/// loss, and that of a list of files which Milvus has replaced is none.
pub(crate) const MILVUS_PARTS: u32 = 10;
/// From here on the record of a trial always goes with its node.
pub(crate) const TRIALS_END: u32 = 10;
/// From here on the whole state counts towards the members' memory, of which it gets most.
pub(crate) const WHOLE_STATE: u32 = 10;
/// From here on a put cannot bring back a segment that a writer has removed, or a dropped channel.
pub(crate) const RETIRED: u32 = 10;
/// The replicas of a collection on demand follow its searches and the number of nodes, and the
/// memory of one that is released counts as free.
pub(crate) const SCALING: u32 = 10;
/// From here on the death of a writer counts against the data channels that it has just got.
pub(crate) const SUSPECT_CHANNELS: u32 = 10;
/// From here on outages are recorded.
pub(crate) const OUTAGES: u32 = 10;
/// From here on a late registration cannot end a newer session of the same process.
pub(crate) const ORDERED_SESSIONS: u32 = 10;
/// From here on a restored group lists no garbage before somebody consents.
pub(crate) const GARBAGE_CONSENT: u32 = 10;
/// From here on an import replaces every setting that a refused Milvus has pinned.
pub(crate) const PINNED_SETTINGS: u32 = 11;
/// From here on a put cannot replace a segment that is gone, and views tell when rows have moved.
pub const REWRITES: u32 = 11;
/// Members tell each other of log lines that they have dropped.
pub const DROPPED_LINES: u32 = 11;
/// From here on log time never steps, and the time of day is recorded apart from it.
pub const TIME_OF_DAY: u32 = 11;
/// Members tell each other which limits their callers keep running into.
pub const LIMITS_HIT: u32 = 11;

/// The highest level this program knows.
pub const KNOWN: u32 = 11;
/// The lowest level that this program serves: that of the last release. It only replays the others.
pub const SERVED: u32 = 10;

impl State {
    /// Whether its first leader has yet to raise it to the level of its members.
    #[must_use]
    pub fn awaits_first_level(&self) -> bool {
        self.level() == FIRST && self.is_untouched()
    }

    /// Whether no worker ever registered, no channel was ever announced and no key written.
    #[must_use]
    pub fn is_untouched(&self) -> bool {
        self.first_registered().is_none()
            && self.channel_count() == 0
            && self.drops().next().is_none()
            && self.keys().is_untouched()
    }
}

pub(crate) fn set_level(tx: &mut Tx<'_>, level: u32) -> Handled {
    let present = tx.state().level();
    if level <= present || level > KNOWN {
        let allowed = format!("the group is at {present}, this program knows up to {KNOWN}");
        return Err(Rejection::Level { named: level, allowed });
    }
    tx.emit(Event::LevelRaised { level });
    if present < SCALING && level >= SCALING {
        crate::loads::settle::settle_all(tx);
    }
    Ok(Verdict::Done)
}

/// Refuses what the group has not agreed to understand yet. What would not even decode in a member
/// of an older version must be held back before it is proposed, too.
///
/// # Errors
/// [`Rejection::LevelTooLow`].
pub fn need(state: &State, what: &'static str, needed: u32) -> Result<(), Rejection> {
    let present = state.level();
    if present < needed {
        return Err(Rejection::LevelTooLow { what, needed, present });
    }
    Ok(())
}
