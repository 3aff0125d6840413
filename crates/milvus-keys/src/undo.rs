//! Plans an undo from the keys as they were and as they are. Called by `api`, and by `server` where
//! the past comes from a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::v1::stage_undo_request::{Changes, Commit, Step};
use proto::v1::{UndoChange, UndoPlan, UndoRow, UndoScope};
use state::keys::Keys;
use state::keys::catalogue::{Path, has_rows};
use state::keys::milvus::{is_cleanup_switch, root_path};
use state::keys::record::Entry;
use state::keys::reject::UndoRejection;
use state::keys::undo::{BYTES_MAX, KEYS_MAX, Reversal, STEP_KEYS_MAX, is_protected};
use state::octets::Octets;
use state::{State, level};

use crate::words::{counted, shown};
use crate::{names, since};

const ROWS_MAX: usize = 20;
/// A step ends once it has so many, so that other writes get their turn.
const STEP_BYTES_AIM: u64 = 1 << 20;

/// What an undo would do.
#[derive(Debug, Default)]
pub struct Plan {
    /// For the operator.
    pub summary: UndoPlan,
    overwrites: bool,
    changes: Vec<(Octets, Reversal)>,
}

/// The two moments, and what is looked up in them for every key.
struct Sides<'a> {
    then: &'a Keys,
    now: &'a Keys,
    /// The meta roots that the scope concerns, with the collections that live there now.
    roots: BTreeMap<&'a [u8], BTreeSet<i64>>,
    /// The prefixes of Woodpecker's keys.
    logs: BTreeSet<&'a [u8]>,
}

impl Plan {
    /// Takes the keys that differ between `then` and `after` back to `then`. `after` is the result
    /// of the revision that is undone, or the present.
    #[must_use]
    pub fn new(scope: &UndoScope, then: &Keys, after: &Keys, present: &State) -> Self {
        let (now, touched) = (present.keys(), differing(then, after, &scope.prefix));
        let sides = Sides::new(then, now, &touched);
        let mut plan = Self { overwrites: scope.overwrite, ..Self::default() };
        let (mut of_logs, mut newer, mut deferred) = (0, 0, 0_u64);
        let first = scope.revision.saturating_add(scope.back_to.into());
        for key in touched {
            let [was, is] = [then, now].map(|keys| keys.get(key).map(Arc::as_ref));
            if was.map(|it| &it.value) == is.map(|it| &it.value) {
                plan.summary.unchanged += 1;
            } else if sides.logs.iter().any(|prefix| key.starts_with(prefix)) {
                plan.summary.protected += 1;
                of_logs += u64::from(is.is_none());
            } else if sides.protects(key, was, is) {
                plan.summary.protected += 1;
            } else if !scope.overwrite && is.is_some() {
                plan.summary.existing += 1;
            } else if !scope.overwrite && sides.is_retired(key) {
                plan.summary.retired += 1;
            } else if !scope.overwrite && sides.is_lost_after(key, first) {
                // Milvus may have added files to it before that delete.
                match now.history_of(key).next_back().and_then(|(_, last)| last.before.as_deref()) {
                    None => deferred += 1,
                    last => plan.add(key, last, is),
                }
            } else {
                newer += u64::from(is != after.get(key).map(Arc::as_ref));
                plan.add(key, was, is);
            }
        }
        plan.summary.subject = subject(scope);
        plan.summary.obstacle = plan.obstacle(present).unwrap_or_default();
        plan.warn(&sides, of_logs, newer);
        if deferred > 0 {
            plan.summary.warnings.push(format!(
                "this leaves out {} that Milvus lost to a later delete: `quorate health` then \
                 names that undo",
                counted(deferred, "key")
            ));
        }
        plan
    }

    /// The steps that carry it out; none if it changes nothing.
    pub fn steps(&self, reason: &str) -> impl Iterator<Item = Step> {
        let commit = (!self.changes.is_empty()).then(|| Commit {
            count: u64::try_from(self.changes.len()).unwrap_or(u64::MAX),
            overwrite: self.overwrites,
            subject: self.summary.subject.clone(),
            reason: reason.into(),
        });
        let mut rest = self.changes.iter();
        let stages = std::iter::from_fn(move || {
            let (mut changes, mut bytes) = (Vec::new(), 0);
            while bytes < STEP_BYTES_AIM
                && changes.len() < STEP_KEYS_MAX
                && let Some((key, reversal)) = rest.next()
            {
                bytes += reversal.bytes(key);
                changes.push(UndoChange {
                    key: key.to_vec().into(),
                    value: reversal.value.as_ref().map(|value| value.to_vec().into()),
                    replaces: reversal.replaces.map(|revision| revision.0),
                });
            }
            (!changes.is_empty()).then_some(Step::Changes(Changes { changes }))
        });
        stages.chain(commit.map(Step::Commit))
    }

    fn add(&mut self, key: &Octets, was: Option<&Entry>, is: Option<&Entry>) {
        let summary = &mut self.summary;
        let (count, action) = match (was, is) {
            (_, None) => (&mut summary.put_back, "put back"),
            (Some(_), Some(_)) => (&mut summary.overwritten, "overwrite"),
            (None, Some(_)) => (&mut summary.deleted, "delete"),
        };
        *count += 1;
        if summary.rows.len() < ROWS_MAX {
            summary.rows.push(UndoRow { key: shown(key), action: action.into() });
        }
        let value = was.map(|entry| entry.value.to_octets());
        let reversal = Reversal { value, replaces: is.map(|entry| entry.modified) };
        summary.bytes += reversal.bytes(key);
        if self.changes.len() <= KEYS_MAX && summary.bytes <= BYTES_MAX {
            self.changes.push((key.clone(), reversal));
        }
    }

    fn writes_under(&self, root: &[u8]) -> bool {
        let first = self.changes.partition_point(|(key, _)| **key < *root_path(root));
        self.changes.get(first).is_some_and(|(key, _)| key.starts_with(root_path(root)))
    }

    fn obstacle(&self, present: &State) -> Option<String> {
        if let Err(too_low) = level::need(present, "an undo", level::UNDO) {
            return Some(format!("{too_low}; run `quorate member raise-level`"));
        }
        if self.changes.len() > KEYS_MAX || self.summary.bytes > BYTES_MAX {
            return Some(format!(
                "one undo writes at most {KEYS_MAX} keys and {} MiB: divide it with --prefix",
                BYTES_MAX >> 20
            ));
        }
        let keys = present.keys();
        let mut roots = keys.milvus_roots().filter(|it| self.overwrites && self.writes_under(it));
        let root = roots.find(|root| keys.has_sessions(root))?.into();
        Some(UndoRejection::MilvusRunning { root }.to_string())
    }

    fn warn(&mut self, Sides { then, now, roots, .. }: &Sides<'_>, of_logs: u64, newer: u64) {
        let mut warnings = Vec::new();
        if of_logs > 0 {
            warnings.push(format!(
                "Woodpecker stays without {}. Unless it deleted them itself, stop Milvus and \
                 restore a backup: only a restore keeps it from overwriting its log",
                counted(of_logs, "deleted key")
            ));
        }
        if newer > 0 {
            warnings.push(format!("this also reverts later writes to {}", counted(newer, "key")));
        }
        for root in roots.keys().take(ROWS_MAX) {
            warnings.extend(since::dropped(then, now, root));
            if !self.writes_under(root) {
                continue;
            }
            let name = shown(root);
            let folders = [names::PHYSICAL, names::LOGS].map(|folder| names::key(root, folder));
            let streams =
                |keys: &Keys| folders.iter().any(|it| keys.with_prefix(it).next().is_some());
            if streams(then) || streams(now) {
                warnings.push(format!(
                    "Milvus {name} has a streaming node, and after this undo it can lose rows that \
                     it acknowledges. Restore the state from before the mistake instead, as \
                     docs/undo.md says"
                ));
            }
            if self.overwrites {
                warnings.extend(since::compacted(then, now, root));
            } else if now.collector_since(root) > Some(then.revision()) {
                warnings.push(format!(
                    "Milvus {name} has started without these keys: restart it right after the undo"
                ));
            }
            if self.overwrites || now.cleanup_paused_at(root_path(root)).is_some() {
                warnings.push(format!(
                    "Milvus {name} starts without garbage collection until you have checked its \
                     collections and run `quorate milvus allow-cleanup`"
                ));
            }
        }
        self.summary.warnings = warnings;
    }
}

impl<'a> Sides<'a> {
    fn new(then: &'a Keys, now: &'a Keys, touched: &[&Octets]) -> Self {
        let roots = then.milvus_roots().chain(now.milvus_roots()).filter(|root| {
            let first = touched.partition_point(|key| ***key < *root_path(root));
            touched.get(first).is_some_and(|key| key.starts_with(root_path(root)))
        });
        let roots = roots.map(|root| (root, now.living_collections(root).into_keys().collect()));
        let all = then.with_prefix(b"").chain(now.with_prefix(b""));
        let logs = all.filter_map(|(key, _)| key.strip_suffix(b"logidgen"));
        let logs = logs.filter(|prefix| prefix.ends_with(b"/")).collect();
        Self { then, now, roots: roots.collect(), logs }
    }

    fn protects(&self, key: &[u8], was: Option<&Entry>, is: Option<&Entry>) -> bool {
        let is_of_milvus = |root: &&[u8]| {
            key.strip_prefix(*root).is_some_and(|rest| rest.starts_with(b"/session/"))
                || (is.is_some() && is_cleanup_switch(root, key))
        };
        is_protected(key, was) || is_protected(key, is) || self.roots.keys().any(is_of_milvus)
    }

    fn is_lost_after(&self, key: &Octets, revision: u64) -> bool {
        self.now.lost(key).next().is_some_and(|(it, loss)| it == key && loss.revision.0 > revision)
    }

    /// Whether the key is of a segment that Milvus itself has removed since. Beside the result of
    /// its compaction it would double rows, or keep the collection from loading without its files.
    fn is_retired(&self, key: &[u8]) -> bool {
        let Some(path) = Path::of(key).filter(|path| !path.is_in_catalogue()) else { return false };
        let segment = path.segment_key();
        self.roots.get(path.root).is_some_and(|living| living.contains(&path.collection))
            && !self.now.is_lost(&segment)
            && self.now.get(&segment).is_none()
            && self.then.get(&segment).is_some_and(|entry| has_rows(&entry.value))
    }
}

/// Ascending.
fn differing<'a>(one: &'a Keys, other: &'a Keys, prefix: &'a [u8]) -> Vec<&'a Octets> {
    let (mut found, mut others) = (Vec::new(), other.with_prefix(prefix).peekable());
    for (key, entry) in one.with_prefix(prefix) {
        found.extend(std::iter::from_fn(|| others.next_if(|it| it.0 < key)).map(|it| it.0));
        if others.next_if(|it| it.0 == key).is_none_or(|it| it.1 != entry) {
            found.push(key);
        }
    }
    found.extend(others.map(|it| it.0));
    found
}

fn subject(UndoScope { revision, back_to, prefix, .. }: &UndoScope) -> String {
    let what = if *back_to { "the changes after revision" } else { "revision" };
    let under = if prefix.is_empty() { "" } else { " under " };
    format!("{what} {revision}{under}{}", shown(prefix))
}
