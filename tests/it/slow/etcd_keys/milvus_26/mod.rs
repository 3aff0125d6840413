//! Milvus 2.6.20, played from the keys that a real one wrote: see `tests/data/milvus-2.6`.

mod findings;
mod history;
mod remedies;
mod reserve;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::lease_client::LeaseClient;
use serde_json::Value;

use super::undo::Play;
use super::*;

const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/data");
const META: &str = "by-dev/meta/";
const ID: &str = "by-dev/meta/session/id";

/// Value and lease by key.
#[derive(Debug, Clone, PartialEq)]
struct Dump(BTreeMap<String, (Vec<u8>, i64)>);

impl Dump {
    fn read(name: &str) -> Self {
        Self::of_file(&format!("{DATA}/milvus-2.6/{name}.json.zst"))
    }

    fn of_file(path: &str) -> Self {
        let text = zstd::decode_all(std::fs::File::open(path).unwrap()).unwrap();
        let json: Value = serde_json::from_slice(&text).unwrap();
        let bytes = |it: &Value| STANDARD.decode(it.as_str().unwrap_or_default()).unwrap();
        let pairs = json["kvs"].as_array().unwrap().iter().map(|it| {
            let key = String::from_utf8(bytes(&it["key"])).unwrap();
            (key, (bytes(&it["value"]), it["lease"].as_i64().unwrap_or(0)))
        });
        Self(pairs.collect())
    }

    fn leases(&self) -> BTreeSet<i64> {
        self.0.values().map(|it| it.1).filter(|lease| *lease != 0).collect()
    }

    fn lease_of(&self, session: &str) -> i64 {
        self.0[&format!("{META}session/{session}")].1
    }

    /// Milvus takes a server id before it writes anything else.
    fn in_order(&self) -> Vec<pb::PutRequest> {
        let mut puts = Vec::from_iter(self.0.iter().map(|(key, (value, lease))| pb::PutRequest {
            value: value.clone().into(),
            lease: *lease,
            ..put(key, 0)
        }));
        puts.sort_by_key(|it| it.key != ID);
        puts
    }

    /// The one key that has this in its name.
    #[track_caller]
    fn key(&self, part: &str) -> String {
        let found = Vec::from_iter(self.0.keys().filter(|key| key.contains(part)));
        assert_eq!(found.len(), 1, "{found:?}");
        found[0].clone()
    }
}

impl Play {
    fn of(group: Group, dump: &Dump) -> Self {
        let mut play = Self(group, 1);
        play.0.must("milvus new");
        dump.leases().into_iter().for_each(|lease| play.grant(lease));
        play.write(dump);
        play
    }

    fn write(&mut self, dump: &Dump) {
        for some in dump.in_order().chunks(128) {
            self.txn(txn(some.iter().cloned().map(Op::RequestPut))).unwrap();
        }
    }

    fn dump(&mut self) -> Dump {
        let pairs = ["by-dev/", "woodpecker/"].map(|prefix| self.read(prefix).kvs).concat();
        let key = |it: &[u8]| String::from_utf8(it.into()).unwrap();
        Dump(pairs.iter().map(|it| (key(&it.key), (it.value.to_vec(), it.lease))).collect())
    }

    fn grant(&mut self, id: i64) {
        let mut leases = LeaseClient::new(connect(&mut self.0, self.1));
        self.0
            .runtime
            .block_on(leases.lease_grant(pb::LeaseGrantRequest { ttl: 600, id }))
            .unwrap();
    }

    fn revoke(&mut self, id: i64) {
        let mut leases = LeaseClient::new(connect(&mut self.0, self.1));
        self.0.runtime.block_on(leases.lease_revoke(pb::LeaseRevokeRequest { id })).unwrap();
    }

    /// What `events --notable` says, without revisions and times.
    fn notable(&self) -> Vec<String> {
        let printed = String::from_utf8(self.0.run("events --notable").stdout).unwrap();
        let marks = serde_json::Deserializer::from_str(&printed).into_iter::<Value>();
        marks.map(|mark| mark.unwrap()["text"].as_str().unwrap().to_owned()).collect()
    }
}

/// Creates keys unless one exists, as Milvus and Woodpecker do.
fn create(keys: &[String], value: &str, lease: i64) -> pb::TxnRequest {
    let compare = keys.iter().map(|key| pb::Compare {
        key: key.clone().into(),
        target: CompareTarget::Version.into(),
        target_union: Some(TargetUnion::Version(0)),
        ..Default::default()
    });
    let put = |key| pb::PutRequest { value: value.to_owned().into(), lease, ..put(key, 0) };
    pb::TxnRequest { compare: compare.collect(), ..txn(keys.iter().map(put).map(Op::RequestPut)) }
}

/// The write by which a MixCoord becomes active.
fn take_over(server_id: i64, lease: i64) -> pb::TxnRequest {
    let roles = ["mixcoord", "querycoord", "datacoord", "rootcoord"];
    let value = format!(r#"{{"ServerID":{server_id},"Address":"h:1"}}"#);
    create(&roles.map(|role| format!("{META}session/{role}")), &value, lease)
}
