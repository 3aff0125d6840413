//! The one gate before every port but that of the members: who is calling, whether that role may
//! make the call, and whether the caller is within its limits.

pub mod accounts;
pub(crate) mod attempts;
pub mod caller;
pub mod config;
pub(crate) mod expiry;
pub mod limits_hit;
mod logins;
pub mod password;
mod quota;
pub mod refusal;
mod rights;
pub mod rules;
mod sessions;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use memory::{Account, Purpose, Share};
use net::LogThrottle;
use net::Remote;
use net::host::Excess;
use net::host::{ConnectionLimit, Incoming, Listener};
use net::tls::{MemberTls, Protocol};
use parking_lot::Mutex;
use state::access::{Credential, UserRole};
use state::auth::Login;
use state::ids::{Text, UserName};
use tokio::time::Instant;
use tonic::codegen::http::HeaderMap;
use tracing::warn;

use self::attempts::Attempts;
use self::caller::{Caller, Proof};
use self::config::AccessConfig;
use self::expiry::Expiry;
use self::logins::Logins;
use self::quota::{Key, Quotas, Ticket};
use self::refusal::Refusal;
use self::rules::{Needs, Rule};
use crate::view::Views;

const CATCH_UP_WAIT: Duration = Duration::from_secs(1);
/// What an open call takes beside its messages, about.
const CALL_BYTES: usize = 4 << 10;
const STREAM_BYTES: usize = 8 << 10;
const LATELY: Duration = Duration::from_secs(60);

/// See the head of the file.
#[derive(Debug)]
pub struct Gate {
    pub tls: Option<Arc<MemberTls>>,
    /// Only callers with TLS and a name are served.
    is_strict: bool,
    config: Mutex<Arc<AccessConfig>>,
    raft: raft::Handle,
    views: Views,
    quotas: Mutex<Quotas>,
    pub connections: ConnectionLimit,
    logins: Logins,
    pub(crate) attempts: Attempts,
    /// By the reasons in [`refusal::REASONS`].
    pub refused: [AtomicU64; 3],
    /// The last refusal that this member's configuration caused.
    turned_away: Mutex<Option<(Instant, Caller, Refusal)>>,
    pub limits_hit: limits_hit::LimitsHit,
    /// Calls and messages that a strict member would have refused.
    pub insecure_calls: AtomicU64,
    insecure_warning: LogThrottle,
}

/// A call that was let in.
#[derive(Debug)]
pub struct Pass {
    pub caller: Caller,
    pub(crate) rule: Rule,
    is_insecure: bool,
    pub ticket: Ticket,
    pub account: Account,
    _memory: Share,
    /// That of the views when it began. None: it is a probe, and is answered without a state too.
    epoch: Option<u64>,
}

impl Gate {
    /// `insecure`: with TLS, callers without it or without a name are still served.
    #[must_use]
    pub fn new(
        config: &AccessConfig,
        insecure: bool,
        tls: Option<Arc<MemberTls>>,
        raft: raft::Handle,
        views: Views,
    ) -> Self {
        Self {
            is_strict: tls.is_some() && !insecure,
            tls,
            config: Mutex::new(Arc::new(config.clone())),
            connections: ConnectionLimit::within(config.connections, raft.budget().clone()),
            raft,
            views,
            quotas: Mutex::new(Quotas::new(config.limits)),
            logins: Logins::default(),
            attempts: Attempts::default(),
            refused: Default::default(),
            turned_away: Mutex::default(),
            limits_hit: Default::default(),
            insecure_calls: AtomicU64::new(0),
            insecure_warning: LogThrottle::default(),
        }
    }

    pub fn config(&self) -> Arc<AccessConfig> {
        Arc::clone(&self.config.lock())
    }

    /// Limits hold for open calls as well; the rest for calls that begin from now on.
    pub fn reload(&self, config: AccessConfig) {
        self.connections.set(config.connections);
        self.quotas.lock().set(config.limits);
        *self.config.lock() = Arc::new(config);
        if let Some(tls) = &self.tls {
            tls.refresh();
        }
    }

    /// Who was last refused by a limit or for its network, if that was lately.
    pub fn turned_away(&self) -> Option<(String, Refusal)> {
        let (at, caller, refusal) = self.turned_away.lock().clone()?;
        let (who, from) = (caller.shown(), caller.address);
        (at.elapsed() < LATELY)
            .then(|| (format!("{who} at {from} was refused: {refusal}"), refusal))
    }

    pub fn incoming(&self, listener: Listener, protocol: Protocol) -> Incoming {
        listener.incoming(self.tls.clone(), protocol, self.connections.clone())
    }

    pub async fn admit(
        &self,
        mut rule: Rule,
        remote: &Remote,
        headers: &HeaderMap,
    ) -> Result<Pass, Refusal> {
        let (config, address) = (self.config(), remote.address);
        let mut is_public = false;
        if let Needs::Listed(path) = rule.needs {
            is_public = config.public_paths.iter().any(|public| public == path);
            rule.needs = if is_public { Needs::Nothing } else { Needs::Role(UserRole::Metrics) };
            if is_public && self.is_strict && !remote.is_encrypted {
                // A load balancer's probes never stop, and would fill the audit.
                self.count(&Refusal::Unencrypted);
                return Err(Refusal::Unencrypted);
            }
        }
        let mut caller = Caller::anonymous(address, rule);
        let epoch =
            if is_public { None } else { Some(self.views.epoch().ok_or(Refusal::Installing)?) };
        let memory = Self::share(rule, remote, &config).map_err(|it| self.refuse(&caller, it))?;
        let (mut lacks, token) = (None, token(headers, rule.token_headers));
        let judged = match rule.needs {
            Needs::Network if config.milvus_networks.iter().any(|net| net.contains(&address)) => {
                Ok(())
            }
            Needs::Network => Err(Refusal::Network(address)),
            _ if self.is_strict && !remote.is_encrypted => Err(Refusal::Unencrypted),
            Needs::Nothing | Needs::Listed(_) => Ok(()),
            Needs::Role(_) => match self.identify(&mut caller, remote, token).await {
                Err(refusal @ (Refusal::Wrong { .. } | Refusal::Limit { .. })) => Err(refusal),
                // Anybody may call such a member, and the token may be of a backup to restore.
                Err(Refusal::NoGroup(_)) if self.tls.is_none() => Ok(()),
                Err(refusal @ (Refusal::Undecided | Refusal::NoGroup(_)))
                    if token.and_then(net::tls::token_user).is_some() =>
                {
                    Err(refusal)
                }
                identified => {
                    let is_bare = config.require_client_cert && remote.identity.is_none();
                    lacks = is_bare.then_some(Refusal::NoCertificate).or(identified.err());
                    self.decide(&mut caller, lacks.as_ref()).await
                }
            },
        };
        self.check_epoch(epoch)?;
        let ticket = judged.and_then(|()| self.ticket(&caller, Some(rule)));
        let ticket = ticket.map_err(|refusal| self.refuse(&caller, refusal))?;
        if let (Some(tls), Some(shown)) = (&self.tls, &remote.identity)
            && Expiry::of(shown.ends_s, config.warn_days) != Expiry::Far
            && !tls.is_member(remote)
        {
            tls.expiring.note(shown);
        }
        if rule.is_audited && caller.name().is_some() {
            self.attempts.note(&caller, None);
        }
        let is_insecure = lacks.is_some() || !(remote.is_encrypted || rule.needs == Needs::Network);
        let account = remote.account.clone();
        let pass = Pass { caller, rule, is_insecure, ticket, account, _memory: memory, epoch };
        self.count_if_insecure(&pass);
        Ok(pass)
    }

    /// The memory for a call on this connection.
    fn share(rule: Rule, remote: &Remote, config: &AccessConfig) -> Result<Share, Refusal> {
        let (purpose, bytes) = match remote.excess {
            Some(Excess::Connections) => {
                return Err(Refusal::Limit { name: "limits.connections", max: config.connections });
            }
            Some(Excess::Memory(it)) if !rule.is_health => return Err(Refusal::Memory(it)),
            _ if rule.is_stream => (Purpose::Streams, STREAM_BYTES),
            _ => (Purpose::Requests, CALL_BYTES),
        };
        let mut share = remote.account.empty(purpose, rule.is_renewal || rule.is_health);
        share.resize(bytes).map(|()| share).map_err(Refusal::Memory)
    }

    /// Refuses the current caller what it needs memory for, so that `health` can tell of it.
    pub fn lacks_memory(&self, shortage: memory::Shortage) -> Refusal {
        self.refuse_current(Refusal::Memory(shortage))
    }

    /// To be asked before anything is sent: a member that has let go of its state meanwhile may
    /// have made the answer, or let the caller in, by an empty one.
    pub fn check_state(&self, pass: &Pass) -> Result<(), Refusal> {
        self.check_epoch(pass.epoch)
    }

    fn check_epoch(&self, epoch: Option<u64>) -> Result<(), Refusal> {
        if epoch.is_none() || epoch == self.views.epoch() {
            Ok(())
        } else {
            Err(Refusal::Installing)
        }
    }

    /// `lacks` refuses the caller if a login is demanded.
    async fn decide(&self, caller: &mut Caller, lacks: Option<&Refusal>) -> Result<(), Refusal> {
        let mut may_lag = true;
        loop {
            let judged = match lacks {
                Some(refusal) if self.demands_login().await => Err(refusal.clone()),
                Some(_) if caller.name().is_none() => return Ok(()),
                Some(_) | None => self.judge(caller),
            };
            if judged.is_ok() || !may_lag || !self.views.now().state.auth().is_used() {
                return judged.map(|role| caller.role = role);
            }
            // A role may have been granted a moment ago, or authentication disabled.
            let _ticket = self.ticket(caller, None)?;
            Box::pin(self.catch_up()).await;
            may_lag = false;
        }
    }

    /// Whether callers without a name are refused. Without TLS nobody could add the first user
    /// then, so `auth.require_login` holds unless this member is sure that there is none.
    pub async fn demands_login(&self) -> bool {
        if self.is_known_to_demand_login() {
            return true;
        }
        let may_have_users = self.config().requires_login
            && self.raft.place().cluster_id.is_some()
            && !self.raft.caught_up();
        may_have_users && (!Box::pin(self.catch_up()).await || self.is_known_to_demand_login())
    }

    fn is_known_to_demand_login(&self) -> bool {
        let state = self.views.now().state;
        state.demands_login(self.login(&state))
    }

    /// While its authentication is disabled, etcd looks at no password or token. Neither does an
    /// open group, for the users of etcd; an unknown name counts as one unless there are others.
    fn ignores_credentials(&self, name: Option<&UserName>) -> bool {
        let state = self.views.now().state;
        !self.is_known_to_demand_login()
            && match name.and_then(|name| state.user(name)) {
                Some(user) => user.role == UserRole::Keys,
                None => state.users().all(|(_, user)| user.role == UserRole::Keys),
            }
    }

    fn ignores_revoked(&self, proof: &Proof) -> bool {
        self.views.now().state.auth().is_used() && self.ignores_credentials(proof.user())
    }

    /// Counts failed handshakes as refusals: most clients show no more than a timeout.
    async fn refuse_failed_handshakes(&self) {
        let Some(mut failures) = self.tls.as_ref().map(|tls| tls.failures()) else { return };
        loop {
            // The sender lives as long as the gate, so an error only means that some were dropped.
            let Ok((address, cause)) = failures.recv().await else { continue };
            let caller = Caller::anonymous(address, Rule::new("TLS handshake", Needs::Nothing));
            self.refuse(&caller, Refusal::Handshake(cause));
        }
    }

    /// While a group is being secured, the log says whom taking `insecure` away would shut out.
    fn count_if_insecure(&self, pass: &Pass) {
        if !pass.is_insecure {
            return;
        }
        self.insecure_calls.fetch_add(1, Ordering::Relaxed);
        if self.tls.is_some() && self.insecure_warning.allows() {
            let Caller { address, call, .. } = pass.caller;
            warn!(from = %address, call, "a caller still comes without TLS or a name");
        }
    }

    /// Whether the caller of a stream may still have it.
    pub(crate) fn check_again(&self, pass: &Pass) -> Result<(), Refusal> {
        self.count_if_insecure(pass);
        let (caller, state) = (&pass.caller, self.views.now().state);
        let is_revoked = caller.name().is_some() && caller.proof.role(&state).is_none();
        let checked = if is_revoked && !self.ignores_revoked(&caller.proof) {
            Err(self.unproven(caller))
        } else {
            self.judge(caller).map(drop)
        };
        checked.map_err(|refusal| self.refuse(caller, self.of_stream(refusal)))
    }

    /// The same refusal for a stream that is open already. etcd would let it go on, so its clients
    /// are sent to log in again wherever that can help.
    pub fn of_stream(&self, refusal: Refusal) -> Refusal {
        let state = self.views.now().state;
        let can_log_in = match &refusal {
            Refusal::AuthEnabled { .. } | Refusal::Malformed => {
                self.login(&state) == Login::IfEnabled
            }
            Refusal::Wrong { user, .. } => {
                let user = UserName::new(user).ok().and_then(|name| state.user(&name));
                user.is_some_and(|user| matches!(user.credential, Credential::Bcrypt { .. }))
            }
            _ => false,
        };
        if can_log_in { Refusal::Reopen } else { refusal }
    }

    /// For a call whose arguments decide which role it needs.
    pub fn require(&self, needs: UserRole) -> Result<(), Refusal> {
        let Some(caller) = Caller::current().filter(|it| it.role < needs) else { return Ok(()) };
        let judged = self.judge(&Caller { needs: Needs::Role(needs), ..caller });
        judged.map(drop).map_err(|refusal| self.refuse_current(refusal))
    }

    /// Whether events about users are hidden from the current caller, by the role it has now.
    pub fn hides_users(&self) -> bool {
        self.config().hides_users
            && Caller::current()
                .is_some_and(|caller| self.judge(&caller) != Ok(UserRole::Administer))
    }

    /// Puts the call that is being served in the audit, if its caller has a name.
    pub fn audit_current(&self) {
        if let Some(caller) = Caller::current().filter(|caller| caller.name().is_some()) {
            self.attempts.note(&caller, None);
        }
    }

    /// The actor that the history gets for a write that claims this one.
    pub fn actor(&self, claimed: Text) -> Result<Text, Refusal> {
        let Some(caller) = Caller::current() else { return Ok(claimed) };
        let named = claimed.as_str().trim();
        let is_user = named == caller::MEMBER
            || UserName::new(named).is_ok_and(|name| self.views.now().state.user(&name).is_some());
        let is_program = named.starts_with("worker:") || named.starts_with("cleaner:");
        match caller.name() {
            None if is_user => Ok(Text::cut(&format!("{named} (unverified)"))),
            None => Ok(claimed),
            Some(user) if is_user && user != named => {
                let refusal = Refusal::Actor { claimed: named.to_owned(), user: user.to_owned() };
                Err(self.refuse(&caller, refusal))
            }
            // The audit leaves out what programs do, so an operator must not pass for one.
            Some(_) if is_program && caller.role == UserRole::Worker => Ok(caller::program(named)),
            Some(user) => Ok(Text::cut(user)),
        }
    }

    /// A token takes precedence over a certificate, which may be shared by all users of a machine.
    async fn identify(
        &self,
        caller: &mut Caller,
        remote: &Remote,
        token: Option<&str>,
    ) -> Result<(), Refusal> {
        // Milvus and proxies have uses of their own for the header, so one that is no token matters
        // only if nothing else names the caller. etcd clients then log in again.
        let of_token = token.and_then(Proof::of_token);
        caller.has_foreign_token = token.is_some() && of_token.is_none();
        let is_malformed = caller.has_foreign_token && self.is_known_to_demand_login();
        let unnamed = |refusal| if is_malformed { Refusal::Malformed } else { refusal };
        let proof = match (of_token, &remote.identity) {
            // A token that is lost or revoked, and still set, must not bar a member's way in.
            _ if self.tls.as_ref().is_some_and(|tls| tls.is_member(remote)) => Proof::Member,
            (Some(proof), _) => proof,
            (None, Some(shown)) => {
                let name = UserName::new(&shown.common_name);
                Proof::Certificate(name.map_err(|_| unnamed(Refusal::Nameless))?)
            }
            (None, None) => return Err(unnamed(self.anonymous())),
        };
        if proof.user().is_some()
            && self.is_known_to_demand_login()
            && let Some(removed) = self.raft.trouble().filter(raft::Trouble::is_final)
        {
            return Err(Refusal::Removed(removed.to_string()));
        }
        let mut role = proof.role(&self.views.now().state);
        if role.is_none() {
            if self.raft.place().cluster_id.is_none() {
                return Err(Refusal::NoGroup(self.raft.trouble().map(|it| it.to_string())));
            }
            // The user may have been added a moment ago. Asking costs, so it counts for the limits.
            let _ticket = self.ticket(caller, None)?;
            if !Box::pin(self.catch_up()).await {
                return Err(Refusal::Undecided);
            }
            role = proof.role(&self.views.now().state);
        }
        let Some(role) = role else {
            if self.ignores_revoked(&proof) {
                return Err(Refusal::Anonymous);
            }
            return Err(unnamed(self.unproven(&Caller { proof, ..caller.clone() })));
        };
        (caller.role, caller.proof) = (role, proof);
        Ok(())
    }

    /// Whether this member now has everything that was acknowledged before.
    async fn catch_up(&self) -> bool {
        let fresh = async {
            self.raft.place().cluster_id?;
            self.views.at_index(self.raft.read_index().await.ok()?, CATCH_UP_WAIT).await.ok()
        };
        matches!(tokio::time::timeout(CATCH_UP_WAIT, fresh).await, Ok(Some(_)))
    }

    fn ticket(&self, caller: &Caller, rule: Option<Rule>) -> Result<Ticket, Refusal> {
        let (is_renewal, waits) = rule.map(|it| (it.is_renewal, it.waits)).unwrap_or_default();
        let key = Key { address: caller.address, user: caller.proof.user().cloned(), is_renewal };
        let mut quotas = self.quotas.lock();
        if waits { quotas.open_unpaid(key) } else { quotas.open(key) }
    }

    /// False: it is not the caller's fault, and does not count.
    fn count(&self, refusal: &Refusal) -> bool {
        let count = refusal.reason().and_then(|reason| self.refused.get(reason));
        count.map(|count| count.fetch_add(1, Ordering::Relaxed)).is_some()
    }

    pub(crate) fn refuse(&self, caller: &Caller, refusal: Refusal) -> Refusal {
        // That is how the page finds out that it has to show its login form.
        let is_prompt = caller.call == "GetCaller"
            && matches!(refusal, Refusal::Anonymous | Refusal::AuthEnabled { .. });
        if self.count(&refusal) && !is_prompt {
            self.attempts.note(caller, Some(&refusal));
        }
        if matches!(refusal, Refusal::Memory(_)) {
            self.raft.budget().note_refusal();
        }
        if matches!(refusal, Refusal::Limit { .. } | Refusal::Network(_) | Refusal::Memory(_)) {
            *self.turned_away.lock() = Some((Instant::now(), caller.clone(), refusal.clone()));
        }
        refusal
    }

    fn refuse_current(&self, refusal: Refusal) -> Refusal {
        match Caller::current() {
            Some(caller) => self.refuse(&caller, refusal),
            None => refusal,
        }
    }
}

/// The first value of these headers that has the form of a token, or else any.
fn token<'a>(headers: &'a HeaderMap, names: [&str; 2]) -> Option<&'a str> {
    let values = names.into_iter().flat_map(|name| headers.get_all(name)).map(|value| {
        let value = value.to_str().unwrap_or_default().trim();
        let bearer =
            value.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        bearer.map_or(value, |(_, token)| token.trim())
    });
    values.filter(|value| !value.is_empty()).min_by_key(|it| net::tls::token_user(it).is_none())
}
