//! Copies an etcd that is being written to. Before each page the changes up to its revision are
//! applied to the keys before it, so the group always has the source's first keys at one revision.

use bytes::Bytes;
use client::proto::ImportPhase;
use console::{Code, Failure, Output};

use crate::changes::Changes;
use crate::orphans::Orphans;
use crate::pages::{Pages, Span};
use crate::source::Source;
use crate::survey::{Survey, check_size, check_sizes};
use crate::target::{Target, behind, unequal};

const ATTEMPTS: usize = 5;

/// Why a pass ends early.
pub(crate) enum Setback {
    /// Changes that the group lacks are gone.
    Compacted,
    /// A former value is gone, which only the fingerprint needs.
    Forgotten,
    /// A change cannot be stored, but its key may be smaller or gone by now.
    TooLarge(Failure),
    Unequal,
    Failed(Failure),
}

impl From<Failure> for Setback {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<Setback> for Failure {
    fn from(setback: Setback) -> Self {
        match setback {
            Setback::Compacted | Setback::Forgotten => Self::new(
                Code::Unavailable,
                "etcd has compacted changes before they were copied: repeat the command, and \
                 compact less often if it happens again",
            ),
            Setback::Unequal => unequal("keys"),
            Setback::TooLarge(failure) | Setback::Failed(failure) => failure,
        }
    }
}

/// Which keys are done.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    UpTo(Bytes),
    All,
}

impl Reach {
    fn has(&self, key: &Bytes) -> bool {
        match self {
            Self::UpTo(last) => key <= last,
            Self::All => true,
        }
    }
}

pub(crate) struct Copier<'a> {
    source: &'a Source,
    changes: Changes,
    copied: Reach,
    /// Always from the first key on, so a command that resumes checks what earlier ones copied.
    surveyed: Reach,
    pub(crate) survey: Survey,
}

impl<'a> Copier<'a> {
    /// Returns once the group has been found equal to the source at a recent revision.
    pub(crate) async fn copy(
        source: &'a Source,
        target: &mut Target,
        output: &Output,
    ) -> Result<Self, Failure> {
        let (mut resumes, mut was_unequal) = (true, false);
        for _ in 0..ATTEMPTS {
            match Self::pass(source, target, std::mem::replace(&mut resumes, true), output).await {
                Ok(copier) => return Ok(copier),
                Err(Setback::Compacted) => {
                    output.note("etcd has compacted changes that were not copied: starting over");
                    resumes = false;
                }
                Err(Setback::TooLarge(_)) => {
                    check_sizes(&Survey::take(source, &[Span::ALL], None, output).await?.sizes)?;
                    output.note("a former value is too large to be copied: starting over");
                    resumes = false;
                }
                Err(Setback::Forgotten) => output.note("etcd was compacted: reading it again"),
                // etcd tells a wrong former value of a key that one revision changes twice.
                Err(Setback::Unequal) if !std::mem::replace(&mut was_unequal, true) => {
                    output.note("the fingerprints differ: reading all keys again");
                }
                Err(setback @ (Setback::Unequal | Setback::Failed(_))) => {
                    return Err(setback.into());
                }
            }
        }
        Err(Setback::Compacted.into())
    }

    async fn pass(
        source: &'a Source,
        target: &mut Target,
        resumes: bool,
        output: &Output,
    ) -> Result<Self, Setback> {
        // Only what was copied beside a watch is of one revision.
        let resumes = resumes && target.describe().await?.through > 0;
        let group = target.begin(source.cluster_id, resumes).await?;
        let (_, revision) = Span::ALL.count(source).await?;
        source.orphans.replace(Orphans::new(revision, source.lease_ids().await?));
        if group.through == 0 {
            target.through = revision;
        }
        let is_listed = group.phase() != ImportPhase::Listing;
        let mut copier = Self {
            source,
            changes: Changes::after(target.through, source).await?,
            copied: if is_listed { Reach::All } else { Reach::UpTo(group.last_key) },
            surveyed: Reach::UpTo(Bytes::new()),
            survey: Survey::default(),
        };
        copier.list(target, output).await?;
        if !is_listed {
            target.listed().await?;
        }
        copier.compare(target).await?;
        Ok(copier)
    }

    async fn list(&mut self, target: &mut Target, output: &Output) -> Result<(), Setback> {
        let (source, mut pages) = (self.source, Pages::of(&[Span::ALL]));
        let mut next = pages.next(source).await?;
        while let Some(page) = next {
            let take = async {
                self.follow(page.header.unwrap_or_default().revision, target).await?;
                let done = if self.copied > self.surveyed { "compared" } else { "copied" };
                self.survey.tell(done, page.count, output);
                let last = page.kvs.last().filter(|_| page.more);
                self.surveyed = last.map_or(Reach::All, |last| Reach::UpTo(last.key.clone()));
                for pair in page.kvs {
                    self.survey.add(&pair);
                    if !self.copied.has(&pair.key) {
                        target.push(0, pair).await?;
                    }
                }
                self.copied = self.copied.clone().max(self.surveyed.clone());
                Ok::<_, Setback>(())
            };
            // Neither is cancelled: a step that is cut short may or may not have counted.
            let (read, taken) = tokio::join!(pages.next(source), take);
            taken?;
            next = read?;
        }
        Ok(())
    }

    async fn follow(&mut self, until: i64, target: &mut Target) -> Result<(), Setback> {
        if until < target.through {
            return Err(behind(until, target.through).into());
        }
        while let Some((order, event)) = self.changes.next(until, self.source).await? {
            let pair = event.kv.unwrap_or_default();
            check_size(&pair).map_err(Setback::TooLarge)?;
            if self.surveyed.has(&pair.key) {
                if pair.version != 1 {
                    let mut former = event.prev_kv.ok_or(Setback::Forgotten)?;
                    self.source.orphans.borrow_mut().detach(&mut former);
                    self.survey.remove(&former);
                }
                if pair.version != 0 {
                    self.survey.add(&pair);
                }
            }
            target.through = target.through.max(pair.mod_revision.saturating_sub(1));
            if self.copied.has(&pair.key) {
                target.push(order, pair).await?;
            }
        }
        (target.through, self.survey.revision) = (until, until);
        Ok(())
    }

    /// Brings the group to where the source is now.
    pub(crate) async fn catch_up(&mut self, target: &mut Target) -> Result<(), Setback> {
        let (count, revision) = Span::ALL.count(self.source).await?;
        self.follow(revision, target).await?;
        target.flush().await?;
        if count == self.survey.keys.count { Ok(()) } else { Err(Setback::Unequal) }
    }

    /// The same, and compares all keys there.
    pub(crate) async fn compare(&mut self, target: &mut Target) -> Result<(), Setback> {
        self.catch_up(target).await?;
        if target.has(self.survey.keys).await? {
            return Ok(());
        }
        // Fails if the cause is that another command has taken over.
        target.flush().await?;
        Err(Setback::Unequal)
    }
}
