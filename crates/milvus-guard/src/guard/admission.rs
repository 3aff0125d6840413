//! The writes by which a Milvus starts, and what the rule makes of each: it passes, waits until its
//! garbage collection is off, or is refused.

use std::time::Duration;

use coordinator::Core;
use proto::etcdserverpb::RangeRequest;
use remedy::remedy;
use state::State;
use state::keys::command::{Operand, Operation, Put, Transaction};
use state::keys::milvus::consent::is_under;
use state::keys::milvus::lost_logs::LogKey;
use state::keys::milvus::{QUEUE_TYPE, collector_root, meta_root, root_path};
use tokio::time::{Instant, sleep};
use tonic::Status;
use tracing::{info, warn};

use super::readers::{self, Step};
use super::{Guard, Port, Sight, refusal, write};
use crate::losses::Finding;
use crate::rule::{Cause, Doubt, Evidence, Ruling};
use crate::session::is_of_active_coordinator;
use crate::words::shown;
use crate::{advice, deleted_pause, missed, reserve, standstill, waiting};

/// How long starts wait for a backup or a storage that has not answered yet.
const BACKUP_WAIT: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(100);
const REFUSED_READ_DELAY: Duration = Duration::from_secs(1);
/// The settings that Milvus is known to pin, the second from 3.0.1 on. Any other name could be of
/// another program, so it is accepted; on its own it blocks no import and begins no backup.
const PINNED: [&[u8]; 2] = [QUEUE_TYPE, b"config/kafkaproducermessagemaxbytes"];

/// A put that belongs to a start.
enum Begin<'a> {
    /// Milvus creates its counter of server ids, and ignores a failure.
    Counter(&'a [u8]),
    /// It takes an id, and exits if it cannot.
    Id(&'a [u8], &'a [u8]),
    /// A coordinator becomes active. A standby reads the segments only then.
    Coordinator(&'a Put),
    /// From 2.6.14 on it pins settings under this root path before anything else.
    Setting(&'a [u8]),
    /// Woodpecker creates a key, also under a running Milvus whose channel moves.
    Log(&'a [u8]),
}

impl Guard {
    /// Holds or refuses a write of a Milvus that would destroy files.
    ///
    /// # Errors
    /// The refusal, with its cause and remedy; or the group cannot answer.
    pub async fn admit(&self, port: &dyn Port, transaction: &Transaction) -> Result<(), Status> {
        for begin in begins(transaction) {
            Box::pin(self.admit_one(port, begin)).await?;
        }
        Ok(())
    }

    /// A refused Milvus reads its missing `session/id` in a tight loop and logs every try, even
    /// after consent is given. One that was admitted has created the key before it reads.
    #[must_use]
    pub fn delay_of(&self, core: &Core, asked: &RangeRequest) -> Option<Duration> {
        meta_root(&asked.key).filter(|_| asked.range_end.is_empty())?;
        let state = core.views.now().state;
        let keys = state.keys();
        let is_guarded = self.needs_consent(keys) || keys.allows_new_milvus();
        (is_guarded && keys.get(&asked.key).is_none()).then_some(REFUSED_READ_DELAY)
    }

    async fn admit_one(&self, port: &dyn Port, begin: Begin<'_>) -> Result<(), Status> {
        match begin {
            Begin::Counter(root) => self.admit_new(port, root).await,
            Begin::Id(root, id) => self.admit_start(port, root, Step::TakesId(id)).await,
            Begin::Coordinator(put) => {
                if let Some(root) = collector_root(&put.key) {
                    self.admit_start(port, root, Step::Collects).await?;
                }
                super::coordinators::admit(port, put).await
            }
            Begin::Setting(path) => {
                // Were it refused only afterwards, this key would override a corrected setting.
                let state = port.fresh().await?.state;
                if state.keys().milvus_roots().any(|root| is_under(root, path)) {
                    return Ok(());
                }
                // Its meta root is not known yet. Any other than the default would be new as well.
                self.admit_new(port, &[path, b"meta"].concat()).await
            }
            Begin::Log(key) => {
                let state = port.core().views.now().state;
                if let Some(root) = state.keys().lost_log_key_of(key) {
                    return Err(self.hold(port.core(), &state, root, Cause::Loss).await);
                }
                // It may close the reserved segments: a refusal of that would leave files on
                // which it crashes.
                let is_new = |log: &[u8]| {
                    key.strip_prefix(log).is_some_and(|it| it.starts_with(b"/segments/"))
                        && state.keys().get(key).is_none()
                };
                let unchecked = reserve::unchecked(state.keys()).find(|it| is_new(it.0));
                unchecked.map_or(Ok(()), |(_, root)| {
                    Err(held(port.core(), &self.unchecked(state.keys(), root)))
                })
            }
        }
    }

    /// For the writes that would make an unknown Milvus a known one.
    async fn admit_new(&self, port: &dyn Port, root: &[u8]) -> Result<(), Status> {
        let state = port.fresh().await?.state;
        if state.keys().is_milvus(root) {
            return Ok(());
        }
        if let Ruling::Hold(cause) = self.ruling(&state, root, true) {
            return Err(self.hold(port.core(), &state, root, cause).await);
        }
        if !state.keys().allows_new_milvus_at(root) {
            let root = shown(root);
            warn!(root, "a Milvus starts without metadata; {}", super::findings::DELETES);
        }
        Ok(())
    }

    /// Asks the rule again and again, since the backup may answer and the pause end meanwhile.
    async fn admit_start(
        &self,
        port: &dyn Port,
        root: &[u8],
        step: Step<'_>,
    ) -> Result<(), Status> {
        let (core, mut reading) = (port.core(), readers::Wait::new(root, step));
        loop {
            let sight = self.backups.sight(core).await;
            let has_seen_files = self.ask_about_files(core, root).await;
            let view = port.fresh().await?;
            let (now, state) = (core.time(&view), view.state);
            let is_compared = self.is_compared(sight, &state, root) && has_seen_files;
            let doubt = match self.ruling(&state, root, is_compared) {
                Ruling::Start => return Ok(()),
                Ruling::Hold(Cause::Unchecked) if !has_seen_files && self.may_wait_for_backup() => {
                    drop(state);
                    sleep(LOOK_EVERY).await;
                    continue;
                }
                Ruling::Hold(cause) => return Err(self.hold(core, &state, root, cause).await),
                Ruling::Pause(doubt) => doubt,
            };
            let (keys, path) = (state.keys(), root_path(root));
            let is_awaited = waiting::paused_at(keys, path).is_some();
            if doubt == Doubt::BackupUnseen && !is_awaited && self.may_wait_for_backup() {
                // The answer may still be a hold, which also saves Woodpecker's log.
            } else if is_awaited || keys.cleanup_paused_at(path).is_some() {
                if let Some(note) = standstill::note(&state, root, now) {
                    write(core, note).await?;
                }
                if reading.is_over(core).await? {
                    return Ok(());
                }
            } else if let Some(pause) = match doubt {
                Doubt::BackupUnseen => waiting::pause(keys, path),
                Doubt::Fork => missed::record(&state, &[], root),
                Doubt::Restored => deleted_pause::renewal(keys, root),
            } {
                info!(root = shown(root), ?doubt, "pausing the garbage collection of Milvus");
                write(core, pause).await?;
            }
            drop(state);
            sleep(LOOK_EVERY).await;
        }
    }

    fn ruling(&self, state: &State, root: &[u8], is_compared: bool) -> Ruling {
        let found = Evidence::of(state, root, is_compared);
        let has_consent = found.has_consent || !self.needs_consent(state.keys());
        Evidence { has_consent, ..found }.ruling()
    }

    fn is_compared(&self, sight: Sight, state: &State, root: &[u8]) -> bool {
        let mut seen = self.seen.lock();
        match sight {
            Sight::NoBackup => return true,
            Sight::Unseen => {}
            Sight::Seen(ahead) => *seen = Some(ahead),
        }
        seen.as_ref().is_some_and(|all| all.iter().all(|it| missed::is_recorded(state, it, root)))
    }

    /// The processes of one Milvus share the wait.
    fn may_wait_for_backup(&self) -> bool {
        self.waiting_since.lock().get_or_insert_with(Instant::now).elapsed() < BACKUP_WAIT
    }

    async fn hold(&self, core: &Core, state: &State, root: &[u8], cause: Cause) -> Status {
        let found = match cause {
            Cause::NoKeys => {
                *self.refused.lock() = Some(root.into());
                return refusal(core, advice::no_keys(state, root));
            }
            Cause::Loss => self.losses(core, state, crate::names::key(root, "")).await.pop(),
            Cause::Outdated => {
                let missed = missed::of(state, root).filter(|it| !it.is_outrun(state));
                missed
                    .max_by_key(|it| (!it.is_of_files(), it.since_ms))
                    .map(|it| self.missed(core, state, &it))
            }
            Cause::Unchecked => Some(self.unchecked(state.keys(), Some(root))),
        };
        found.map_or_else(|| Status::unavailable("this member is stopping"), |it| held(core, &it))
    }
}

fn held(core: &Core, Finding { text, remedy }: &Finding) -> Status {
    refusal(core, remedy!("Quorate holds this start. {text}: {remedy}", remedy))
}

/// Milvus and Woodpecker create these keys only by a compare, unlike a person who repairs. Every
/// write comes here, so this looks only at the ends of keys.
fn begins(transaction: &Transaction) -> impl Iterator<Item = Begin<'_>> {
    let compares = || transaction.parts.iter().flat_map(|part| &part.compares);
    transaction.operations().filter_map(move |operation| {
        let Operation::Put(put) = operation else { return None };
        if let Some(root) = meta_root(&put.key) {
            let id = compares()
                .find_map(|it| if let Operand::Value(id) = &it.with { Some(id) } else { None });
            return Some(id.map_or(Begin::Counter(root), |id| Begin::Id(root, id)));
        }
        compares().next()?;
        if is_of_active_coordinator(&put.key) {
            return Some(Begin::Coordinator(put));
        }
        let log = || LogKey::of(&put.key).map(|_| Begin::Log(&put.key));
        let path = PINNED.iter().find_map(|name| put.key.strip_suffix(*name));
        path.filter(|path| path.ends_with(b"/")).map(Begin::Setting).or_else(log)
    })
}
