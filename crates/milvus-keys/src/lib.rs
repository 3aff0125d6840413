//! What its keys and the diary say about a Milvus, as the rows and sentences that operators see.
//! Pure: a state and a time go in. Called by `api`, by `health` and for the metrics.

mod channels;
mod checkup;
mod collections;
pub mod notes;
mod processes;
pub mod since;
mod space;
#[cfg(test)]
mod tests;
pub mod undo;
mod values;
pub mod woodpecker;
mod words;

use state::epoch::Timestamp;
use state::keys::Keys;
use state::keys::milvus::root_path;
use state::keys::record::Entry;
use state::{State, level};

pub use checkup::{Checkup, Concern, Problem};
pub use space::Space;
pub use words::shown;

/// Further ones are seen only when they are asked for by name.
const ROOTS_MAX: usize = 1_000;

/// A row with its place: the rows of one Milvus ascend by it, so a page can go on after it.
pub type Placed<Row> = (String, Row);

/// One Milvus at one time.
#[derive(Debug)]
pub struct Milvus<'a> {
    keys: &'a Keys,
    now: Timestamp,
    /// The meta root and a slash.
    prefix: Vec<u8>,
    /// The meta root, for people.
    pub root: String,
}

impl<'a> Milvus<'a> {
    /// Those with this meta root or root path, ascending; empty: all.
    #[must_use]
    pub fn find(state: &'a State, now: Timestamp, wanted: &str) -> Vec<Self> {
        let keys = state.keys();
        let is = |path| shown(path).trim_end_matches('/') == wanted.trim_end_matches('/');
        let roots =
            keys.milvus_roots().filter(|it| wanted.is_empty() || is(*it) || is(root_path(it)));
        let one =
            |root: &[u8]| Self { keys, now, prefix: [root, b"/"].concat(), root: shown(root) };
        let mut found = Vec::from_iter(roots.take(ROOTS_MAX).map(one));
        found.sort_by(|one, other| one.root.cmp(&other.root));
        found
    }

    fn key(&self, path: &str) -> Vec<u8> {
        [&self.prefix, path.as_bytes()].concat()
    }

    /// The keys in a folder below the root, each without that beginning.
    fn under(&self, folder: &str) -> impl Iterator<Item = (&'a [u8], &'a Entry)> + use<'a> {
        let prefix = self.key(folder);
        let found = self.keys.starting_at(&prefix);
        found.map_while(move |(key, entry)| Some((key.strip_prefix(&*prefix)?, &**entry)))
    }
}

/// What answers about this state cannot show. `needs_diary`: the answer draws on it.
#[must_use]
pub fn remarks(state: &State, needs_diary: bool) -> Vec<String> {
    let (roots, mut remarks) = (state.keys().milvus_roots().take(ROOTS_MAX + 1).count(), vec![]);
    if roots == 0 {
        return vec![String::from("no Milvus has keys in this group")];
    }
    if roots > ROOTS_MAX {
        remarks.push(format!("only the first {ROOTS_MAX} roots are read; ask for others by name"));
    }
    if state.keys().is_importing() {
        remarks.push(String::from("an import is under way: these keys may be incomplete"));
    }
    if needs_diary && state.level() < level::WHOLE_ETCD {
        remarks.push(format!(
            "at level {} the group records no disconnects, ended processes or channel history; \
            `quorate member raise-level` turns that on",
            state.level()
        ));
    }
    remarks
}
