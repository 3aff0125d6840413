//! Plans an undo from the keys as they were and as they are. Called by `api`, and by `server` where
//! the past comes from a backup.

mod whole;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::v1::stage_undo_request::{Changes, Commit, Step};
use proto::v1::{UndoChange, UndoPlan, UndoRow, UndoScope};
use state::State;
use state::epoch::Revision;
use state::keys::Keys;
use state::keys::milvus::catalogue::{Path, has_rows};
use state::keys::milvus::{is_cleanup_switch, root_path};
use state::keys::record::Entry;
use state::keys::reject::UndoRejection;
use state::keys::size;
use state::keys::staged::{Needs, Staged};
use state::keys::undo::{BYTES_MAX, KEYS_MAX, Reversal, STEP_KEYS_MAX, is_protected};
use state::octets::Octets;

pub(crate) use self::whole::of_whole_root;
use crate::session::unregistered_names;
use crate::streaming::flushed_segment;
use crate::words::{counted, listed, shown};
use crate::writes::OWN_KEYS;
use crate::{names, since};
use state::keys::milvus::lost_logs::recorded;

const ROWS_MAX: usize = 20;
/// A step ends once it has so many, so that other writes get their turn.
const STEP_BYTES_AIM: u64 = 1 << 20;

/// A key in the lists of a plan, while they grow and are sorted.
const PLANNED_BYTES: u64 = 96;

/// What an undo would do.
#[derive(Debug, Default)]
pub struct Plan {
    /// For the operator.
    pub summary: UndoPlan,
    overwrites: bool,
    changes: Vec<(Octets, Staged)>,
}

/// The two moments, and what is looked up in them for every key.
struct Sides<'a> {
    scope: &'a UndoScope,
    present: &'a State,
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
        let [one, other] = [then, after].map(|keys| keys.only_under(&scope.prefix));
        let touched = Vec::from_iter(one.differences(&other).map(|(key, ..)| key));
        let now = present.keys();
        let sides = Sides::new(scope, then, present, &touched);
        let counters = sides.counters(&touched);
        let mut plan = Self { overwrites: scope.overwrite, ..Self::default() };
        let (mut of_logs, mut newer, mut deferred) = (0, 0, 0_u64);
        let first = scope.revision.saturating_add(scope.back_to.into());
        for key in touched {
            let [was, is] = [then, now].map(|keys| keys.get(key).map(Arc::as_ref));
            if counters.contains_key(key) {
                // It gets a value of its own below.
            } else if was.map(|it| &it.value) == is.map(|it| &it.value) {
                plan.summary.unchanged += 1;
            } else if sides.logs.iter().any(|prefix| key.starts_with(prefix)) {
                plan.summary.protected += 1;
                of_logs += u64::from(is.is_none());
            } else if sides.protects(key, was, is) {
                plan.summary.protected += 1;
            } else if !scope.overwrite && is.is_some() {
                plan.summary.existing += 1;
            } else if !scope.overwrite && (sides.is_retired(key) || sides.is_flushed(key, was)) {
                plan.summary.retired += 1;
            } else if !scope.overwrite && sides.is_lost_after(key, first) {
                // Milvus may have added files to it before that delete.
                match now.history_of(key).next_back().and_then(|(_, last)| last.before.as_ref()) {
                    None => deferred += 1,
                    last => plan.add(key, Staged::of(last, is), is),
                }
            } else {
                newer += u64::from(is != after.get(key).map(Arc::as_ref));
                plan.add(key, Staged::of(then.get(key), is), is);
            }
        }
        let written = sides.roots.keys().filter(|root| plan.writes_under(&names::key(root, "")));
        let dangers = Vec::from_iter(written.filter_map(|root| sides.danger(root)));
        plan.complete(&sides, counters);
        plan.summary.subject = subject(scope);
        let danger = dangers.first().filter(|_| !scope.force);
        plan.summary.obstacle = plan.obstacle(&sides, danger).unwrap_or_default();
        plan.warn(&sides, after, of_logs, newer);
        plan.summary.warnings.extend(dangers.into_iter().filter(|_| scope.force).take(ROWS_MAX));
        if deferred > 0 {
            plan.summary.warnings.push(format!(
                "this leaves out {} that Milvus lost to a later delete: `quorate health` then \
                 names that undo",
                counted(deferred, "key")
            ));
        }
        plan
    }

    /// What [`Self::new`] allocates, in bytes, about.
    #[must_use]
    pub fn planning_bytes(scope: &UndoScope, then: &Keys, after: &Keys) -> u64 {
        let [one, other] = [then, after].map(|keys| keys.only_under(&scope.prefix));
        let each = one.differences(&other).enumerate().map(|(number, (_, was, is))| {
            // A value that overwrites another is copied.
            let copied =
                was.filter(|_| is.is_some() && scope.overwrite).map(|it| size(&[&it.value]));
            if number < KEYS_MAX { PLANNED_BYTES + copied.unwrap_or(0).min(2 << 10) } else { 16 }
        });
        each.sum()
    }

    /// The memory that it takes to carry it out.
    #[must_use]
    pub fn needs(&self, now: &Keys) -> Needs {
        now.undo_needs(&self.changes)
    }

    /// The steps that carry it out; none if it changes nothing. Each lets go of its values.
    pub fn into_steps(self, reason: &str) -> impl Iterator<Item = Step> + use<> {
        let commit = (!self.changes.is_empty()).then(|| Commit {
            count: u64::try_from(self.changes.len()).unwrap_or(u64::MAX),
            overwrite: self.overwrites,
            subject: self.summary.subject.clone(),
            reason: reason.into(),
        });
        let mut rest = self.changes.into_iter().map(|(key, it)| (key, it.reversal()));
        let stages = std::iter::from_fn(move || {
            let (mut changes, mut bytes) = (Vec::new(), 0);
            while bytes < STEP_BYTES_AIM
                && changes.len() < STEP_KEYS_MAX
                && let Some((key, reversal)) = rest.next()
            {
                bytes += reversal.bytes(&key);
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

    /// Adds the changes that are no return to an earlier value.
    fn complete(&mut self, sides: &Sides<'_>, counters: BTreeMap<Octets, i64>) {
        for (key, next) in counters {
            let is = sides.now.get(&key).map(Arc::as_ref);
            let value = Some(next.to_string().as_bytes().into());
            self.add(&key, Reversal { value, replaces: is.map(|it| it.modified) }.into(), is);
        }
        let given_up = sides.lost_but_newer().map(Octets::clone);
        self.changes.extend(given_up.map(|key| (key, Staged::of(None, None))));
        self.changes.sort_by(|one, other| one.0.cmp(&other.0));
    }

    fn add(&mut self, key: &Octets, staged: Staged, is: Option<&Entry>) {
        let summary = &mut self.summary;
        let (count, action) = match (staged.value(), is) {
            (_, None) => (&mut summary.put_back, "put back"),
            (Some(_), Some(_)) => (&mut summary.overwritten, "overwrite"),
            (None, Some(_)) => (&mut summary.deleted, "delete"),
        };
        *count += 1;
        if summary.rows.len() < ROWS_MAX {
            summary.rows.push(UndoRow { key: shown(key), action: action.into() });
        }
        summary.bytes += size(&[key, staged.value().unwrap_or_default()]);
        if self.changes.len() <= KEYS_MAX && summary.bytes <= BYTES_MAX {
            self.changes.push((key.clone(), staged));
        }
    }

    fn writes_under(&self, prefix: &[u8]) -> bool {
        let first = self.changes.partition_point(|(key, _)| **key < *prefix);
        self.changes.get(first).is_some_and(|(key, _)| key.starts_with(prefix))
    }

    fn obstacle(&self, sides: &Sides<'_>, danger: Option<&String>) -> Option<String> {
        if let Some(danger) = danger {
            return Some(format!("{danger}. --force writes this undo anyway"));
        }
        if self.changes.len() > KEYS_MAX || self.summary.bytes > BYTES_MAX {
            return Some(format!(
                "one undo writes at most {KEYS_MAX} keys and {} MiB: divide it with --prefix",
                BYTES_MAX >> 20
            ));
        }
        let roots = sides.roots.keys();
        roots.filter(|it| self.overwrites && self.writes_under(root_path(it))).find_map(|root| {
            let running = || UndoRejection::MilvusRunning { root: (*root).into() }.to_string();
            unregistered(sides.now, root).or_else(|| sides.now.has_sessions(root).then(running))
        })
    }

    fn warn(&mut self, sides: &Sides<'_>, after: &Keys, of_logs: u64, newer: u64) {
        let (Sides { then, now, roots, .. }, mut warnings) = (sides, Vec::new());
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
            if !self.writes_under(root_path(root)) {
                continue;
            }
            let name = shown(root);
            if self.overwrites {
                if names::key(root, names::ROOT_COORDINATOR).starts_with(&sides.scope.prefix) {
                    warnings.extend(since::created(then, after, root));
                    warnings.extend(since::changed_users(then, after, root));
                }
                warnings.extend(since::compacted(then, now, root));
            } else if let Some(running) = unregistered(now, root) {
                warnings.push(running);
            } else if now.collector_since(root) > Some(then.revision()) {
                warnings.push(format!(
                    "Milvus {name} has started without these keys: restart it right after the undo"
                ));
            }
            let pauses = now.has_lost_keys(root);
            if self.overwrites || pauses || now.cleanup_paused_at(root_path(root)).is_some() {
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
    fn new(scope: &'a UndoScope, then: &'a Keys, present: &'a State, touched: &[&Octets]) -> Self {
        let now = present.keys();
        let roots = then.milvus_roots().chain(now.milvus_roots()).filter(|root| {
            let first = touched.partition_point(|key| ***key < *root_path(root));
            touched.get(first).is_some_and(|key| key.starts_with(root_path(root)))
        });
        let roots = roots.map(|root| (root, now.living_collections(root).into_keys().collect()));
        let logs = then.woodpecker_folders().chain(now.woodpecker_folders()).collect();
        Self { scope, present, then, now, roots: roots.collect(), logs }
    }

    fn protects(&self, key: &[u8], was: Option<&Entry>, is: Option<&Entry>) -> bool {
        let is_of_milvus = |root: &&[u8]| {
            key.strip_prefix(*root).is_some_and(|rest| rest.starts_with(b"/session/"))
                || (is.is_some() && is_cleanup_switch(root, key))
        };
        key.starts_with(OWN_KEYS)
            || is_protected(key, was)
            || is_protected(key, is)
            || self.roots.keys().any(is_of_milvus)
    }

    /// Each `session/id` that has to be raised, with its value.
    fn counters(&self, touched: &[&Octets]) -> BTreeMap<Octets, i64> {
        let back = touched.iter().filter(|key| self.then.get(key).is_some());
        let back = back.filter_map(|key| Path::of(key).filter(Path::is_in_catalogue));
        let back = BTreeSet::from_iter(back.map(|path| path.root));
        // That key alone would make a deleted Milvus pass for one that needs no consent.
        let roots = self.roots.keys().filter(|it| self.now.is_milvus(it) || back.contains(*it));
        let counters = roots.filter_map(|root| {
            let key = Some(names::key(root, names::SESSION_ID));
            Some((
                key.filter(|it| it.starts_with(&self.scope.prefix))?.into(),
                self.server_ids(root)?,
            ))
        });
        counters.collect()
    }

    /// Lost keys that did not exist yet at the moment that all keys return to. They would hold
    /// Milvus' start for ever.
    fn lost_but_newer(&self) -> impl Iterator<Item = &'a Octets> {
        let UndoScope { revision, back_to, overwrite, prefix, .. } = self.scope;
        let applies = *back_to && *overwrite;
        let lost = self.now.lost(prefix).take_while(move |_| applies);
        let later =
            lost.filter(|(key, loss)| loss.revision.0 > *revision && recorded(key).is_none());
        later.map(|(key, _)| key).filter(|key| self.then.get(key).is_none())
    }

    /// Whether the key assigns a segment that Milvus has flushed since.
    fn is_flushed(&self, key: &[u8], was: Option<&Entry>) -> bool {
        let mut roots = self.roots.keys();
        was.is_some_and(|was| {
            roots.any(|root| flushed_segment(self.now, root, (key, &was.value)).is_some())
        })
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

/// A sentence on the processes of a Milvus that run without their session keys.
fn unregistered(keys: &Keys, root: &[u8]) -> Option<String> {
    let names = Some(unregistered_names(keys, root)).filter(|names| !names.is_empty())?;
    Some(format!(
        "Milvus {} has processes that run without their session keys ({}): stop them all before \
         you start any, and wait until `quorate milvus processes` lists none",
        shown(root),
        listed(names.into_iter(), ROWS_MAX)
    ))
}

fn subject(UndoScope { revision, back_to, prefix, .. }: &UndoScope) -> String {
    let what = if *back_to { "the changes after revision" } else { "revision" };
    let under = if prefix.is_empty() { "" } else { " under " };
    format!("{what} {}{under}{}", Revision(*revision), shown(prefix))
}
