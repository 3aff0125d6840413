//! Undo: finds the past keys, has `milvus_guard` plan, and takes the steps into the log.

use std::hash::{DefaultHasher, Hash, Hasher};

use memory::{Budget, PROGRAM_BYTES, Reader, Shortage};
use milvus_guard::undo::Plan;
use net::host::spawn_blocking;
use proto::v1;
use proto::v1::stage_undo_request::Step;
use remedy::command;
use state::State;
use state::command::Command;
use state::epoch::Revision;
use state::ids::{RequestId, Text};
use state::keys::Keys;
use state::keys::command::KeysCommand;
use state::keys::record::KeyRevision;
use state::keys::staged::Needs;
use state::keys::undo::{Commit, Reversal, UndoStep};
use tonic::{Code, Status};

use super::rewind;
use crate::read::until_ended;
use crate::{ApiContext, convert, status};

const SMALLEST: &str = "the smallest member";
const MORE_OR_LESS: &str = "Give the members more memory, or take back a part with --prefix";

impl ApiContext {
    pub(crate) async fn undo(&self, asked: v1::UndoRequest) -> Result<v1::UndoResponse, Status> {
        let (write, scope) = (asked.write.unwrap_or_default(), asked.scope.unwrap_or_default());
        convert::text("reason", &asked.reason)?;
        let term = self.writes.leader_term().await?.term;
        let _turn = self.forecast_turn().await?;
        let before = Revision(scope.revision.saturating_sub((!scope.back_to).into()));
        let reader = self.core.budget.reader();
        let (mut plan, needs, (revision, is_repeated)) = until_ended(&reader, async {
            let (then, after) = self.ends(&scope).await?;
            let present = self.reads.view(None).await?.state;
            let request_id = write.request_id.as_ref().try_into().map(RequestId);
            let seen = (present.revision(), request_id.is_ok_and(|id| present.remembers(&id)));
            let budget = self.core.budget.clone();
            reader.note_progress();
            let planned = spawn_blocking(move || {
                let after = after.as_ref().unwrap_or(present.keys());
                let _share = budget.take_for_job(Plan::planning_bytes(&scope, &then, after))?;
                let plan = Plan::new(&scope, &then, after, &present);
                let needs = plan.needs(present.keys());
                Ok((plan, needs, seen))
            });
            planned.await.map_err(|_| status::stopping())?.map_err(|shortage: Shortage| {
                status::memory_short(format!("{shortage}; divide the undo with --prefix"))
            })
        })
        .await?;
        reader.note_progress();
        if plan.summary.obstacle.is_empty() && !is_repeated {
            let lack = self.make_room(needs).await.err();
            plan.summary.obstacle = lack.map(|lack| too_large(&lack, before)).unwrap_or_default();
        }
        let mut answer = v1::UndoResponse { plan: Some(plan.summary.clone()), receipt: None };
        if write.validate_only {
            return Ok(answer);
        }
        if is_repeated {
            // The first answer was lost. Apply knows the id, and only names that revision.
            let again =
                self.write_step(Some(write), 0, converted(Step::Commit(Default::default()))?);
            return Ok(v1::UndoResponse { receipt: Some(again.await?), ..answer });
        }
        if !plan.summary.obstacle.is_empty() {
            return Err(status::precondition("UNDO_REFUSED", plan.summary.obstacle));
        }
        let mut run = DefaultHasher::new();
        (term.0, revision.0).hash(&mut run);
        let (run, mut reader) = (run.finish(), Some(reader));
        for step in plan.into_steps(&asked.reason) {
            // The plan holds nothing by then.
            reader.take_if(|_| matches!(step, Step::Commit(_)));
            if reader.as_ref().is_some_and(Reader::is_ended) {
                self.abort(Some(write), run).await;
                return Err(status::reader_ended());
            }
            reader.iter().for_each(Reader::note_progress);
            answer.receipt = Some(self.undo_step(Some(write.clone()), run, step).await?);
        }
        Ok(answer)
    }

    pub(crate) async fn undo_step(
        &self,
        write: Option<v1::WriteOptions>,
        run: u64,
        step: Step,
    ) -> Result<v1::WriteReceipt, Status> {
        self.writes.leader_term().await?;
        let step = converted(step)?;
        let bytes = match &step {
            UndoStep::Stage(changes) => changes.iter().map(|(key, it)| it.bytes(key) * 3).sum(),
            UndoStep::Commit(_) | UndoStep::Abort => {
                let state = self.core.views.now().state;
                let counted = spawn_blocking(move || state.keys().undo_commit_bytes());
                counted.await.map_err(|_| status::stopping())?
            }
        };
        let written = match self.make_room(Needs { bytes, planned_bytes: 0 }).await {
            Ok(()) => self.write_step(write.clone(), run, step).await,
            Err(lack) => {
                Err(status::memory_short(format!("{lack}; divide the undo with --prefix")))
            }
        };
        let code = written.as_ref().err().map(Status::code);
        if matches!(code, Some(Code::FailedPrecondition | Code::ResourceExhausted)) {
            self.abort(write, run).await;
        }
        written
    }

    async fn write_step(
        &self,
        write: Option<v1::WriteOptions>,
        run: u64,
        step: UndoStep,
    ) -> Result<v1::WriteReceipt, Status> {
        self.writes.write_seen(write, Command::Keys(KeysCommand::Undo { run, step })).await
    }

    async fn abort(&self, write: Option<v1::WriteOptions>, run: u64) {
        let _expires_otherwise = self.write_step(write, run, UndoStep::Abort).await;
    }

    /// Checks that every member can allocate so much, if need be without the past states here.
    async fn make_room(&self, needs: Needs) -> Result<(), String> {
        if self.has_room(Needs { planned_bytes: 0, ..needs }).is_ok() {
            return Ok(());
        }
        self.reads.archive.give_way().await;
        self.has_room(needs)
    }

    /// No share is kept: apply takes the memory at once, and it would then count twice.
    fn has_room(&self, Needs { bytes, planned_bytes }: Needs) -> Result<(), String> {
        let (budget, state) = (&self.core.budget, self.core.views.now().state);
        let own = budget.usage().used_bytes.saturating_sub(planned_bytes);
        if budget.take_for_job(bytes.saturating_sub(planned_bytes)).is_err() {
            return Err(lack(bytes, "the leader", own, budget.limit().unwrap_or_default()));
        }
        // The others hold the same state, but not what this member keeps because it has more room.
        let used = own.min(used_by(&state));
        let told = self.core.raft.probed().memory_bytes.into_iter();
        let told = told.map(|(member, limit)| (format!("member {member}"), limit));
        let logged = state.member_memory().map(|it| (String::from(SMALLEST), it.0));
        told.chain(logged)
            .filter(|it| budget.limit().is_none_or(|own| it.1 < own))
            .try_for_each(|(who, limit)| fits(bytes, &who, used, limit))
    }

    /// The keys to go back to, and those after the one revision that is undone.
    async fn ends(&self, scope: &v1::UndoScope) -> Result<(Keys, Option<Keys>), Status> {
        let first = scope.revision.saturating_add(scope.back_to.into());
        if first < 2 {
            return Err(status::bad_field("revision", scope.revision, "there were no keys yet"));
        }
        let present = self.reads.view(None).await?.state;
        let ends = [scope.revision, first - 1].map(Revision);
        if let Some([named, then]) = rewind::keys_at(&self.core, &present, ends).await? {
            return Ok((then, (!scope.back_to).then_some(named)));
        }
        drop(present);
        let named = self.keys_at(scope.revision).await?;
        Ok(if scope.back_to {
            (named, None)
        } else {
            (self.keys_at(first - 1).await?, Some(named))
        })
    }

    async fn keys_at(&self, revision: u64) -> Result<Keys, Status> {
        Ok(self.reads.archive.state(Revision(revision)).await?.keys().clone())
    }
}

/// Why the group that has this state lacks the memory for an undo that was planned outside it.
#[must_use]
pub fn obstacle(plan: &Plan, state: &State) -> Option<String> {
    let (bytes, limit) = (plan.needs(state.keys()).bytes, state.member_memory()?.0);
    let lack = fits(bytes, SMALLEST, used_by(state), limit).err().filter(|_| bytes > 0)?;
    Some(format!("{lack}. {MORE_OR_LESS}"))
}

/// What a member with this state uses, about.
fn used_by(state: &State) -> u64 {
    state.weight() + state.keys().history_size().1 + PROGRAM_BYTES
}

fn fits(bytes: u64, who: &str, used: u64, limit: u64) -> Result<(), String> {
    let share = Budget::new(Some(limit)).take_for_job(used + bytes);
    share.map(drop).map_err(|_| lack(bytes, who, used, limit))
}

fn lack(bytes: u64, who: &str, used: u64, limit: u64) -> String {
    let [needs, used, limit] = [bytes, used, limit].map(|it| it.div_ceil(1 << 20));
    format!(
        "this undo needs {needs} MiB of free memory on every member, but {who} uses {used} of its \
         {limit} MiB"
    )
}

fn too_large(lack: &str, before: Revision) -> String {
    format!(
        "{lack}. {MORE_OR_LESS}. Or save the state from before with {}, and restore it",
        command!("quorate backup save FILE --at {}", before)
    )
}

fn converted(step: Step) -> Result<UndoStep, Status> {
    let change = |v1::UndoChange { key, value, replaces }| {
        let (value, replaces) = (value.as_deref().map(Into::into), replaces.map(KeyRevision));
        (key.as_ref().into(), Reversal { value, replaces })
    };
    Ok(match step {
        Step::Changes(given) => UndoStep::Stage(given.changes.into_iter().map(change).collect()),
        Step::Commit(given) => UndoStep::Commit(Commit {
            count: given.count,
            overwrites: given.overwrite,
            subject: Text::cut(&given.subject),
            reason: convert::text("reason", &given.reason)?,
        }),
    })
}
