//! KeySpaceService: imports, the freeze for the way back, undo, and the guards of Milvus' files.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use coordinator::access::accounts;
use milvus_guard::advice::root_flag;
use milvus_guard::{fit_reserve, missed, reserve};
use prost::Message;
use proto::v1;
use proto::v1::import_keys_request::Step as Given;
use proto::v1::key_space_service_server::KeySpaceService;
use remedy::command;
use state::State;
use state::access::UserRole;
use state::auth::{Accounts, ROOT};
use state::command::Command;
use state::keys::command::{KeyRange, KeysCommand, Operation, Part, Put, Transaction};
use state::keys::import::{Copied, ImportCommand, Phase, Step};
use state::keys::milvus::consent::is_under;
use state::keys::milvus::is_cleanup_switch;
use state::keys::milvus::loss::root_of;
use state::keys::milvus::woodpecker::unchecked_key;
use state::keys::record::{KeyRevision, LeaseId};
use state::keys::{Alarm, AlarmKind, Fingerprint, Keys};
use state::weight::Share;
use tonic::{Request, Response, Status};

use super::{ApiContext, status};
use crate::limits::PAGE_ROWS_MAX;

/// They have to fit into one entry of the log.
const ACCOUNTS_BYTES_MAX: usize = 3 << 20;

/// Longer keys are not guarded.
const ROOT_PATH_BYTES_MAX: usize = 512;
const NAMED_MAX: usize = 5;

type Changed = Result<Response<v1::KeySpaceChanged>, Status>;

/// Serves KeySpaceService.
#[derive(Debug)]
pub(crate) struct KeySpace(pub(crate) Arc<ApiContext>);

impl KeySpace {
    async fn write(&self, options: Option<v1::WriteOptions>, command: KeysCommand) -> Changed {
        let receipt = self.0.writes.write_seen(options, Command::Keys(command)).await?;
        Ok(Response::new(v1::KeySpaceChanged { receipt: Some(receipt) }))
    }

    fn may_import(&self) -> Result<(), Status> {
        if self.is_query_coordinator() {
            let why = "milvus.listen is set: restart the members without it, move in, and \
                replace the query coordinator afterwards";
            return Err(status::precondition("IMPORT_REFUSED", why));
        }
        Ok(())
    }

    /// Refuses what would lock every administrator out, too.
    fn accounts(&self, given: Option<v1::EtcdAccounts>, state: &State) -> Result<Accounts, Status> {
        let refused = |why: &str| status::precondition("IMPORT_REFUSED", why);
        let given = given.unwrap_or_default();
        if given.encoded_len() > ACCOUNTS_BYTES_MAX {
            return Err(refused("the users and roles of an import may have at most 3 MiB"));
        }
        let (accounts, gate) = (
            accounts::import_encoded(&given.encode_to_vec()).map_err(|why| refused(&why))?,
            &self.0.core.gate,
        );
        accounts.check(state).map_err(|rejection| status::rejection(&rejection))?;
        let mut new = accounts.users.iter().filter(|(name, _)| state.user(name).is_none());
        let is_locked_out = if gate.config().requires_login {
            new.next().is_some()
        } else {
            given.enabled
                && !new.any(|(_, user)| user.roles.contains(ROOT) && user.password.is_some())
                && !state.users().any(|(name, _)| state.auth().is_root(name))
        };
        let has_administrator = state.users().any(|(_, user)| user.role == UserRole::Administer);
        if is_locked_out && !has_administrator && gate.tls.is_none() {
            return Err(refused(
                "with etcd's users the group would demand a login, and nobody could administer \
                 it: first run `quorate user add NAME --role administer`",
            ));
        }
        Ok(accounts)
    }

    /// Files cannot replace the consent to a new Milvus, but they can contradict it.
    async fn check_no_files(&self) -> Result<(), Status> {
        let core = &self.0.core;
        for door in core.doors.iter() {
            if let Some(objection) = door.objection_to_new_milvus(core).await {
                let why = format!(
                    "{objection}, which a new Milvus would delete. To keep them, restore a backup \
                     of their metadata as docs/restore.md says, or import it from its etcd. Only \
                     to give them up, repeat this command with --accept-loss"
                );
                return Err(status::precondition("MILVUS_HAS_FILES", &why));
            }
        }
        Ok(())
    }

    fn is_query_coordinator(&self) -> bool {
        self.0.core.doors.iter().any(|door| door.holds_keys())
    }
}

#[tonic::async_trait]
impl KeySpaceService for KeySpace {
    async fn describe_key_space(
        &self,
        request: Request<v1::DescribeKeySpaceRequest>,
    ) -> Result<Response<v1::DescribeKeySpaceResponse>, Status> {
        let v1::DescribeKeySpaceRequest { read, hash_keys } = request.into_inner();
        let turn = if hash_keys { Some(self.0.forecast_turn().await?) } else { None };
        let (view, header) = self.0.reads.view_with_header(read.as_ref()).await?;
        let described = net::host::spawn_blocking(move || described(&view.state, turn.is_some()));
        let described = described.await.map_err(|_| status::stopping())?;
        let is_query_coordinator = self.is_query_coordinator();
        let serves_etcd = self.0.core.doors.iter().any(|door| door.serves_keys());
        let storage = self.0.core.doors.iter().find_map(|door| door.milvus_storage());
        Ok(Response::new(v1::DescribeKeySpaceResponse {
            header,
            is_query_coordinator,
            serves_etcd,
            milvus_storage: storage.unwrap_or_default(),
            ..described
        }))
    }

    async fn import_keys(&self, request: Request<v1::ImportKeysRequest>) -> Changed {
        let v1::ImportKeysRequest { write, run, number, step } = request.into_inner();
        let step = step.ok_or_else(|| status::bad_field("step", "none", "one is needed"))?;
        if matches!(step, Given::Begin(_) | Given::Open(_)) {
            self.may_import()?;
        }
        let step = converted(step);
        self.write(write, KeysCommand::Import(ImportCommand { run, number, step })).await
    }

    async fn check_etcd_accounts(
        &self,
        request: Request<v1::CheckEtcdAccountsRequest>,
    ) -> Result<Response<v1::CheckEtcdAccountsResponse>, Status> {
        let state = self.0.reads.view(None).await?.state;
        let names = self.accounts(request.into_inner().accounts, &state)?.users.into_keys();
        let kept_users =
            names.filter(|it| state.user(it).is_some()).map(|it| it.to_string()).collect();
        Ok(Response::new(v1::CheckEtcdAccountsResponse { kept_users }))
    }

    async fn open_with_accounts(&self, request: Request<v1::OpenWithAccountsRequest>) -> Changed {
        let v1::OpenWithAccountsRequest { write, run, number, is_stale, accounts } =
            request.into_inner();
        self.may_import()?;
        let accounts = Box::new(self.accounts(accounts, &self.0.reads.view(None).await?.state)?);
        let step = Step::OpenWithAccounts { is_stale, accounts };
        self.write(write, KeysCommand::Import(ImportCommand { run, number, step })).await
    }

    async fn freeze_keys(&self, request: Request<v1::FreezeKeysRequest>) -> Changed {
        let v1::FreezeKeysRequest { write, frozen } = request.into_inner();
        self.write(write, KeysCommand::SetAlarm { alarm: Alarm::FREEZE, is_raised: frozen }).await
    }

    async fn allow_new_milvus(&self, request: Request<v1::AllowNewMilvusRequest>) -> Changed {
        let v1::AllowNewMilvusRequest { write, another, root_path, accept_loss } =
            request.into_inner();
        if let Some(path) = root_path.as_ref().filter(|it| it.len() > ROOT_PATH_BYTES_MAX) {
            let bytes = format!("{} bytes", path.len());
            return Err(status::bad_field("root_path", &bytes, "at most 512 bytes are allowed"));
        }
        // The consent gives up what a Milvus has lost that was deleted whole.
        let state = self.0.reads.view(None).await?.state;
        let (keys, path) = (state.keys(), root_path.as_deref().unwrap_or_default());
        let deleted = keys.lost_roots().into_iter().filter(|it| !keys.is_milvus(it));
        only_one(keys, deleted.filter(|root| is_under(root, path)).collect())?;
        let has_milvus = keys.milvus_roots().any(|root| is_under(root, path));
        let is_consent = !has_milvus || (another && root_path.is_none());
        drop(state);
        if is_consent && !accept_loss {
            self.check_no_files().await?;
        }
        let command = root_path.map_or(KeysCommand::AllowNewMilvus { another }, |path| {
            KeysCommand::AllowNewMilvusAt { root_path: path.as_ref().into() }
        });
        self.write(write, command).await
    }

    async fn undo(
        &self,
        request: Request<v1::UndoRequest>,
    ) -> Result<Response<v1::UndoResponse>, Status> {
        self.0.undo(request.into_inner()).await.map(Response::new)
    }

    async fn stage_undo(&self, request: Request<v1::StageUndoRequest>) -> Changed {
        let v1::StageUndoRequest { write, run, step } = request.into_inner();
        let step = step.ok_or_else(|| status::bad_field("step", "none", "one is needed"))?;
        let receipt = Some(self.0.undo_step(write, run, step).await?);
        Ok(Response::new(v1::KeySpaceChanged { receipt }))
    }

    async fn accept_loss(&self, request: Request<v1::AcceptLossRequest>) -> Changed {
        let v1::AcceptLossRequest { write, prefix } = request.into_inner();
        let state = self.0.reads.view(None).await?.state;
        let (keys, is_meant) =
            (state.keys(), |root: &[u8]| [root, b"/"].concat().starts_with(&prefix));
        let missed = Vec::from_iter(missed::all(&state).filter(|it| is_meant(it.root)));
        let lost = keys.lost(&prefix).filter_map(|(key, _)| root_of(key));
        let unchecked = reserve::unchecked(keys);
        let unchecked =
            Vec::from_iter(unchecked.filter(|it| it.1.map_or(prefix.is_empty(), is_meant)));
        let held = missed.iter().map(|it| it.root).chain(unchecked.iter().filter_map(|it| it.1));
        only_one(keys, lost.chain(held).collect())?;
        let accept = KeysCommand::AcceptLoss { prefix: prefix.as_ref().into() };
        if missed.is_empty() && unchecked.is_empty() {
            return self.write(write, accept).await;
        }
        if keys.lost(&prefix).next().is_some() {
            // With the same id, the second write would pass for a retry of this one.
            let unnamed =
                write.clone().map(|it| v1::WriteOptions { request_id: Bytes::new(), ..it });
            self.write(unnamed, accept).await?;
        }
        let success = missed.iter().map(|it| {
            let (key, value) = (it.key.clone(), Some(missed::ACCEPTED.into()));
            Operation::Put(Put { key, value, ..Put::default() })
        });
        let unmark =
            |it: &(&[u8], _)| Operation::Delete { keys: KeyRange::one(&unchecked_key(it.0)) };
        let success = success.chain(unchecked.iter().map(unmark));
        let parts = vec![Part { success: success.collect(), ..Part::default() }];
        self.write(write, KeysCommand::Transact(Transaction { parts })).await
    }

    async fn reserve_segments(
        &self,
        request: Request<v1::ReserveSegmentsRequest>,
    ) -> Result<Response<v1::ReserveSegmentsResponse>, Status> {
        let v1::ReserveSegmentsRequest { root, logs } = request.into_inner();
        let state = self.0.reads.view(None).await?.state;
        let root = writer(state.keys(), &root)?;
        fit_reserve(&self.0.core, state, root, logs.into()).await.map(Response::new)
    }

    async fn allow_cleanup(&self, request: Request<v1::AllowCleanupRequest>) -> Changed {
        let v1::AllowCleanupRequest { write, key } = request.into_inner();
        let state = self.0.reads.view(None).await?.state;
        let (keys, paused) = (state.keys(), state.keys().paused_cleanups());
        let lacks =
            |root| keys.has_lost_keys(root) || missed::all(&state).any(|it| it.root == root);
        if let Some(root) = keys.milvus_roots().find(|it| is_cleanup_switch(it, &key) && lacks(it))
        {
            let why = format!(
                "Milvus has lost keys, and would delete the files that they name: bring them back \
                 as `quorate health` advises, or run {}",
                command!("quorate milvus accept-loss {}", [root_flag(keys, root)])
            );
            return Err(status::precondition("KEYS_LOST", &why));
        }
        let nothing = Transaction { parts: vec![Default::default()] };
        let named = paused.iter().find(|it| *it.key == *key);
        self.write(write, KeysCommand::Transact(named.map_or(nothing, |it| it.resumption()))).await
    }
}

/// The meta root under this path, of which Woodpecker's logs are meant; none: all logs.
fn writer(keys: &Keys, path: &str) -> Result<Option<Vec<u8>>, Status> {
    let path = path.trim_end_matches('/');
    let is_named = |root: &&[u8]| path.is_empty() || is_under(root, path.as_bytes());
    let roots = Vec::from_iter(keys.milvus_roots().filter(is_named).take(NAMED_MAX));
    let why = match roots[..] {
        _ if keys.woodpecker_folders().next().is_none() => {
            "this group has no keys of Woodpecker".into()
        }
        [] if path.is_empty() && reserve::is_alone(keys) => return Ok(None),
        [root] => return Ok(Some(root.into())),
        [] => String::from("no Milvus has keys there: see `quorate etcd status`"),
        _ => {
            let flags = Vec::from_iter(roots.iter().map(|root| root_flag(keys, root).line()));
            format!("this group has several Milvus: name one, with {}", flags.join(" or "))
        }
    };
    Err(Status::invalid_argument(why))
}

/// A consent is for one Milvus.
fn only_one(keys: &Keys, roots: BTreeSet<&[u8]>) -> Result<(), Status> {
    if roots.len() < 2 {
        return Ok(());
    }
    let flags =
        Vec::from_iter(roots.iter().take(NAMED_MAX).map(|root| root_flag(keys, root).line()));
    let why =
        format!("{} Milvus have lost keys: name one, with {}", roots.len(), flags.join(" or "));
    Err(status::precondition("KEYS_LOST", &why))
}

fn described(state: &State, hash_keys: bool) -> v1::DescribeKeySpaceResponse {
    let (keys, bytes) = (state.keys(), Bytes::copy_from_slice);
    let (import, sum) = (keys.import(), |it: Fingerprint| bytes(&it.sum.to_le_bytes()));
    let phase = import.map_or(v1::ImportPhase::Unspecified, |import| match import.phase {
        Phase::Listing => v1::ImportPhase::Listing,
        Phase::Following => v1::ImportPhase::Following,
        Phase::Sealed => v1::ImportPhase::Sealed,
        Phase::Open => v1::ImportPhase::Open,
    });
    let paused = keys.paused_cleanups().into_iter().take(PAGE_ROWS_MAX).map(|it| {
        v1::PausedCleanup { key: bytes(&it.key), former: it.former.as_deref().map(bytes) }
    });
    v1::DescribeKeySpaceResponse {
        revision: keys.revision().0,
        keys: keys.len().try_into().unwrap_or(u64::MAX),
        leases: keys.lease_count().try_into().unwrap_or(u64::MAX),
        bytes: keys.bytes(),
        quota_bytes: state.key_quota(),
        member_memory_bytes: state.member_memory().map_or(0, |memory| memory.0),
        other_bytes: Some(
            [Share::Keys, Share::Leases]
                .map(|share| state.weight_of(share))
                .into_iter()
                .fold(state.weight(), u64::saturating_sub),
        ),
        frozen: keys.has_alarm(AlarmKind::Corrupt),
        phase: phase.into(),
        source: import.map_or(0, |import| import.source),
        through: import.map_or(0, |import| import.through.0),
        last_key: keys.last_key().map(|key| bytes(key)).unwrap_or_default(),
        key_fingerprint: if hash_keys { sum(keys.key_fingerprint()) } else { Bytes::new() },
        lease_fingerprint: sum(keys.lease_fingerprint()),
        milvus_roots: keys.milvus_roots().take(PAGE_ROWS_MAX).map(bytes).collect(),
        paused_cleanups: paused.collect(),
        allows_new_milvus: keys.allows_new_milvus(),
        losses: milvus_guard::losses::texts(state).into_iter().take(PAGE_ROWS_MAX).collect(),
        ..Default::default()
    }
}

fn converted(step: Given) -> Step {
    match step {
        Given::Begin(begin) => Step::Begin { source: begin.source, resumes: begin.resumes },
        Given::Changes(given) => Step::Copy {
            changes: given.changes.iter().map(copied).collect(),
            through: KeyRevision(given.through),
        },
        Given::Listed(_) => Step::Listed,
        Given::Seal(seal) => {
            Step::Seal { leases: seal.leases.into_iter().map(|it| (LeaseId(it.0), it.1)).collect() }
        }
        Given::Open(open) => Step::Open { is_stale: open.is_stale },
        Given::Abort(_) => Step::Abort,
    }
}

fn copied(given: &v1::ImportedKey) -> Copied {
    let numbers = [given.create_revision, given.mod_revision, given.version, given.lease];
    Copied::new(&given.key, (!given.deleted).then_some(&given.value), numbers, given.order)
}
