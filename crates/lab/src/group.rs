//! A whole group on this machine: three coordinator processes and any number of worker processes,
//! each this binary again. Used by `dev` and `bench --spawn`; what they do with it is theirs.

mod home;
mod marker;
mod ports;
mod process;
mod secrets;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::proto::{
    BootstrapRequest, Consistency, GetStatusRequest, GetStatusResponse, ImportPhase, MemberAddress,
    ReadOptions,
};
use client::{Endpoints, Operator};
use console::{Code, Failure, Global, connect_to};
use tokio::time::{Instant, sleep};

pub(crate) use home::{Home, Parent};
pub(crate) use process::Process;
pub(crate) use secrets::Secrets;

/// Members of a group on one machine.
pub(crate) const MEMBERS: u16 = 3;
/// Those of every coordinator: clients, members, HTTP.
const PORTS_EACH: usize = 3;
/// How long anything may take that should take a moment.
const PATIENCE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

/// One coordinator process.
#[derive(Debug)]
pub(crate) struct Coordinator {
    pub(crate) member: u64,
    pub(crate) client_address: String,
    pub(crate) peer_address: String,
    http_address: String,
    /// Where it serves others than our own clients, in the order asked for.
    pub(crate) services: Vec<String>,
    pub(crate) data_dir: PathBuf,
    pub(crate) process: Process,
    /// Asks this one only.
    pub(crate) operator: Operator,
}

/// A listener that not every group has.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Service {
    /// The flag of `serve` that takes its address.
    pub(crate) flag: &'static str,
    /// Where the first member listens if that port is free; none: anywhere.
    pub(crate) port: Option<u16>,
}

/// The group. Dropping it kills its processes, and removes its directory unless that is kept.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) coordinators: Vec<Coordinator>,
    pub(crate) workers: Vec<Process>,
    /// Follows the leader.
    pub(crate) operator: Operator,
    /// None: it runs without TLS.
    pub(crate) secrets: Option<Secrets>,
    /// Last, so that it is dropped after the processes.
    home: Home,
}

impl Group {
    /// Starts three coordinators in `directory` and makes them one group.
    pub(crate) async fn found(
        directory: &Path,
        keep: bool,
        extra: &[(&str, &str)],
        global: &Global,
    ) -> Result<Self, Failure> {
        Self::found_with(directory, keep, extra, &[], 0, global).await
    }

    /// Starts a group whose coordinators have these listeners, too. `first_port` 0: any ports.
    pub(crate) async fn found_with(
        directory: &Path,
        keep: bool,
        extra: &[(&str, &str)],
        services: &[Service],
        first_port: u16,
        global: &Global,
    ) -> Result<Self, Failure> {
        let each = PORTS_EACH + services.len();
        let mut wishes = ports::wishes(first_port, each);
        for (wish, service) in wishes.iter_mut().skip(PORTS_EACH).zip(services) {
            *wish = service.port;
        }
        let mut home = Home::take(directory, keep, &wishes)?;
        let local = |port: &u16| format!("127.0.0.1:{port}");
        let members: Vec<Vec<String>> = home
            .ports()
            .chunks_exact(each)
            .map(|ports| ports.iter().map(local).collect())
            .collect();
        let clients: Vec<String> =
            members.iter().filter_map(|addresses| addresses.first().cloned()).collect();
        let secrets = global.spawns_with_tls.then(|| Secrets::make(&mut home)).transpose()?;
        // The files that the flags name are those of some other group.
        let connect = |pick: fn(&Secrets) -> Result<client::Credentials, Failure>| {
            let files = secrets.as_ref().map(pick).transpose()?.unwrap_or_default().into();
            connect_to(&clients, &Global { files, ..global.clone() })
        };
        let (founder, operator) = (connect(Secrets::of_member)?, connect(Secrets::of_admin)?);
        let mut coordinators = Vec::new();
        for (member, addresses) in (1..).zip(members) {
            let flags = services.iter().map(|service| service.flag);
            let told = flags.zip(addresses.iter().skip(PORTS_EACH).map(String::as_str));
            let extra: Vec<(&str, &str)> = extra.iter().copied().chain(told).collect();
            let mut one =
                coordinator(member, &addresses, &mut home, &extra, secrets.as_ref(), &founder)?;
            if let Some(program) = &global.spawned_program {
                one.process = one.process.of_program(program);
            }
            coordinators.push(one);
        }
        let mut group = Self { coordinators, workers: Vec::new(), operator, secrets, home };
        match group.begin(&founder).await {
            Ok(()) => Ok(group),
            Err(failure) => group.end(Err(failure)).await,
        }
    }

    /// The client addresses of all members.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.coordinators.iter().map(|one| one.client_address.clone()).collect()
    }

    pub(crate) fn keep_directory(&mut self) {
        self.home.keep();
    }

    /// See [`Home::reserve`].
    pub(crate) fn reserve(&mut self, name: &str) -> Result<PathBuf, Failure> {
        self.home.reserve(name)
    }

    /// From the moment that it sees an import, the directory is no longer deleted.
    pub(crate) fn keep_if_imported(&self) -> impl AsyncFn() -> bool + use<> {
        let operator = self.operator.with_deadline(Duration::from_secs(1));
        let mark = self.home.directory().join(home::IMPORTED);
        async move || {
            let found = operator.describe_key_space(Default::default()).await;
            let is_imported = found.is_ok_and(|it| it.phase() != ImportPhase::Unspecified);
            mark.exists() || (is_imported && std::fs::write(&mark, "").is_ok())
        }
    }

    /// That of the first member.
    pub(crate) fn etcd_address(&self) -> &str {
        self.coordinators.first().and_then(|one| one.services.first()).map_or("", String::as_str)
    }

    /// The web page of the first member.
    pub(crate) fn page(&self) -> String {
        let scheme = if self.secrets.is_some() { "https" } else { "http" };
        let address = self.coordinators.first().map_or("", |one| &one.http_address);
        format!("page at {scheme}://{address}/ui/")
    }

    /// Where the members have the first of the listeners that they were started with.
    pub(crate) fn service_endpoints(&self) -> Result<Endpoints, Failure> {
        self.reach(self.coordinators.iter().filter_map(|one| one.services.first()))
    }

    /// The client addresses, with the credentials of the administrator.
    pub(crate) fn endpoints(&self) -> Result<Endpoints, Failure> {
        self.reach(self.addresses().iter())
    }

    fn reach<'a>(&self, addresses: impl Iterator<Item = &'a String>) -> Result<Endpoints, Failure> {
        let endpoints = Endpoints::from_addresses(addresses).map_err(client::Error::from)?;
        Ok(endpoints.with_credentials(self.operator.credentials().clone()))
    }

    /// Starts one more worker.
    pub(crate) fn start_worker(&mut self, name: &str, extra: &[&str]) -> Result<(), Failure> {
        let mut arguments: Vec<OsString> =
            ["worker", "--stop-with-stdin", "--drain-timeout", "0s", "--name", name]
                .into_iter()
                .map(OsString::from)
                .collect();
        arguments.push("--coordinators".into());
        arguments.push(self.addresses().join(",").into());
        arguments.extend(extra.iter().map(OsString::from));
        arguments.extend(self.secrets.iter().flat_map(Secrets::worker_flags));
        let mut worker = Process::new(name, &mut self.home, arguments)?;
        worker.start()?;
        self.workers.push(worker);
        Ok(())
    }

    /// What that member says of itself and the group, whatever its role.
    pub(crate) async fn status_of(&self, member: u64) -> Option<GetStatusResponse> {
        let coordinator = self.coordinators.iter().find(|one| one.member == member)?;
        let read = ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 };
        coordinator.operator.get_status(GetStatusRequest { read: Some(read) }).await.ok()
    }

    /// The leader with its term, once one is there.
    pub(crate) async fn leader(&mut self) -> Result<(u64, u64), Failure> {
        let until = Instant::now() + PATIENCE;
        loop {
            if let Some(found) = self.leader_now().await {
                return Ok(found);
            }
            self.check()?;
            wait(until, "a leader").await?;
        }
    }

    /// The leader, if one is there now.
    pub(crate) async fn known_leader(&self) -> Option<u64> {
        self.leader_now().await.map(|(leader, _)| leader)
    }

    /// The numbers of all members.
    pub(crate) fn members(&self) -> Vec<u64> {
        self.coordinators.iter().map(|one| one.member).collect()
    }

    /// Kills a member as `kill -9` does.
    pub(crate) async fn kill(&mut self, member: u64) -> Result<(), Failure> {
        match self.coordinators.iter_mut().find(|one| one.member == member) {
            Some(coordinator) => coordinator.process.kill().await,
            None => Err(Failure::failed(format!("no member {member}"))),
        }
    }

    /// Starts a killed member again.
    pub(crate) fn start(&mut self, member: u64) -> Result<(), Failure> {
        match self.coordinators.iter_mut().find(|one| one.member == member) {
            Some(coordinator) => coordinator.process.start(),
            None => Err(Failure::failed(format!("no member {member}"))),
        }
    }

    /// Waits until a member is ready.
    pub(crate) async fn ready(&mut self, member: u64) -> Result<GetStatusResponse, Failure> {
        let until = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = self.status_of(member).await
                && status.ready
            {
                return Ok(status);
            }
            self.check()?;
            wait(until, &format!("member {member} to be ready")).await?;
        }
    }

    /// Starts a killed member again and waits until it is ready.
    pub(crate) async fn restart(&mut self, member: u64) -> Result<GetStatusResponse, Failure> {
        self.start(member)?;
        self.ready(member).await
    }

    /// The worker of that name.
    pub(crate) fn worker(&mut self, name: &str) -> Result<&mut Process, Failure> {
        let found = self.workers.iter_mut().find(|worker| worker.name() == name);
        found.ok_or_else(|| Failure::failed(format!("no worker {name}")))
    }

    /// An error that tells why, if any process ended by itself.
    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        let coordinators = self.coordinators.iter_mut().map(|one| &mut one.process);
        let checked = coordinators.chain(&mut self.workers).try_for_each(Process::check);
        // The error names a log.
        checked.inspect_err(|_| self.home.keep())
    }

    /// Passes a measurement on unless a member has exited or hangs: two are faster than three.
    pub(crate) async fn confirm<T>(&mut self, measured: Result<T, Failure>) -> Result<T, Failure> {
        // A member that has exited explains whatever else failed.
        self.check()?;
        let measured = measured?;
        match self.statuses().await {
            Ok(_) => Ok(measured),
            Err(failure) => Err(self.keep_logs(failure)),
        }
    }

    fn keep_logs(&mut self, mut failure: Failure) -> Failure {
        if let Failure::Because(_, reason) = &mut failure {
            self.home.keep();
            *reason = format!("{reason}; logs are kept in {}", self.home.directory().display());
        }
        failure
    }

    /// Stops the group; after a failure its directory stays, and the failure says so.
    pub(crate) async fn end<T>(mut self, ended: Result<T, Failure>) -> Result<T, Failure> {
        let ended = ended.map_err(|failure| self.keep_logs(failure));
        // A leader that stops together with its followers can try for seconds to hand over.
        if self.home.is_kept() {
            self.stop().await;
        } else {
            self.discard().await;
        }
        ended
    }

    /// Ends every process, workers first, and leaves the directory.
    pub(crate) async fn stop(mut self) {
        let patience = Duration::from_secs(5);
        let workers = self.workers.iter_mut().map(|worker| worker.stop(patience));
        // What cannot be stopped is killed; what cannot be killed is gone already.
        let _ended = futures::future::join_all(workers).await;
        let processes = self.coordinators.iter_mut().map(|one| one.process.stop(patience));
        let _ended = futures::future::join_all(processes).await;
    }

    /// The same for a group whose data nobody needs: no member hands over or flushes.
    pub(crate) async fn discard(mut self) {
        let processes = self.coordinators.iter_mut().map(|one| one.process.kill());
        // What cannot be killed is gone already.
        let _ended = futures::future::join_all(processes).await;
        self.stop().await;
    }

    async fn leader_now(&self) -> Option<(u64, u64)> {
        for coordinator in &self.coordinators {
            let Some(status) = self.status_of(coordinator.member).await else { continue };
            let header = status.header.unwrap_or_default();
            if header.leader == coordinator.member && status.has_quorum {
                return Some((header.leader, header.term));
            }
        }
        None
    }

    /// Waits until every member has answered.
    async fn statuses(&mut self) -> Result<Vec<GetStatusResponse>, Failure> {
        let (mut statuses, until) = (Vec::new(), Instant::now() + PATIENCE);
        for member in self.members() {
            loop {
                if let Some(status) = self.status_of(member).await {
                    statuses.push(status);
                    break;
                }
                self.check()?;
                wait(until, &format!("member {member} to answer")).await?;
            }
        }
        Ok(statuses)
    }

    async fn begin(&mut self, founder: &Operator) -> Result<(), Failure> {
        for coordinator in &mut self.coordinators {
            coordinator.process.start()?;
        }
        let mut headers = self.statuses().await?.into_iter().filter_map(|status| status.header);
        if headers.all(|header| header.cluster_id.is_empty()) {
            self.bootstrap(founder).await?;
        }
        self.leader().await?;
        if let Some(secrets) = &self.secrets {
            secrets.add_users(founder).await?;
        }
        Ok(())
    }

    /// Outlasts a slow member: the client and the members give up on one within seconds.
    async fn bootstrap(&mut self, founder: &Operator) -> Result<(), Failure> {
        let members = self.coordinators.iter().map(|one| MemberAddress {
            member: one.member,
            peer_address: one.peer_address.clone(),
            client_address: one.client_address.clone(),
        });
        let request = BootstrapRequest { members: members.collect() };
        // Only the member that began a bootstrap can finish it.
        let first = founder.pinned(request.members.first().map_or("", |it| &it.client_address))?;
        let until = Instant::now() + PATIENCE;
        let limit = founder.options().deadline.max(PATIENCE);
        loop {
            match first.with_deadline(limit).bootstrap(request.clone()).await {
                Ok(_) => return Ok(()),
                // The answer to an earlier attempt was lost.
                Err(error) if error.reason() == Some("ALREADY_BOOTSTRAPPED") => return Ok(()),
                Err(error) => {
                    self.check()?;
                    wait(until, &format!("the bootstrap: {error}")).await?;
                }
            }
        }
    }
}

/// Sleeps a moment, or fails when it is too late.
pub(crate) async fn wait(until: Instant, what: &str) -> Result<(), Failure> {
    if Instant::now() >= until {
        return Err(Failure::new(Code::Unavailable, format!("waited too long for {what}")));
    }
    sleep(POLL).await;
    Ok(())
}

fn coordinator(
    member: u64,
    addresses: &[String],
    home: &mut Home,
    extra: &[(&str, &str)],
    secrets: Option<&Secrets>,
    operator: &Operator,
) -> Result<Coordinator, Failure> {
    let [client, peer, http, services @ ..] = addresses else {
        return Err(Failure::failed(format!("member {member} has too few ports")));
    };
    let data = home.reserve(&format!("member-{member}"))?;
    let mut arguments: Vec<OsString> = vec!["serve".into(), "--stop-with-stdin".into()];
    let mut flag = |name: &str, value: OsString| arguments.extend([name.into(), value]);
    flag("--member", member.to_string().into());
    flag("--data-dir", data.clone().into());
    flag("--client-listen", client.into());
    flag("--peer-listen", peer.into());
    flag("--http-listen", http.into());
    for (name, value) in extra {
        flag(name, value.into());
    }
    arguments.extend(secrets.into_iter().flat_map(Secrets::serve_flags));
    Ok(Coordinator {
        member,
        client_address: client.clone(),
        peer_address: peer.clone(),
        http_address: http.clone(),
        services: services.to_vec(),
        data_dir: data,
        process: Process::new(&format!("member-{member}"), home, arguments)?,
        operator: operator.pinned(client)?,
    })
}
