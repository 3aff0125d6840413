//! The owner of the machine. It compares attestations, applies entries in order, fills the ring,
//! and answers. Whatever may take long runs on its thread, and holds up neither raft nor callers.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::storage::ApplyResponder;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::counters::Meters;
use crate::divergence::verdict::Verdicts;
use crate::divergence::witness::Seen;
use crate::error::Fault;
use crate::log::record::{Position, encode_entry, entry_bytes};
use crate::log::sled::panic_text;
use crate::machine::{EntryMeta, Machine, Reply, RestoreError, SnapshotJob};
use crate::member_status::MemberStatus;
use crate::proposal::{Attestation, Proposal};
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::types::{Answer, Body, Entry, LogId, Payload, StoredMembership, TypeConfig};

/// An entry and who waits for its answer.
pub(crate) type Work = (Entry, Option<ApplyResponder<TypeConfig>>);

/// An attestation that does not match what this member had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Suspicion {
    pub(crate) entry: Position,
    pub(crate) attester: u64,
    pub(crate) attested: u64,
    pub(crate) mine: [u8; 16],
    pub(crate) theirs: [u8; 16],
    /// True when digests differ, false when witnesses do.
    pub(crate) by_digest: bool,
}

/// How far a batch got.
pub(crate) enum Progress {
    Done,
    /// The rest begins with the entry whose attestation does not match.
    Suspicious(Suspicion, Vec<Work>),
    /// The member must stop.
    Stopped,
}

/// A state frozen for a snapshot, and where it is.
pub(crate) struct Frozen {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: StoredMembership,
    pub(crate) job: Box<dyn SnapshotJob>,
}

/// What the thread is asked.
pub(crate) enum Task {
    Apply { work: Vec<Work>, done: oneshot::Sender<Progress> },
    Freeze { done: oneshot::Sender<Frozen> },
    Restore { file: SnapshotFile, done: oneshot::Sender<Result<(), RestoreError>> },
    State { done: oneshot::Sender<(Option<LogId>, StoredMembership)> },
}

/// Tasks that may wait for the thread.
pub(crate) const QUEUE: usize = 64;
/// Each entry is judged by itself, so a follower that catches up could add up a lot of work.
const QUICK_ENTRIES_MAX: usize = 4;
const QUICK_BYTES_MAX: usize = 24 << 10;
/// For those who read the old state to let go of it.
const LET_GO_WAIT: Duration = Duration::from_secs(5);

/// The machine and what surrounds it.
pub(crate) struct Applier {
    pub(crate) machine: Box<dyn Machine>,
    pub(crate) budget: memory::Budget,
    pub(crate) status: Arc<MemberStatus>,
    pub(crate) meters: Arc<Meters>,
    pub(crate) verdicts: Arc<Verdicts>,
    pub(crate) last: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

impl Applier {
    /// Runs until all senders are gone.
    pub(crate) async fn run(shared: Arc<Mutex<Self>>, mut tasks: mpsc::Receiver<Task>) {
        while let Some(task) = tasks.recv().await {
            shared.lock().carry_out(task);
        }
    }

    fn carry_out(&mut self, task: Task) {
        match task {
            Task::Apply { work, done } => _ = done.send(self.apply(work)),
            Task::Freeze { done } => {
                let (last, membership) = (self.last, self.membership.clone());
                let job = self.machine.snapshot();
                let _ = done.send(Frozen { last, membership, job });
            }
            Task::Restore { file, done } => _ = done.send(self.restore(&file)),
            Task::State { done } => _ = done.send((self.last, self.membership.clone())),
        }
    }

    /// See [`Machine::is_quick`].
    pub(crate) fn is_quick(&self, work: &[Work]) -> bool {
        let is_quick = |(entry, _): &Work| match &entry.payload {
            Payload::Normal(Body(bytes)) => {
                Proposal::decode(bytes).is_ok_and(|it| self.machine.is_quick(it.stamp_ms, &it.body))
            }
            Payload::Blank | Payload::Membership(_) => false,
        };
        work.len() <= QUICK_ENTRIES_MAX
            && work.iter().map(|(entry, _)| entry_bytes(entry)).sum::<usize>() <= QUICK_BYTES_MAX
            && work.iter().all(is_quick)
    }

    pub(crate) fn apply(&mut self, work: Vec<Work>) -> Progress {
        let mut answers = Vec::with_capacity(work.len());
        let mut work = work.into_iter();
        let mut suspicious = None;
        while let Some((entry, responder)) = work.next() {
            if self.status.is_faulted() {
                return Progress::Stopped;
            }
            let reply = match self.one(&entry) {
                Ok(reply) => reply,
                Err(Stop::Suspicion(suspicion)) => {
                    let rest = std::iter::once((entry, responder)).chain(work).collect();
                    suspicious = Some((suspicion, rest));
                    break;
                }
                Err(Stop::Fault(fault)) => {
                    self.status.raise(fault);
                    return Progress::Stopped;
                }
            };
            if let Some(responder) = responder {
                answers.push((responder, reply));
            }
        }
        self.publish();
        for (responder, reply) in answers {
            responder.send(Answer(reply));
        }
        match suspicious {
            Some((suspicion, rest)) => Progress::Suspicious(suspicion, rest),
            None => Progress::Done,
        }
    }

    /// Views first, then waiters: who was answered finds its own write.
    fn publish(&mut self) {
        let Some(last) = self.last.as_ref().map(Position::of) else { return };
        if self.status.applied() == Some(last) {
            return;
        }
        self.machine.applied(last.index, last.term);
        self.status.applied.send_replace(Some(last));
    }

    fn one(&mut self, entry: &Entry) -> Result<Option<Reply>, Stop> {
        let position = Position::of(&entry.log_id);
        let reply = match &entry.payload {
            Payload::Blank => None,
            Payload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                self.status.learn(&self.membership);
                None
            }
            Payload::Normal(Body(bytes)) => {
                let proposal = Proposal::decode(bytes).map_err(|error| Fault::Entry {
                    index: position.index,
                    detail: error.to_string(),
                })?;
                if let Some(attest) = &proposal.attest {
                    self.compare(position, attest)?;
                }
                Some(self.body(position, &proposal, entry)?)
            }
        };
        self.last = Some(entry.log_id);
        self.meters.applied_entries.add(1);
        let seen = Seen {
            index: position.index,
            witness: self.machine.witness(),
            digest: self.machine.digest(),
        };
        self.status.ring().push(seen);
        Ok(reply)
    }

    fn compare(&self, entry: Position, attest: &Attestation) -> Result<(), Stop> {
        if attest.index >= entry.index {
            let detail = format!("it attests entry {}, which is not before it", attest.index);
            return Err(Fault::Entry { index: entry.index, detail }.into());
        }
        if self.verdicts.excuses(entry) {
            return Ok(());
        }
        let suspicion = |attested, mine, theirs, by_digest| {
            let attester = attest.member;
            Stop::Suspicion(Suspicion { entry, attester, attested, mine, theirs, by_digest })
        };
        let ring = self.status.ring();
        match ring.at(attest.index) {
            None => self.meters.attestations_skipped.add(1),
            Some(seen) if seen.witness == attest.witness => self.meters.attestations_checked.add(1),
            Some(seen) => {
                return Err(suspicion(attest.index, seen.witness, attest.witness, false));
            }
        }
        let Some((index, theirs)) = attest.digest else { return Ok(()) };
        match ring.at(index).map(|seen| seen.digest) {
            Some(mine) if mine != theirs => Err(suspicion(index, mine, theirs, true)),
            Some(_) => Ok(()),
            None => {
                self.meters.attestations_skipped.add(1);
                Ok(())
            }
        }
    }

    fn body(
        &mut self,
        position: Position,
        proposal: &Proposal,
        entry: &Entry,
    ) -> Result<Reply, Stop> {
        let Position { index, term } = position;
        let meta = EntryMeta { index, term, stamp_ms: proposal.stamp_ms };
        let machine = &mut self.machine;
        let applied = catch_unwind(AssertUnwindSafe(|| machine.apply(&meta, &proposal.body)));
        let fault = match applied {
            Ok(Ok(reply)) => return Ok(reply),
            Ok(Err(fault @ Fault::Memory(_))) => return Err(fault.into()),
            Ok(Err(fault)) => fault,
            Err(panic) => Fault::Panicked { index, detail: panic_text(panic.as_ref()) },
        };
        let record = hex::encode(encode_entry(entry));
        let text = format!("{fault}\nentry {index} of term {term}, as a record:\n{record}\n");
        self.verdicts.diagnose(&format!("diagnosis-{index}.txt"), &text);
        Err(fault.into())
    }

    fn restore(&mut self, file: &SnapshotFile) -> Result<(), RestoreError> {
        let meta = file.head.meta.meta()?;
        let last = meta.last_log_id.ok_or_else(|| RestoreError::Damaged("no position".into()))?;
        let mut sections = file.sections()?;
        let (index, term) = (file.info.index, file.info.term);
        // The file was verified when it was opened, and is kept: a restart would load it too.
        if self.last.is_some() {
            self.vacate(index);
        }
        let machine = &mut self.machine;
        let restored =
            catch_unwind(AssertUnwindSafe(|| machine.restore(index, term, &mut sections)));
        restored.unwrap_or_else(|panic| {
            Err(RestoreError::Refused(format!("it panicked: {}", panic_text(panic.as_ref()))))
        })?;
        let (witness, digest) = (self.machine.witness(), self.machine.digest());
        if witness != file.head.witness || digest != file.head.digest {
            return Err(RestoreError::Refused(format!(
                "the state has digest {} and witness {}, the file says {} and {}",
                hex::encode(digest),
                hex::encode(witness),
                hex::encode(file.head.digest),
                hex::encode(file.head.witness)
            )));
        }
        self.last = Some(last);
        self.membership = meta.last_membership;
        self.status.learn(&self.membership);
        self.status.ring().restart(Seen { index, witness, digest });
        self.publish();
        self.status.is_installing.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// A member has room for one state only.
    fn vacate(&mut self, index: u64) {
        self.status.is_installing.store(true, Ordering::Relaxed);
        self.machine.vacate();
        tracing::info!(index, "serving no client until a snapshot is installed");
        // In a simulation the readers run on this thread.
        let is_simulated = net::host::is_simulated();
        self.budget.end_readers(if is_simulated { Duration::ZERO } else { LET_GO_WAIT });
    }
}

enum Stop {
    Suspicion(Suspicion),
    Fault(Fault),
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}
