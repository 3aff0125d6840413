//! The group that is copied into: what keeps it from importing, its steps, and the comparison.

use std::collections::HashMap;
use std::time::Duration;

use client::proto::import_keys_request::{Abort, Begin, Changes, Listed, Open, Seal, Step};
use client::proto::{
    DescribeKeySpaceRequest, DescribeKeySpaceResponse, FreezeKeysRequest, ImportKeysRequest,
    ImportPhase, ImportedKey, LogInRequest, OpenWithAccountsRequest, WriteOptions,
};
use client::{Credentials, Operator};
use console::{Code, Consistency, Failure, Global, connect, render};
use futures::future::join_all;
use proto::etcdserverpb::AuthenticateRequest;
use proto::mvccpb::KeyValue;
use state::keys::Fingerprint;
use state::keys::import::{CHANGES_MAX, ttl_s};
use state::keys::memory::Memory;
use state::level;
use state::limits::LEASES_MAX;
use state::settings::Setting;

use crate::survey::{Survey, check_size, check_sizes};
use crate::users::Users;
use crate::{advised, conflict};

const STEP_BYTES: usize = 1 << 20;
const KEY_BYTES: usize = 64;
const _: () = assert!(STEP_BYTES / KEY_BYTES < CHANGES_MAX);
/// For a member that may be down.
const MEMBER_WAIT: Duration = Duration::from_secs(2);
/// What a member on an overloaded machine still manages.
const HASHED_BYTES_PER_S_MIN: u64 = 8 << 20;
const RAISE_QUOTA: &str = "If all members have the memory, raise it with `quorate settings set \
    etcd_quota_bytes=BYTES` and repeat the command";

pub(crate) type KeySpace = DescribeKeySpaceResponse;

pub(crate) struct Target {
    pub(crate) operator: Operator,
    global: Global,
    run: u64,
    steps: u64,
    /// Not sent yet.
    batch: Vec<ImportedKey>,
    batch_bytes: usize,
    /// With the batch, the group has all changes up to this revision.
    pub(crate) through: i64,
    /// Another command has the import now.
    pub(crate) is_superseded: bool,
}

impl Target {
    pub(crate) fn new(global: &Global) -> Result<Self, Failure> {
        // A stale read must not decide where to resume.
        let global = Global { consistency: None, ..global.clone() };
        let operator = connect(&global)?;
        let run = getrandom::u64().map_err(|error| Failure::failed(error.to_string()))?;
        let (steps, batch, batch_bytes, through, is_superseded) = Default::default();
        Ok(Self { operator, global, run, steps, batch, batch_bytes, through, is_superseded })
    }

    pub(crate) fn addresses(&self) -> String {
        self.global.coordinators.join(",")
    }

    pub(crate) async fn describe(&self) -> Result<KeySpace, Failure> {
        describe(&self.operator).await
    }

    pub(crate) fn has_tls(&self) -> Result<bool, Failure> {
        Ok(self.global.files.credentials()?.connector().is_some())
    }

    /// Whether it lets in a caller that has neither TLS nor credentials.
    pub(crate) async fn serves_anybody(&self) -> Result<bool, Failure> {
        let nobody = Global { files: Credentials::default().into(), ..self.global.clone() };
        let nobody = connect(&nobody)?;
        let nobody = if self.has_tls()? { nobody.with_deadline(MEMBER_WAIT) } else { nobody };
        match nobody.get_caller().await {
            Ok(_) => Ok(true),
            // A port with TLS does not answer such a caller.
            Err(error) if error.is_denied() || self.has_tls()? => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// The size of one write.
    pub(crate) async fn request_bytes(&self) -> Result<u64, Failure> {
        let all = self.operator.get_settings(Default::default()).await?.settings;
        let found = all.iter().find(|it| it.name == Setting::EtcdRequestMaxBytes.name());
        Ok(found.and_then(|it| it.value.parse().ok()).unwrap_or(u64::MAX))
    }

    /// Whether the login of an etcd has moved in, and keeps this command out. Before it gives up,
    /// it logs in as it does at that etcd.
    pub(crate) async fn is_locked_out(
        &mut self,
        login: Option<&AuthenticateRequest>,
    ) -> Result<bool, Failure> {
        match self.operator.describe_key_space(Default::default()).await {
            Err(error) if is_moved_login(&error) => Ok(self.log_in(login).await.is_none()),
            answer => Ok(answer.map(|_| false)?),
        }
    }

    async fn log_in(&mut self, login: Option<&AuthenticateRequest>) -> Option<()> {
        let AuthenticateRequest { name, password } = login?.clone();
        let own = self.operator.credentials().clone();
        // A password goes only where a token may.
        let trial = own.clone().with_token(&format!("any.{:064}", 0))?;
        self.global.coordinators.iter().try_for_each(|address| trial.check(address)).ok()?;
        let token = self.operator.log_in(LogInRequest { name, password }).await.ok()?.token;
        self.global.files = own.with_token(&token)?.into();
        self.operator = connect(&self.global).ok()?;
        self.describe().await.ok().map(drop)
    }

    /// Fails unless this source could be imported now.
    pub(crate) async fn check(&self, source: u64) -> Result<KeySpace, Failure> {
        let found = self.describe().await?;
        let members = self.operator.list_members(Default::default()).await?.members;
        let ask = async |address: &str| {
            let read = self.global.read_or(Consistency::Stale);
            let one = self.operator.pinned(address)?.with_deadline(MEMBER_WAIT);
            one.describe_key_space(DescribeKeySpaceRequest { read, hash_keys: false }).await
        };
        let others = members.iter().filter(|_| members.len() > 1);
        let others = join_all(others.map(|member| ask(&member.client_address))).await;
        let all = || others.iter().flatten().chain([&found]);
        if all().any(|member| member.is_query_coordinator) {
            return Err(conflict(
                "milvus.listen is set: restart all members without it, move in, and replace the \
                 query coordinator afterwards",
            ));
        }
        if !all().any(|member| member.serves_etcd) {
            return Err(conflict("the group has no etcd port: restart it with --etcd-listen"));
        }
        if is_group(&found, source) {
            return Err(conflict(
                "--from leads to this group itself: name the members of the etcd",
            ));
        }
        let is_in_use = found.phase() == ImportPhase::Open || !found.milvus_roots.is_empty();
        if is_in_use && found.keys > 0 && !is_importing(&found) {
            return Err(conflict(format!(
                "the group already serves {} keys, and an import overwrites nothing. If they came \
                 from this source, the move is finished: keep the old etcd stopped. Otherwise use \
                 a new group",
                found.keys
            )));
        }
        let write = Some(WriteOptions { validate_only: true, ..Default::default() });
        let step = Some(Step::Begin(Begin { source, resumes: true }));
        let asked = ImportKeysRequest { write, run: self.run, number: self.steps + 1, step };
        self.operator.import_keys(asked).await.map_err(refused)?;
        Ok(found)
    }

    async fn step(&mut self, step: Step) -> Result<(), Failure> {
        self.steps += 1;
        let (run, number, step) = (self.run, self.steps, Some(step));
        let done =
            self.operator.import_keys(ImportKeysRequest { write: None, run, number, step }).await;
        self.ended(done.map(drop))
    }

    fn ended(&mut self, done: Result<(), client::Error>) -> Result<(), Failure> {
        self.is_superseded |=
            done.as_ref().is_err_and(|it| it.reason() == Some("IMPORT_SUPERSEDED"));
        done.map_err(refused)
    }

    /// Returns what the group has afterwards.
    pub(crate) async fn begin(&mut self, source: u64, resumes: bool) -> Result<KeySpace, Failure> {
        self.step(Step::Begin(Begin { source, resumes })).await?;
        let found = self.describe().await?;
        (self.batch, self.batch_bytes, self.through) = (Vec::new(), 0, found.through);
        Ok(found)
    }

    /// A deleted key has version 0.
    pub(crate) async fn push(&mut self, order: u32, pair: KeyValue) -> Result<(), Failure> {
        if pair.key.len() + pair.value.len() > STEP_BYTES {
            check_size(&pair)?;
            // The largest fits a step only by itself.
            self.flush().await?;
        }
        let KeyValue { key, value, create_revision, mod_revision, version, lease } = pair;
        self.batch_bytes += key.len() + value.len() + KEY_BYTES;
        let deleted = version == 0;
        self.batch.push(ImportedKey {
            key,
            value,
            create_revision,
            mod_revision,
            version,
            lease,
            order,
            deleted,
        });
        if self.batch_bytes >= STEP_BYTES { self.flush().await } else { Ok(()) }
    }

    /// Claims no revision, since the step before may have been cut short.
    pub(crate) async fn unseal(&mut self) -> Result<(), Failure> {
        self.step(Step::Changes(Changes::default())).await
    }

    pub(crate) async fn flush(&mut self) -> Result<(), Failure> {
        let changes = std::mem::take(&mut self.batch);
        self.batch_bytes = 0;
        self.step(Step::Changes(Changes { changes, through: self.through })).await
    }

    pub(crate) async fn listed(&mut self) -> Result<(), Failure> {
        self.flush().await?;
        self.step(Step::Listed(Listed {})).await
    }

    /// Whether the group has exactly these keys; it hashes what it has stored.
    pub(crate) async fn has(&self, keys: Fingerprint) -> Result<bool, Failure> {
        let asked = DescribeKeySpaceRequest { read: None, hash_keys: true };
        let hashing = Duration::from_secs(keys.bytes / HASHED_BYTES_PER_S_MIN);
        let deadline = self.operator.options().deadline.saturating_add(hashing);
        let found = self.operator.for_long_calls(deadline).describe_key_space(asked).await?;
        Ok(found.revision == self.through && *found.key_fingerprint == keys.sum.to_le_bytes())
    }

    /// `named`: the leases that keys have; the source may have lost one of them.
    pub(crate) async fn seal(
        &mut self,
        mut leases: HashMap<i64, i64>,
        named: impl Iterator<Item = i64>,
    ) -> Result<(), Failure> {
        named.for_each(|lease| _ = leases.entry(lease).or_default());
        let each = leases.iter().map(|(id, granted)| Fingerprint::of_lease(*id, ttl_s(*granted)));
        let expected = each.fold(Fingerprint::default(), Fingerprint::with);
        self.step(Step::Seal(Seal { leases })).await?;
        if *self.describe().await?.lease_fingerprint == expected.sum.to_le_bytes() {
            return Ok(());
        }
        self.unseal().await?;
        Err(unequal("leases"))
    }

    pub(crate) async fn open(&mut self, is_stale: bool, users: &Users) -> Result<(), Failure> {
        if users.moving.is_none() {
            return self.step(Step::Open(Open { is_stale })).await;
        }
        self.steps += 1;
        let (run, number, accounts) = (self.run, self.steps, users.moving.clone());
        let asked = OpenWithAccountsRequest { write: None, run, number, is_stale, accounts };
        match self.operator.open_with_accounts(asked).await {
            // An earlier attempt has counted, and its answer was lost.
            Err(error) if is_moved_login(&error) => Ok(()),
            done => self.ended(done.map(drop)),
        }
    }

    pub(crate) async fn freeze(&self, frozen: bool) -> Result<(), Failure> {
        let asked = FreezeKeysRequest { write: None, frozen };
        self.operator.freeze_keys(asked).await.map(drop).map_err(refused)
    }

    pub(crate) async fn abort(&mut self) -> Result<(), Failure> {
        self.step(Step::Abort(Abort {})).await
    }
}

pub async fn describe(operator: &Operator) -> Result<KeySpace, Failure> {
    Ok(operator.describe_key_space(Default::default()).await?)
}

pub(crate) fn is_importing(group: &KeySpace) -> bool {
    !matches!(group.phase(), ImportPhase::Unspecified | ImportPhase::Open)
}

/// Whether this is the id that its etcd port tells.
pub(crate) fn is_group(group: &KeySpace, cluster: u64) -> bool {
    group.header.as_ref().is_some_and(|it| it.cluster_id.starts_with(&format!("{cluster:016x}")))
}

fn is_moved_login(error: &client::Error) -> bool {
    error.reason() == Some("LOGIN_AFTER_IMPORT")
}

pub(crate) fn check_leases(count: usize) -> Result<(), Failure> {
    if count <= LEASES_MAX {
        return Ok(());
    }
    Err(conflict(format!(
        "there are {count} leases, and a group holds {LEASES_MAX}: revoke some in etcd, or import \
         only a --prefix"
    )))
}

/// Fails if the group cannot store these keys.
pub(crate) fn check_room(group: &KeySpace, survey: &Survey) -> Result<(), Failure> {
    check_sizes(&survey.sizes)?;
    let keys = survey.keys;
    let leases = state::weight::of_leases(survey.leases().count());
    let weight = survey.weight.saturating_add(leases).saturating_add(group.other_bytes());
    let needed = Memory::to_grow(weight, level::KNOWN);
    if let (1.., Err(shortage)) =
        (group.member_memory_bytes, Memory(group.member_memory_bytes).covers(needed))
    {
        return Err(conflict(format!("{shortage}: give every member that much")));
    }
    if keys.bytes <= group.quota_bytes {
        return Ok(());
    }
    let [needed, quota] = [keys.bytes, group.quota_bytes].map(render::bytes);
    Err(conflict(format!("the keys take {needed}, and the quota is {quota}. {RAISE_QUOTA}")))
}

pub(crate) fn behind(revision: i64, copied: i64) -> Failure {
    conflict(format!(
        "this etcd is at revision {revision}, but {copied} was already copied: it is another \
         source, or was restored. To start over, run `quorate etcd import --abort`"
    ))
}

pub(crate) fn unequal(what: &str) -> Failure {
    let reason = format!(
        "the group's {what} differ from those of the source. Is it the source that the import \
         began with? To start over, run `quorate etcd import --abort`"
    );
    Failure::new(Code::Integrity, reason)
}

#[must_use]
pub fn refused(error: client::Error) -> Failure {
    let advice = match error.reason() {
        Some("KEYS_FULL") => &format!("That is the quota. {RAISE_QUOTA}"),
        Some("LEVEL_TOO_LOW") => "Upgrade all members, then run `quorate member raise-level`",
        Some("ALARM") => "Clear it with `quorate etcd unfreeze` or `etcdctl alarm disarm`",
        _ if error.is_passing() => "Repeat the command once the group has a leader",
        _ => return error.into(),
    };
    advised(error.into(), advice)
}
