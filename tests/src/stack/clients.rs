//! Clients that never rest: each asks one member after the other, for keys as clients of etcd do,
//! and for a setting as operators do. What they are told goes into the history.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use proto::etcdserverpb as pb;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::v1;
use proto::v1::admin_service_client::AdminServiceClient;
use tokio::time::{sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use super::history::{Answer, Call, History};
use super::member::{CLIENT_PORT, ETCD_PORT};
use super::seeds::Planted;
use super::wire::Machines;
use super::world::MACHINES_MAX;
use sim::Rng;

/// Registers that are keys; the last one is the setting.
pub(super) const KEYS: usize = 4;
/// Changing it changes nothing that the simulation does.
const SETTING: &str = "balance_silent_ms";
/// So that each value of the history is an allowed one.
const SETTING_BASE: u64 = 1_000;
pub(super) const PATIENCE: Duration = Duration::from_millis(1_500);

/// How often something happened to clients.
pub(super) type Counts = Arc<Mutex<BTreeMap<&'static str, u64>>>;

pub(super) fn count(counts: &Counts, what: &'static str) {
    *counts.lock().unwrap_or_else(PoisonError::into_inner).entry(what).or_default() += 1;
}

/// A client of every member.
#[derive(Clone)]
pub(super) struct Client {
    members: Vec<(KvClient<Channel>, AdminServiceClient<Channel>)>,
    /// The etcd port and the client port of each machine, the spare one too.
    pub(super) ports: Vec<[Channel; 2]>,
    history: History,
    pub(super) counts: Counts,
    pub(super) planted: Option<Planted>,
    /// The first thing that any of them has seen and must never see.
    pub(super) complaint: Arc<OnceLock<String>>,
}

impl Client {
    pub(super) fn new(
        machines: &Machines,
        voters: usize,
        history: &History,
        counts: &Counts,
        planted: Option<Planted>,
    ) -> Self {
        let channel = |member: usize, port: u16| {
            let endpoint = Endpoint::from_shared(format!("http://10.0.0.{member}:{port}"));
            let endpoint = endpoint.unwrap().connect_timeout(Duration::from_millis(500));
            let endpoint = endpoint.http2_keep_alive_interval(Duration::from_secs(2));
            machines.dial_channel(&endpoint.keep_alive_timeout(Duration::from_secs(1)))
        };
        let both = |member| [ETCD_PORT, CLIENT_PORT].map(|port| channel(member, port));
        let ports: Vec<_> = (1..=MACHINES_MAX).map(both).collect();
        let member =
            |[etcd, client]: [Channel; 2]| (KvClient::new(etcd), AdminServiceClient::new(client));
        Self {
            members: ports.iter().take(voters).cloned().map(member).collect(),
            ports,
            history: history.clone(),
            counts: Arc::clone(counts),
            planted,
            complaint: Arc::default(),
        }
    }

    pub(super) fn voters(&self) -> usize {
        self.members.len()
    }

    /// Writes a key outside the history, and gives the revision.
    pub(super) async fn write_aside(&self, member: usize) -> Option<u64> {
        self.put(member, KEYS + 1, 0).await.ok()?.1
    }

    /// Writes so many values of this size outside the history, which no compression would shrink.
    pub(super) async fn write_bulk(self, member: usize, count: usize, bytes: usize) {
        let mut chance = Rng::new(1);
        for _ in 0..count {
            let value = (0..bytes / 8).flat_map(|_| chance.next().to_le_bytes()).collect();
            let asked = pb::PutRequest { key: "bulk".into(), value, ..pb::PutRequest::default() };
            self.members[member].0.clone().put(asked).await.unwrap();
        }
    }

    pub(super) async fn bootstrap(&self, members: Vec<v1::MemberAddress>) -> Result<(), Status> {
        let asked = v1::BootstrapRequest { members };
        self.members[0].1.clone().bootstrap(asked).await.map(drop)
    }

    /// Waits until a key can be written, which needs a leader and a level.
    pub(super) async fn wait_for_keys(&self) {
        for register in 0..KEYS {
            while self.put(0, register, 0).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        }
    }

    /// Asks for ever.
    pub(super) async fn run(self, mut chance: Rng) {
        let mut member = chance.index(self.members.len());
        loop {
            sleep(Duration::from_millis(chance.between(1, 100))).await;
            let register = chance.index(KEYS + 1);
            if !self.once(member, register, &mut chance).await || chance.permille(50) {
                member = chance.index(self.members.len());
            }
        }
    }

    /// Reads every register from a member; true when all answered.
    pub(super) async fn read_all(&self, member: usize) -> bool {
        let mut all = true;
        for register in 0..=KEYS {
            all &= self.record(member, register, Call::Read).await;
            sleep(Duration::from_millis(5)).await;
        }
        all
    }

    async fn once(&self, member: usize, register: usize, chance: &mut Rng) -> bool {
        let call = match chance.between(0, 9) {
            0..=4 => Call::Read,
            5..=7 => Call::Write(self.history.fresh()),
            _ if register == KEYS => Call::Write(self.history.fresh()),
            _ => {
                let seen = self.last_seen(register);
                Call::Swap(seen, self.history.fresh())
            }
        };
        self.record(member, register, call).await
    }

    fn last_seen(&self, register: usize) -> u64 {
        let ops = self.history.ops();
        let found = |op: &super::history::Op| match (op.call, op.answer) {
            (_, Answer::Found(value)) => Some(value),
            (Call::Write(value) | Call::Swap(_, value), Answer::Done) => Some(value),
            _ => None,
        };
        ops.iter().rev().filter(|op| op.register == register).find_map(found).unwrap_or(0)
    }

    async fn record(&self, member: usize, register: usize, call: Call) -> bool {
        let number = self.history.call(register, call);
        let asked = async {
            match call {
                _ if register == KEYS => self.setting(member, call).await,
                Call::Write(value) => self.put(member, register, value).await,
                Call::Swap(expected, new) => self.swap(member, register, (expected, new)).await,
                Call::Read => self.get(member, register).await,
            }
        };
        let answer = timeout(PATIENCE, asked).await;
        let answer = answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")));
        let what = match (&answer, call) {
            (Ok(_), Call::Read) => "reads answered",
            (Ok(_), _) => "writes answered",
            (Err(status), _) if status.code() == Code::DeadlineExceeded => "calls without answer",
            (Err(_), _) => "calls failed",
        };
        count(&self.counts, what);
        let answered = answer.is_ok();
        if let Ok(told) = answer {
            self.history.answer(number, told);
        }
        answered
    }

    async fn put(&self, member: usize, register: usize, value: u64) -> Told {
        let (key, value) = (key(register), value.to_string().into());
        let asked = pb::PutRequest { key, value, ..pb::PutRequest::default() };
        let answer = self.members[member].0.clone().put(asked).await?.into_inner();
        Ok((Answer::Done, revision(answer.header)))
    }

    async fn get(&self, member: usize, register: usize) -> Told {
        let serializable = self.planted == Some(Planted::StaleReads);
        let asked = pb::RangeRequest { serializable, ..range(register) };
        let answer = self.members[member].0.clone().range(asked).await?.into_inner();
        Ok((Answer::Found(found(&answer)), revision(answer.header)))
    }

    async fn swap(&self, member: usize, register: usize, (expected, new): (u64, u64)) -> Told {
        let compare = pb::Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Value.into(),
            key: key(register),
            target_union: Some(TargetUnion::Value(expected.to_string().into())),
            ..pb::Compare::default()
        };
        let put = pb::PutRequest {
            key: key(register),
            value: new.to_string().into(),
            ..pb::PutRequest::default()
        };
        let op = |request| vec![pb::RequestOp { request: Some(request) }];
        let asked = pb::TxnRequest {
            compare: vec![compare],
            success: op(Request::RequestPut(put)),
            failure: op(Request::RequestRange(range(register))),
        };
        let answer = self.members[member].0.clone().txn(asked).await?.into_inner();
        let revision = revision(answer.header);
        let told = answer.responses.into_iter().next().and_then(|one| one.response);
        match (answer.succeeded, told) {
            (true, _) => Ok((Answer::Done, revision)),
            (false, Some(Response::ResponseRange(read))) => {
                Ok((Answer::Found(self::found(&read)), revision))
            }
            (false, _) => Err(Status::internal("a transaction without its answer")),
        }
    }

    async fn setting(&self, member: usize, call: Call) -> Told {
        let mut admin = self.members[member].1.clone();
        if let Call::Write(value) | Call::Swap(_, value) = call {
            let value = (SETTING_BASE + value).to_string();
            let values = [(SETTING.to_owned(), value)].into();
            let asked = v1::SetSettingsRequest { values, ..v1::SetSettingsRequest::default() };
            admin.set_settings(asked).await?;
            return Ok((Answer::Done, None));
        }
        let stale = self.planted == Some(Planted::StaleReads);
        let consistency =
            if stale { v1::Consistency::Stale } else { v1::Consistency::Linearizable }.into();
        let read = Some(v1::ReadOptions { consistency, ..v1::ReadOptions::default() });
        let answer = admin.get_settings(v1::GetSettingsRequest { read }).await?.into_inner();
        let setting = answer.settings.into_iter().find(|setting| setting.name == SETTING).unwrap();
        let written = setting.value != setting.default_value;
        let value = setting.value.parse::<u64>().unwrap();
        Ok((Answer::Found(if written { value - SETTING_BASE } else { 0 }), None))
    }
}

type Told = Result<(Answer, Option<u64>), Status>;

fn key(register: usize) -> bytes::Bytes {
    format!("register-{register}").into()
}

fn range(register: usize) -> pb::RangeRequest {
    pb::RangeRequest { key: key(register), ..pb::RangeRequest::default() }
}

fn found(answer: &pb::RangeResponse) -> u64 {
    let value = answer.kvs.first().and_then(|kv| str::from_utf8(&kv.value).ok());
    value.and_then(|value| value.parse().ok()).unwrap_or(0)
}

fn revision(header: Option<pb::ResponseHeader>) -> Option<u64> {
    u64::try_from(header?.revision).ok()
}
