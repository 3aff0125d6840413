//! Words for the keys that living collections have lost: for `health`, and for a refused Milvus.

use std::collections::{BTreeMap, BTreeSet};

use milvus_keys::names::{self, DATA_COORDINATOR};
use state::keys::Keys;
use state::keys::catalogue::Path;
use state::keys::loss::Loss;
use state::keys::record::KeyRevision;
use state::octets::Octets;

const NAMED_MAX: usize = 5;

/// What one Milvus has lost.
struct Lost<'a> {
    first: &'a Loss,
    keys: usize,
    collections: BTreeSet<&'a Octets>,
    has_later: bool,
    has_catalogue: bool,
}

/// Whether a Milvus has streaming nodes, as from 2.6 on. An undo brings back their assignments of
/// segments that were flushed meanwhile, and they then discard the rows that they write to those.
#[derive(Clone, Copy)]
enum Streaming {
    Yes,
    No,
    /// Its whole root was deleted, and the history of that is compacted.
    Unknown,
}

/// Text and remedy for each Milvus that has lost keys with this prefix.
pub(super) async fn findings(keys: &Keys, prefix: &[u8]) -> Vec<(String, String)> {
    if keys.lost(prefix).next().is_none() {
        return Vec::new();
    }
    let (keys, prefix) = (keys.clone(), prefix.to_vec());
    net::host::spawn_blocking(move || summed_up(&keys, &prefix)).await.unwrap_or_default()
}

fn summed_up(keys: &Keys, prefix: &[u8]) -> Vec<(String, String)> {
    let mut roots = BTreeMap::new();
    for (path, loss) in keys.lost(prefix).filter_map(|(key, loss)| Some((Path::of(key)?, loss))) {
        let lost = roots.entry(path.root).or_insert_with(|| Lost {
            first: loss,
            keys: 0,
            collections: BTreeSet::new(),
            has_later: false,
            has_catalogue: false,
        });
        lost.keys += 1;
        lost.collections.insert(&loss.collection);
        lost.has_later |= loss.revision != lost.first.revision;
        lost.has_catalogue |= path.is_in_catalogue();
        lost.first = std::cmp::min_by_key(lost.first, loss, |it| it.revision);
    }
    roots.into_iter().map(|(root, lost)| lost.words(root, streaming(keys, root))).collect()
}

fn streaming(keys: &Keys, root: &[u8]) -> Streaming {
    let folders = [names::PHYSICAL, names::LOGS].map(|folder| names::key(root, folder));
    if folders.iter().any(|folder| keys.with_prefix(folder).next().is_some()) {
        return Streaming::Yes;
    }
    // The delete may have taken those keys, too.
    let mut is_known = keys.has_catalogue(root);
    for (_, change) in keys.changes_after(KeyRevision(0)) {
        if folders.iter().any(|folder| change.key.starts_with(folder)) {
            return Streaming::Yes;
        }
        is_known |= change.key.starts_with(root) && keys.is_lost(&change.key);
    }
    if is_known { Streaming::No } else { Streaming::Unknown }
}

impl Lost<'_> {
    fn words(&self, root: &[u8], streaming: Streaming) -> (String, String) {
        let (name, keys, revision) = (Octets::from(root), self.keys, self.first.revision.0);
        let mut names =
            Vec::from_iter(self.collections.iter().take(NAMED_MAX).map(ToString::to_string));
        if let more @ 1.. = self.collections.len() - names.len() {
            names.push(format!("and {more} more"));
        }
        let text = format!(
            "Milvus {name}: collections that were not dropped ({}) lost {keys} of their keys to a \
             delete at revision {revision}{}, and lack those rows from Milvus' next start",
            names.join(", "),
            if self.has_later { " and later ones" } else { "" },
        );
        // A client chose the root, and this is pasted into a shell.
        let is_plain =
            name.to_string().chars().all(|it| it.is_alphanumeric() || "/-_.".contains(it));
        let scope = match self.has_later && is_plain && !self.has_catalogue {
            true => {
                format!("--prefix={name}/{DATA_COORDINATOR} --to {}", revision.saturating_sub(1))
            }
            false => revision.to_string(),
        };
        let then =
            if self.has_later { ", then see whether `quorate health` names another" } else { "" };
        let undo = format!("run `quorate undo {scope} --yes` (a dry run without --yes){then}");
        // With one name for every incident, a later restore could take the file of an earlier one.
        let (at, file) = (revision.saturating_sub(1), format!("before-{revision}.snap"));
        let restore = format!(
            "stop Milvus, and while the group still runs, save the state from just before the \
             delete with `quorate snapshot save {file} --at {at}`. Restore that file with `quorate \
             snapshot restore {file} MEMBERS` on empty members, or with `quorate standalone \
             --restore {file}` and your usual flags on an empty volume, and keep the old data. If \
             the save fails, restore the continuous backup with `--at {at}`. Go further back if \
             `quorate events --audit` shows an earlier mistake; docs/undo.md has the steps"
        );
        let mend = match streaming {
            Streaming::No => undo,
            Streaming::Yes => format!(
                "{restore}. Do not undo the delete: this Milvus has a streaming node, which would \
                 lose later rows"
            ),
            Streaming::Unknown => format!(
                "{restore}. From Milvus 2.6 on an undo would lose later rows, but with an older \
                 one you can instead {undo}"
            ),
        };
        (text, format!("{mend}; if the delete was meant, run `quorate milvus accept-loss`"))
    }
}
