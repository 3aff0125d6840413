//! What each Milvus has lost to a delete, and the one remedy for it: for `health`, for a refused
//! Milvus, and for whoever gives a loss up. The losses are recorded in `state::keys::milvus::loss`.

use std::collections::{BTreeMap, BTreeSet};

use input::moments::time;
use remedy::{Bytes, Remedy, command, remedy};
use state::State;
use state::epoch::Revision;
use state::keys::Keys;
use state::keys::milvus::catalogue::Path;
use state::keys::milvus::loss::root_of;
use state::keys::milvus::lost_logs::{LogKey, recorded};
use state::keys::milvus::root_path;

use crate::advice::{Restore, root_flag};
use crate::reserve;
use crate::streaming::has_streaming_node;
use crate::values::split_last;
use crate::words::{counted, listed, shown};
use crate::{missed, names, undo, woodpecker};
use state::keys::milvus::parts::{Kind, Part};

const NAMED_MAX: usize = 5;
/// Of those that may own a log.
const ROOTS_MAX: usize = 64;
const EARLIER: &str = "Go further back if `quorate events --notable` shows an earlier mistake";

/// The loss of one Milvus.
#[derive(Debug)]
pub struct Finding {
    pub text: String,
    pub remedy: Remedy,
}

/// The recorded keys of one Milvus.
struct Lost<'a> {
    /// Of the first delete.
    revision: Revision,
    /// One of its keys.
    first_key: &'a [u8],
    has_later: bool,
    keys: u64,
    collections: BTreeSet<&'a [u8]>,
    has_catalogue: bool,
    log_keys: u64,
    logs: BTreeSet<&'a [u8]>,
    /// The physical channels that have lost their position in the log.
    positions: BTreeSet<&'a [u8]>,
}

/// Whether [`find`] can have any; that may read half a million keys, and this reads few.
#[must_use]
pub fn may_exist(state: &State) -> bool {
    state.keys().lost(b"").next().is_some()
}

/// Whether a loss holds the start of this Milvus.
///
/// Below level 10, apply also records the list of files that a backfill of Milvus 3.0 deletes. That
/// one is known by the list that the backfill has added to its segment, and only pauses.
pub(crate) fn holds(keys: &Keys, root: &[u8]) -> bool {
    let folder = names::key(root, names::INSERT_LOGS);
    let is_backfilled = |key: &[u8]| {
        let segment = Path::of(key).filter(|_| key.starts_with(&folder))?.segment_key();
        keys.get(&segment)?;
        let lists = [split_last(key, b'/')?.0, b"/"].concat();
        let mut created = keys.with_prefix(&lists).map(|(_, entry)| entry.created);
        let first = created.next()?;
        created.find(|it| *it != first)
    };
    keys.lost(&names::key(root, "")).any(|(key, _)| is_backfilled(key).is_none())
}

/// One for each Milvus whose meta root and a slash begin with `prefix`.
#[must_use]
pub fn find(state: &State, prefix: &[u8], restore: &Restore) -> Vec<Finding> {
    let finding = |(root, lost): (&[u8], Lost<'_>)| {
        let (mend, flag) = (lost.remedy(state, root, restore), root_flag(state.keys(), root));
        let accept = command!("quorate milvus accept-loss {}", [flag]);
        let remedy = match holds(state.keys(), root) {
            true => remedy!("{mend}; if the delete was meant, run {accept}", mend, accept),
            false => {
                remedy!(
                    "if Milvus has backfilled these collections, run {accept}; otherwise {mend}",
                    accept,
                    mend
                )
            }
        };
        Finding { text: lost.text(root), remedy }
    };
    by_root(state.keys(), prefix).into_iter().map(finding).collect()
}

/// Only the texts of those that are recorded, and of the writes in the backup that a Milvus lacks.
#[must_use]
pub fn texts(state: &State) -> Vec<String> {
    let deleted = by_root(state.keys(), b"").into_iter().map(|(root, lost)| lost.text(root));
    let missed = missed::all(state).map(|it| {
        let (root, timeline) = (shown(it.root), shown(it.timeline.as_bytes()));
        match it.is_of_files() {
            true => format!("Milvus {root}: the files that it wrote after {}", time(it.since_ms)),
            false => format!("Milvus {root}: the writes in timeline {timeline} of the backup"),
        }
    });
    let unchecked = BTreeSet::from_iter(reserve::unchecked(state.keys()).map(|(_, root)| {
        let whose = root.map_or(String::new(), |it| format!("Milvus {}: ", shown(it)));
        format!("{whose}Woodpecker may overwrite messages beyond the reserved segments")
    }));
    deleted.chain(missed).chain(unchecked).collect()
}

fn by_root<'a>(keys: &'a Keys, prefix: &[u8]) -> BTreeMap<&'a [u8], Lost<'a>> {
    let mut roots = BTreeMap::new();
    for (key, loss) in keys.lost(prefix) {
        let Some(root) = root_of(key) else { continue };
        let lost = roots.entry(root).or_insert_with(|| Lost {
            revision: loss.revision,
            first_key: key,
            has_later: false,
            keys: 0,
            collections: BTreeSet::new(),
            has_catalogue: false,
            log_keys: 0,
            logs: BTreeSet::new(),
            positions: BTreeSet::new(),
        });
        lost.has_later |= loss.revision != lost.revision;
        if loss.revision < lost.revision {
            (lost.revision, lost.first_key) = (loss.revision, key);
        }
        if let Some((_, of_log)) = recorded(key) {
            lost.log_keys += 1;
            lost.logs.extend(LogKey::of(of_log).map(|it| it.channel));
        } else if let Some(Part { kind: Kind::Position { channel }, .. }) = Part::of(key) {
            lost.positions.insert(channel);
        } else {
            lost.keys += 1;
            lost.collections.insert(&*loss.collection);
            lost.has_catalogue |= Path::of(key).is_none_or(|path| path.is_in_catalogue());
        }
    }
    roots
}

impl Lost<'_> {
    fn text(&self, root: &[u8]) -> String {
        let named = |names: &BTreeSet<&[u8]>| listed(names.iter().map(|it| shown(it)), NAMED_MAX);
        let later = if self.has_later { " and later ones" } else { "" };
        let delete = format!("to a delete at revision {}{later}", self.revision);
        let (collections, logs) = (named(&self.collections), named(&self.logs));
        let log_keys = counted(self.log_keys, "key");
        let what = match (self.keys, self.log_keys) {
            (0, 0) => format!(
                "channels ({}) lost their position in the log {delete}, and from its next start \
                 Milvus may skip rows that it has not flushed",
                named(&self.positions)
            ),
            (keys, 0) => format!(
                "collections that were not dropped ({collections}) lost {keys} of their keys \
                 {delete}, and lack those rows from Milvus' next start"
            ),
            (0, _) => format!(
                "Woodpecker's logs ({logs}) lost {log_keys} {delete}, and without them Milvus \
                 would overwrite rows that it has not flushed"
            ),
            (keys, _) => format!(
                "collections that were not dropped ({collections}) lost {keys} of their keys, and \
                 Woodpecker's logs ({logs}) lost {log_keys}, {delete}"
            ),
        };
        format!("Milvus {}: {what}", shown(root))
    }

    fn remedy(&self, state: &State, root: &[u8], restore: &Restore) -> Remedy {
        let before = Revision(self.revision.0.saturating_sub(1));
        let restore = self.restore(before, restore);
        if self.log_keys > 0 {
            return remedy!("{restore}. An undo does not bring back Woodpecker's keys", restore);
        }
        match has_streaming_node(state.keys(), root) {
            Some(false) => self.undo(root, before),
            _ if self.is_log_truncated(state.keys(), root) => remedy!(
                "{restore}. Do not undo the delete: Milvus may have truncated its log since, and \
                 Woodpecker would skip rows that it has to replay",
                restore
            ),
            Some(true) | None => remedy!(
                "stop every process of Milvus now, and once their sessions have ended, run {undo}. \
                 Without --yes it only shows what changes, and which later collections and users \
                 vanish. Then start Milvus, which replays later rows from its log. {earlier}",
                undo = command!("{} --yes", [undo::of_whole_root(state, root, before)]),
                earlier = Remedy::from(EARLIER)
            ),
        }
    }

    /// Since the first delete. If the history no longer has that, any truncation counts.
    fn is_log_truncated(&self, keys: &Keys, root: &[u8]) -> bool {
        let deleted = keys.history_of(self.first_key).next_back().map(|(at, _)| at.revision);
        // A Milvus that was deleted whole no longer names its channels.
        let is_own = |log: &LogKey<'_>| {
            let mut roots = keys.milvus_roots().take(ROOTS_MAX);
            roots.find(|it| keys.writes_to_log(it, log)).is_none_or(|it| it == root)
        };
        let places = [woodpecker::LOGS.to_vec(), [root_path(root), woodpecker::LOGS].concat()];
        let mut logs = places.iter().flat_map(|place| woodpecker::logs(keys, place));
        logs.any(|(key, parts, log)| {
            let earlier = deleted.and_then(|deleted| {
                let next = keys.history_of(key).find(|(at, _)| at.revision >= deleted);
                next.map_or(Some(log), |(_, change)| change.before.as_deref())
            });
            woodpecker::was_truncated(earlier, log) && is_own(&parts)
        })
    }

    /// Of only what was deleted, under a Milvus that may go on running.
    fn undo(&self, root: &[u8], before: Revision) -> Remedy {
        let scope = match self.has_later && !self.has_catalogue {
            true => {
                command!("--prefix={}/{} --to {}", [Bytes(root)], names::DATA_COORDINATOR, before)
            }
            false => command!("{}", self.revision),
        };
        let then =
            if self.has_later { ", then see whether `quorate health` names another" } else { "" };
        remedy!(
            "run {undo} (a dry run without --yes){then}",
            undo = command!("quorate undo {} --yes", [scope]),
            then = Remedy::from(then)
        )
    }

    fn restore(&self, before: Revision, restore: &Restore) -> Remedy {
        // With one name for every incident, a later restore could take the file of an earlier one.
        let file = command!("before-{}.snap", self.revision);
        remedy!(
            "stop Milvus, and while the group still runs, save the state from just before the \
             delete with {save}. Then {restore}. If the save fails, restore the continuous backup \
             with `--at {before}`. {earlier}; docs/undo.md has the steps",
            save = command!("quorate backup save {} --at {}", [&file], before),
            restore = restore.of(&file),
            earlier = Remedy::from(EARLIER)
        )
    }
}
