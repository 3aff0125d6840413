//! The etcd that is copied: its members, the login, and calls that go on at another member.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use console::{Code as Exit, Failure, Global};
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use net::tls::{Connector, KeyPairFiles, client_channel};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::auth_client::AuthClient;
use proto::etcdserverpb::cluster_client::ClusterClient;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::maintenance_client::MaintenanceClient;
use state::keys::Alarm;
use tokio::time::{Instant, sleep, timeout};
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

use crate::orphans::Orphans;
use crate::pages::EDGE;
use crate::survey::SHRINK;
use crate::{conflict, shown};

pub(crate) const CONNECT_WAIT: Duration = Duration::from_secs(1);
const MESSAGE_BYTES_MAX: usize = 32 << 20;
pub(crate) const AGAIN: Duration = Duration::from_millis(100);
/// The connection has more, so that a watch that is not read holds up no other call.
const WINDOW_BYTES: u32 = 4 << 20;
/// Finds a machine that is gone. etcd allows one every 5 s.
pub(crate) const PING: Duration = Duration::from_secs(6);
pub(crate) const NO_LOGIN: &str = "authentication is not enabled";
const LEASES_AT_ONCE: usize = 64;

/// How to reach the etcd.
#[derive(Debug, Args)]
pub struct SourceFlags {
    /// Client addresses of the etcd's members, separated by commas.
    #[arg(long, value_delimiter = ',', value_parser = console::url, value_name = "HOST:PORT,...")]
    pub(crate) from: Vec<String>,
    /// Use TLS for the etcd, and trust the CAs in this file (PEM).
    #[arg(long, requires = "from", value_name = "FILE")]
    from_cacert: Option<PathBuf>,
    /// Client certificate for the etcd (PEM).
    #[arg(long, requires_all = ["from_cacert", "from_key"], value_name = "FILE")]
    from_cert: Option<PathBuf>,
    /// Private key of that certificate (PEM).
    #[arg(long, requires = "from_cert", value_name = "FILE")]
    from_key: Option<PathBuf>,
    /// User of the etcd; a switch, and copying the users, need the role root.
    #[arg(long, requires_all = ["from", "from_password_file"], value_name = "NAME")]
    from_user: Option<String>,
    /// File with that user's password; `-` is standard input.
    #[arg(long, requires = "from_user", value_name = "FILE")]
    from_password_file: Option<PathBuf>,
}

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) id: u64,
    pub(crate) channel: Channel,
}

#[derive(Default)]
pub(crate) struct Source {
    /// All of --from.
    pub(crate) named: Vec<Member>,
    /// Those that answered at first.
    pub(crate) members: Vec<Member>,
    pub(crate) cluster_id: u64,
    pub(crate) version: String,
    /// One of 3.4 or before.
    pub(crate) has_old_member: bool,
    /// Only from 3.6 on.
    pub(crate) quota_bytes: u64,
    /// Its keys and values take no more.
    pub(crate) file_bytes: u64,
    /// For one attempt; all attempts of a call take about twice that.
    pub(crate) patience: Duration,
    /// A key that the user may read.
    pub(crate) readable: Bytes,
    pub(crate) orphans: RefCell<Orphans>,
    tls: Option<Connector>,
    pub(crate) login: Option<pb::AuthenticateRequest>,
    /// To be tried if etcd refuses that of the login.
    other_passwords: Vec<String>,
    token: RefCell<Option<AsciiMetadataValue>>,
    turn: Cell<usize>,
}

/// What the file may mean, the likeliest last: its text without line breaks at the ends.
fn passwords(path: &Path) -> Result<Vec<String>, Failure> {
    let read = input::file::read(path, 1 << 16).and_then(|bytes| {
        let likeliest = input::file::text(&bytes)?.trim_matches('\n').to_owned();
        let mut all = input::file::passwords(&bytes)?;
        all.retain(|it| *it != likeliest);
        all.push(likeliest);
        Ok(all)
    });
    read.map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

impl Source {
    /// Calls nobody yet.
    pub(crate) fn new(flags: &SourceFlags, global: &Global) -> Result<Self, Failure> {
        let passwords = flags.from_password_file.as_deref().map(passwords).transpose()?;
        let mut other_passwords = passwords.unwrap_or_default();
        let login = flags.from_user.clone().zip(other_passwords.pop());
        let login = login.map(|(name, password)| pb::AuthenticateRequest { name, password });
        let own = flags.from_cert.clone().zip(flags.from_key.clone());
        let own = own.map(|(cert, key)| KeyPairFiles { cert, key });
        let tls = flags.from_cacert.as_deref().map(|ca| Connector::open(ca, own)).transpose();
        let tls = tls.map_err(|error| Failure::usage(format!("TLS for the etcd: {error}")))?;
        let source =
            Self { patience: global.timeout, readable: EDGE, tls, login, ..Self::default() };
        let named = flags.from.iter().map(|url| source.member(url)).collect::<Result<_, _>>()?;
        Ok(Self { named, other_passwords, ..source })
    }

    pub(crate) fn member(&self, url: &str) -> Result<Member, Failure> {
        if url.starts_with("https://") && !self.has_tls() {
            return Err(Failure::usage(format!("{url} needs --from-cacert")));
        }
        let address = url.trim_start_matches("https://").trim_start_matches("http://").to_owned();
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| Failure::usage(format!("--from {url}: {error}")))?
            .connect_timeout(CONNECT_WAIT)
            .http2_keep_alive_interval(PING)
            .keep_alive_timeout(PING)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(4 * WINDOW_BYTES);
        Ok(Member { address, id: 0, channel: client_channel(&endpoint, self.tls.clone()) })
    }

    /// Finds the members that answer; calls need one.
    pub(crate) async fn connect(&mut self) -> Result<(), Failure> {
        loop {
            match (self.find_members().await, &mut self.login, self.other_passwords.pop()) {
                (Err(Failure::Because(Exit::Denied, _)), Some(login), Some(next)) => {
                    login.password = next;
                }
                (ended, ..) => return ended,
            }
        }
    }

    async fn find_members(&mut self) -> Result<(), Failure> {
        let mut failed = Failure::usage("--from is missing");
        let ask = async |member: &Member| {
            self.log_in(member).await?;
            self.status(&member.channel).await
        };
        let answers = join_all(self.named.iter().map(|it| limited(self.patience, ask(it)))).await;
        for (member, answer) in self.named.iter().zip(answers) {
            let status = match answer {
                Ok(status) => status,
                Err(status) if is_denied(&status) => return Err(failure(member, &status)),
                Err(status) => {
                    failed = failure(member, &status);
                    continue;
                }
            };
            let header = status.header.unwrap_or_default();
            if let Some(first) = self.members.first()
                && header.cluster_id != self.cluster_id
            {
                let both = format!("{} and {}", first.address, member.address);
                return Err(conflict(format!("{both} belong to different clusters: check --from")));
            }
            let minor = status.version.strip_prefix("3.").and_then(|it| it.split('.').next());
            self.has_old_member |=
                minor.and_then(|it| it.parse().ok()).is_none_or(|it: u32| it < 5);
            (self.cluster_id, self.version) = (header.cluster_id, status.version);
            self.file_bytes = self.file_bytes.max(status.db_size.unsigned_abs());
            self.quota_bytes = status.db_size_quota.try_into().unwrap_or(0);
            self.members.push(Member { id: header.member_id, ..member.clone() });
        }
        if self.members.is_empty() { Err(failed) } else { Ok(()) }
    }

    /// Who answers there. It logs in only if it must: at a group that imports, a login would wait.
    pub(crate) async fn cluster_at(&self, member: &Member) -> Result<u64, Failure> {
        let ask = async {
            match self.status(&member.channel).await {
                Err(status) if is_denied(&status) => self.log_in(member).await?,
                answer => return answer,
            }
            self.status(&member.channel).await
        };
        let status = limited(self.patience, ask).await.map_err(|it| failure(member, &it))?;
        Ok(status.header.unwrap_or_default().cluster_id)
    }

    pub(crate) const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    pub(crate) const fn has_login(&self) -> bool {
        self.login.is_some()
    }

    async fn log_in(&self, member: &Member) -> Result<(), Status> {
        let Some(login) = self.login.clone() else { return Ok(()) };
        match AuthClient::new(member.channel.clone()).authenticate(login).await {
            Ok(answer) => drop(self.token.replace(answer.get_ref().token.parse().ok())),
            Err(status) if status.message().ends_with(NO_LOGIN) => {}
            Err(status) => return Err(status),
        }
        Ok(())
    }

    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = self.token.borrow().clone() {
            request.metadata_mut().insert("token", token);
        }
        request
    }

    /// Some releases tell only root; others get the header of a read, and no bound of the size.
    pub(crate) async fn status(&self, channel: &Channel) -> Result<pb::StatusResponse, Status> {
        let mut client = MaintenanceClient::new(channel.clone());
        match client.status(self.request(pb::StatusRequest {})).await {
            Err(status) if status.message().contains("permission denied") => {
                let header = self.read_header(channel, true).await?;
                let version = String::from("of unknown version");
                Ok(pb::StatusResponse { header, version, db_size: i64::MAX, ..Default::default() })
            }
            answer => answer.map(Response::into_inner),
        }
    }

    /// Unless it is `serializable`, the member catches up first.
    pub(crate) async fn read_header(
        &self,
        channel: &Channel,
        serializable: bool,
    ) -> Result<Option<pb::ResponseHeader>, Status> {
        let key = self.readable.clone();
        let read = pb::RangeRequest { key, serializable, count_only: true, ..Default::default() };
        Ok(KvClient::new(channel.clone()).range(self.request(read)).await?.get_ref().header)
    }

    /// The next call goes to another member.
    pub(crate) fn turn_away(&self) {
        self.turn.set(self.turn.get().wrapping_add(1));
    }

    /// `ask` may be repeated. It also gives the head of its answer: an address may lead to another
    /// server by now.
    pub(crate) async fn call<T>(
        &self,
        ask: impl AsyncFn(Channel) -> Result<(Option<pb::ResponseHeader>, T), Status>,
    ) -> Result<T, Failure> {
        self.call_member(async |member| ask(member.channel.clone()).await).await
    }

    pub(crate) async fn call_member<T>(
        &self,
        ask: impl AsyncFn(&Member) -> Result<(Option<pb::ResponseHeader>, T), Status>,
    ) -> Result<T, Failure> {
        let (begun, mut needs_login) = (Instant::now(), false);
        loop {
            let turn = self.turn.get();
            let member = &self.members[turn % self.members.len()];
            let attempt = async {
                if needs_login {
                    self.log_in(member).await?;
                }
                ask(member).await
            };
            let status = match limited(self.patience, attempt).await {
                Ok((Some(header), _)) if header.cluster_id != self.cluster_id => {
                    Status::unavailable("another cluster answers there now")
                }
                Ok((_, answer)) => return Ok(answer),
                Err(status) => status,
            };
            // Tokens expire, and do not outlast a restart.
            needs_login = is_denied(&status) && !needs_login && self.has_login();
            if (is_denied(&status) && !needs_login) || begun.elapsed() / 2 >= self.patience {
                return Err(failure(member, &status));
            }
            self.turn.set(turn.wrapping_add(1));
            sleep(AGAIN).await;
        }
    }

    /// With fewer keys than its limit if those would be too large.
    pub(crate) async fn range(
        &self,
        asked: pb::RangeRequest,
    ) -> Result<pb::RangeResponse, Failure> {
        let ask = async |channel| {
            let mut client = KvClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
            let mut asked = asked.clone();
            loop {
                match client.range(self.request(asked.clone())).await {
                    Err(status) if is_too_large(&status) && asked.limit > 1 => {
                        asked.limit = (asked.limit / 16).max(1);
                    }
                    // One value is too large to be received. Its name is all that we need.
                    Err(status) if status.code() == Code::OutOfRange && !asked.keys_only => {
                        asked.keys_only = true;
                    }
                    answer => {
                        let page = answer?.into_inner();
                        return Ok((page.header, (page, asked.keys_only)));
                    }
                }
            }
        };
        let (mut page, keys_only) = self.call(ask).await?;
        if let Some(pair) = page.kvs.first().filter(|_| keys_only != asked.keys_only) {
            let (key, mib) = (shown(&pair.key), MESSAGE_BYTES_MAX >> 20);
            return Err(conflict(format!(
                "{key} has over {mib} MiB, and cannot be stored. {SHRINK}"
            )));
        }
        page.kvs.iter_mut().for_each(|pair| self.orphans.borrow_mut().detach(pair));
        Ok(page)
    }

    pub(crate) async fn member_list(&self) -> Result<Vec<pb::Member>, Failure> {
        self.call(async |channel| {
            let asked = self.request(pb::MemberListRequest::default());
            let answer = ClusterClient::new(channel).member_list(asked).await?.into_inner();
            Ok((answer.header, answer.members))
        })
        .await
    }

    pub(crate) async fn lease_ids(&self) -> Result<BTreeSet<i64>, Failure> {
        self.call(async |channel| {
            // A member lists what it has applied.
            self.read_header(&channel, false).await?;
            let mut client = LeaseClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
            let answer = client.lease_leases(self.request(Default::default())).await?.into_inner();
            Ok((answer.header, answer.leases.iter().map(|lease| lease.id).collect()))
        })
        .await
    }

    /// The granted seconds of these leases, or of all.
    pub(crate) async fn leases(
        &self,
        only: Option<BTreeSet<i64>>,
    ) -> Result<HashMap<i64, i64>, Failure> {
        let ids = match only {
            Some(ids) => ids,
            None => self.lease_ids().await?,
        };
        let granted = |id| {
            self.call(async move |channel| {
                let asked = self.request(pb::LeaseTimeToLiveRequest { id, keys: false });
                let answer = LeaseClient::new(channel).lease_time_to_live(asked).await?;
                Ok((answer.get_ref().header, (id, answer.get_ref().granted_ttl)))
            })
        };
        let all = stream::iter(ids).map(granted).buffer_unordered(LEASES_AT_ONCE);
        all.try_filter(|(_, ttl_s)| std::future::ready(*ttl_s > 0)).try_collect().await
    }

    /// Raises or clears the freeze, or lists the members that have a CORRUPT alarm.
    pub(crate) async fn alarm(&self, action: AlarmAction) -> Result<Vec<u64>, Failure> {
        let (member_id, alarm) = (Alarm::FREEZE.member, pb::AlarmType::Corrupt.into());
        self.call(async |channel| {
            // Looked at first: the alarm must not be raised in another cluster.
            let header = self.status(&channel).await?.header;
            let mut client = MaintenanceClient::new(channel);
            if header.is_some_and(|header| header.cluster_id != self.cluster_id) {
                return Ok((header, Vec::new()));
            }
            let asked = pb::AlarmRequest { action: action.into(), member_id, alarm };
            let raised = client.alarm(self.request(asked)).await?.into_inner().alarms;
            Ok((
                header,
                raised.iter().filter(|it| it.alarm == alarm).map(|it| it.member_id).collect(),
            ))
        })
        .await
    }
}

pub(crate) async fn limited<T>(
    wait: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    timeout(wait, call)
        .await
        .unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
}

pub(crate) fn is_too_large(status: &Status) -> bool {
    matches!(status.code(), Code::OutOfRange | Code::ResourceExhausted)
}

/// By the text: etcd gives several codes, and to a watch none.
fn is_denied(status: &Status) -> bool {
    let texts = [
        "permission denied",
        "user name is empty",
        "auth token",
        "authentication failed",
        "auth store",
    ];
    status.source().is_none() && texts.iter().any(|text| status.message().contains(text))
}

fn failure(member: &Member, status: &Status) -> Failure {
    let cause = std::iter::successors(status.source(), |error| (*error).source()).last();
    let cause = cause.map_or_else(|| status.message().to_owned(), ToString::to_string);
    let cause = if cause.is_empty() { status.code().to_string() } else { cause };
    let (code, advice) = if is_denied(status) {
        let advice = "give --from-user and --from-password-file of a user with the role root, or \
            import a --prefix that the user may read";
        (Exit::Denied, advice)
    } else {
        let advice = "check that an etcd serves clients there and has a leader, and whether it \
            needs TLS (--from-cacert, --from-cert); then repeat the command";
        (Exit::Unavailable, advice)
    };
    Failure::new(code, format!("etcd at {}: {cause}; {advice}", member.address))
}
