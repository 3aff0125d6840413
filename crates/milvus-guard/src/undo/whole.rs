//! An undo of a whole Milvus, which is the only one that a streaming node is known to survive. Its
//! keys describe one position in its log, and it replays what came later.

use remedy::{Bytes, Command, command};
use state::State;
use state::epoch::Revision;
use state::keys::Keys;
use state::keys::milvus::root_path;
use state::keys::undo::next_server_id;

use super::Sides;
use crate::session::noted_server_ids;
use crate::streaming::has_streaming_node;
use crate::words::shown;
use crate::{names, woodpecker};

/// The command that takes a Milvus back to this revision, without its `--yes`.
pub(crate) fn of_whole_root(state: &State, root: &[u8], to: Revision) -> Command {
    let path = root_path(root);
    // Other programs may have keys under a root path such as `/`.
    let is_shared = path.iter().all(|byte| *byte == b'/')
        || state.keys().milvus_roots().any(|other| other != root && other.starts_with(path));
    let prefix = if is_shared { names::key(root, "") } else { path.to_vec() };
    command!("quorate undo --prefix={} --to {} --overwrite", [Bytes(&prefix)], to)
}

impl Sides<'_> {
    /// Whether the undo takes all keys of this Milvus back to one moment.
    pub(super) fn is_whole(&self, root: &[u8]) -> bool {
        self.scope.back_to
            && self.scope.overwrite
            && names::key(root, "").starts_with(&self.scope.prefix)
    }

    /// Why this Milvus may lose rows if the undo changes any of its keys, and what to do instead.
    pub(super) fn danger(&self, root: &[u8]) -> Option<String> {
        if [self.then, self.now].iter().all(|it| has_streaming_node(it, root) != Some(true)) {
            return None;
        }
        let name = shown(root);
        let source = if self.now.has_lost_keys(root) { "`quorate health`" } else { "docs/undo.md" };
        let restore = format!("restore the state from before the mistake, as {source} says");
        if self.lacks_log(root) {
            return Some(format!(
                "Milvus {name} has lost keys of Woodpecker, which no undo puts back, and can \
                 overwrite its log. Instead, {restore}"
            ));
        }
        if self.is_log_truncated(root) {
            return Some(format!(
                "Milvus {name} has truncated its log since then, and Woodpecker would skip rows \
                 that it has to replay. Instead, {restore}"
            ));
        }
        let to = Revision(self.scope.revision.saturating_sub((!self.scope.back_to).into()));
        if self.is_whole(root) {
            return None;
        }
        let undo = of_whole_root(self.present, root, to);
        Some(format!(
            "Milvus {name} has a streaming node, and after this undo it can lose rows that it \
             acknowledges. Instead, stop it, and take all its keys back with {undo}"
        ))
    }

    /// A log that an earlier release has written may have no record of the delete, so this
    /// also compares the two moments.
    fn lacks_log(&self, root: &[u8]) -> bool {
        let mut logs = self.logs.iter().flat_map(|place| woodpecker::logs(self.then, place));
        self.now.has_lost_log(root)
            || logs.any(|(key, parts, _)| {
                self.now.get(key).is_none() && self.then.writes_to_log(root, &parts)
            })
    }

    fn is_log_truncated(&self, root: &[u8]) -> bool {
        let mut logs = self.logs.iter().flat_map(|place| woodpecker::logs(self.now, place));
        logs.any(|(key, parts, log)| {
            self.then.writes_to_log(root, &parts)
                && woodpecker::was_truncated(self.then.get(key).map(|it| &**it), log)
        })
    }

    /// The least value of `session/id` by which no server id is handed out again, unless the key
    /// has it already. A channel may still be assigned to any earlier id.
    pub(super) fn server_ids(&self, root: &[u8]) -> Option<i64> {
        let key = names::key(root, names::SESSION_ID);
        let value = |keys: &Keys| next_server_id(&keys.get(&key)?.value);
        let earlier = self.now.history_of(&key).filter_map(|(_, change)| change.before.as_ref());
        let earlier = earlier.filter_map(|entry| next_server_id(&entry.value)).max();
        // The diary outlasts a compaction.
        let noted = noted_server_ids(self.now, root).max().map(|id| id.saturating_add(1));
        value(self.then).max(earlier).max(noted).filter(|next| Some(*next) > value(self.now))
    }
}
