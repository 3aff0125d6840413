//! What is learnt of the source's keys as they pass, without keeping them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use console::{Failure, Output};
use etcd_file::Sizes;
use proto::mvccpb::KeyValue;
use state::keys::Fingerprint;
use state::keys::milvus::meta_root;

use crate::conflict;
use crate::pages::{Pages, Span};
use crate::source::Source;
use crate::target::Target;

pub(crate) const SHRINK: &str = "Delete or shrink it in etcd, and repeat the command";
const TELL_EVERY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) keys: Fingerprint,
    /// What they take of a member's memory.
    pub(crate) weight: u64,
    pub(crate) revision: i64,
    /// Meta roots.
    pub(crate) milvus: BTreeSet<Vec<u8>>,
    /// Of all that have passed, even if they are gone by now.
    pub(crate) sizes: Sizes,
    /// How many keys each has.
    leases: BTreeMap<i64, u64>,
    told_at: Option<Instant>,
}

impl Survey {
    /// Lists keys without following their changes, and copies them if there is a target.
    pub(crate) async fn take(
        source: &Source,
        spans: &[Span],
        mut target: Option<&mut Target>,
        output: &Output,
    ) -> Result<Self, Failure> {
        let (mut survey, mut pages) = (Self::default(), Pages::of(spans));
        while let Some(page) = pages.next(source).await? {
            survey.tell(if target.is_some() { "copied" } else { "read" }, page.count, output);
            survey.revision = page.header.unwrap_or_default().revision;
            page.kvs.iter().for_each(|pair| survey.add(pair));
            let Some(target) = &mut target else { continue };
            for pair in page.kvs {
                target.push(0, pair).await?;
            }
        }
        Ok(survey)
    }

    pub(crate) fn add(&mut self, pair: &KeyValue) {
        self.keys = self.keys.with(fingerprint(pair));
        self.weight = self.weight.saturating_add(weight(pair));
        self.sizes.add(&pair.key, pair.value.len());
        self.milvus.extend(meta_root(&pair.key).map(Vec::from));
        if pair.lease != 0 {
            *self.leases.entry(pair.lease).or_default() += 1;
        }
    }

    pub(crate) fn remove(&mut self, pair: &KeyValue) {
        self.keys = self.keys.without(fingerprint(pair));
        self.weight = self.weight.saturating_sub(weight(pair));
        if let Some(root) = meta_root(&pair.key) {
            self.milvus.remove(root);
        }
        if let Some(keys @ 2..) = self.leases.remove(&pair.lease) {
            self.leases.insert(pair.lease, keys - 1);
        }
    }

    /// Those that keys have.
    pub(crate) fn leases(&self) -> impl Iterator<Item = i64> {
        self.leases.keys().copied()
    }

    /// Progress in lines, which the log of a job shows too.
    pub(crate) fn tell(&mut self, done: &str, left: i64, output: &Output) {
        if self.told_at.get_or_insert_with(Instant::now).elapsed() >= TELL_EVERY {
            let count = self.keys.count;
            output.note(&format!("{done} {count} of {} keys", count.saturating_add_signed(left)));
            self.told_at = Some(Instant::now());
        }
    }
}

/// Fails if the group cannot store one of them.
pub(crate) fn check_sizes(sizes: &Sizes) -> Result<(), Failure> {
    sizes.check().map_err(|why| conflict(format!("{why}. {SHRINK}")))
}

pub(crate) fn check_size(pair: &KeyValue) -> Result<(), Failure> {
    let mut sizes = Sizes::default();
    sizes.add(&pair.key, pair.value.len());
    check_sizes(&sizes)
}

fn weight(pair: &KeyValue) -> u64 {
    state::weight::of_key(&pair.key, &pair.value, pair.lease != 0)
}

fn fingerprint(pair: &KeyValue) -> Fingerprint {
    let numbers = [pair.create_revision, pair.mod_revision, pair.version, pair.lease];
    Fingerprint::of_key(&pair.key, &pair.value, numbers)
}
