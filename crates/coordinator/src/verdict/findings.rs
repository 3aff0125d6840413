//! What a verdict consists of: what was found, and for which reason.

use std::collections::{BTreeMap, BTreeSet};

use remedy::Remedy;
use state::Size;
use state::ids::CollectionId;

use super::pods::Pod;
use super::quorum;
use super::reasons::{Definition, Severity};

/// Findings of one reason that are put into words; further ones are only counted.
const LISTED_MAX: usize = 100;
/// Further collections that are named in the line of a cause.
const NAMED_MAX: usize = 5;

type Reason = &'static Definition;

/// Something that is wrong, and what mends it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub reason: Reason,
    pub text: String,
    pub remedy: Remedy,
}

/// Everything that was found.
#[derive(Debug, Default)]
pub struct Verdict {
    found: BTreeMap<Reason, Found>,
    pod: Option<Pod>,
    /// How far the continuous backup is, if there is one.
    pub backup: Option<proto::members::Backup>,
}

/// A finding about one collection, which others may have for the same cause.
#[derive(Debug)]
pub struct Shared<'a> {
    /// Findings of one reason are told in one line if this is the same.
    pub cause: String,
    pub collection: CollectionId,
    pub name: &'a str,
    pub missing_bytes: u64,
}

#[derive(Debug, Default)]
struct Found {
    count: usize,
    listed: Vec<Finding>,
    /// In the order in which they were found.
    causes: Vec<Cause>,
    /// Findings whose cause is not among those.
    unlisted: usize,
}

#[derive(Debug)]
struct Cause {
    /// None: nothing else can share it.
    key: Option<String>,
    first: Finding,
    collections: BTreeSet<CollectionId>,
    /// Of the first few after the first.
    names: Vec<String>,
    missing_bytes: u64,
}

impl Cause {
    fn finding(&self) -> Finding {
        let mut finding = self.first.clone();
        let (others, names) = (self.collections.len().saturating_sub(1), self.names.join(", "));
        let likewise = match others {
            0 => return finding,
            1..=NAMED_MAX => format!("; the same goes for {names}"),
            _ => format!("; the same goes for {others} more collections, such as {names}"),
        };
        finding.text.push_str(&likewise);
        if self.missing_bytes > 0 {
            finding.text =
                format!("{}; in all, {} are missing", finding.text, Size(self.missing_bytes));
        }
        finding
    }
}

impl Verdict {
    /// Without findings so far. In a pod, remedies are commands of `kubectl` and `helm`.
    #[must_use]
    pub fn in_pod(pod: Option<Pod>) -> Self {
        Self { pod, ..Self::default() }
    }

    #[must_use]
    pub const fn pod(&self) -> Option<&Pod> {
        self.pod.as_ref()
    }

    /// Counts a finding; `words` gives its text and remedy, if it is listed.
    pub fn add<T, R>(&mut self, reason: impl Into<Reason>, words: impl FnOnce() -> (T, R))
    where
        T: Into<String>,
        R: Into<Remedy>,
    {
        self.record(reason.into(), None, words);
    }

    /// The same for a finding that many collections may have.
    pub fn add_shared<T, R>(
        &mut self,
        reason: impl Into<Reason>,
        of: Shared<'_>,
        words: impl FnOnce() -> (T, R),
    ) where
        T: Into<String>,
        R: Into<Remedy>,
    {
        self.record(reason.into(), Some(of), words);
    }

    fn record<T, R>(
        &mut self,
        reason: Reason,
        of: Option<Shared<'_>>,
        words: impl FnOnce() -> (T, R),
    ) where
        T: Into<String>,
        R: Into<Remedy>,
    {
        let lacks_quorum = quorum::is_missing(self);
        let found = self.found.entry(reason).or_default();
        found.count += 1;
        let has_room = found.causes.len() < LISTED_MAX;
        let key = of.as_ref().map(|it| &it.cause);
        let known = found.causes.iter_mut().find(|it| key.is_some() && it.key.as_ref() == key);
        let is_first = known.is_none() && has_room;
        match known.zip(of.as_ref()) {
            Some((cause, of)) => {
                cause.missing_bytes = cause.missing_bytes.saturating_add(of.missing_bytes);
                if cause.collections.insert(of.collection) && cause.names.len() < NAMED_MAX {
                    cause.names.push(of.name.to_owned());
                }
            }
            None => found.unlisted += usize::from(!has_room),
        }
        if found.count > LISTED_MAX && !is_first {
            return;
        }
        let (text, remedy) = words();
        let mut remedy = quorum::possible(remedy.into(), lacks_quorum, reason);
        if let Some(pod) = &self.pod {
            remedy = pod.run_here(remedy);
        }
        let first = Finding { reason, text: text.into(), remedy };
        found.listed.extend((found.count <= LISTED_MAX).then(|| first.clone()));
        found.causes.extend(is_first.then(|| Cause {
            first,
            collections: of.iter().map(|it| it.collection).collect(),
            names: Vec::new(),
            missing_bytes: of.as_ref().map_or(0, |it| it.missing_bytes),
            key: of.map(|it| it.cause),
        }));
    }

    /// For whoever knows more about this reason than the one who found it.
    pub fn withdraw(&mut self, reason: impl Into<Reason>) {
        self.found.remove(reason.into());
    }

    /// Of the gravest finding; none: there are notes at most.
    pub fn severity(&self) -> Option<Severity> {
        self.found.keys().map(|reason| reason.severity).max().filter(|it| *it > Severity::Note)
    }

    /// Whether everything works; there may be warnings.
    pub fn is_healthy(&self) -> bool {
        self.severity() <= Some(Severity::Warning)
    }

    pub fn count(&self, reason: impl Into<Reason>) -> usize {
        self.found.get(reason.into()).map_or(0, |found| found.count)
    }

    /// The findings, gravest first.
    pub fn into_findings(self) -> impl Iterator<Item = Finding> {
        self.found.into_iter().flat_map(|(reason, Found { count, listed, .. })| {
            listed.into_iter().chain(more(reason, count.saturating_sub(LISTED_MAX)))
        })
    }

    /// The same, but one for all collections that have the same cause.
    pub fn causes(&self) -> impl Iterator<Item = Finding> {
        self.found.iter().flat_map(|(reason, found)| {
            found.causes.iter().map(Cause::finding).chain(more(reason, found.unlisted))
        })
    }
}

fn more(reason: Reason, count: usize) -> Option<Finding> {
    let remedy = Remedy::from("as for those above");
    (count > 0).then(|| Finding { reason, text: format!("and {count} more"), remedy })
}
