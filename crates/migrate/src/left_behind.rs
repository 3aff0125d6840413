//! The etcd that a stopped Milvus has moved out of. A rollback of Milvus' settings would start it
//! there, on keys that lack its newer files, so the import guards that etcd before the group opens.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use console::{Code, Failure};
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::kv_client::KvClient;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use proto::mvccpb::KeyValue;
use remedy::command;
use serde::Serialize;
use state::keys::milvus::{CONFIG, FORMER, OFF, SETTING, is_cleanup_switch, root_path};

use crate::pages::Span;
use crate::report::own_prefix;
use crate::shown;
use crate::source::Source;

/// Of one Milvus.
const SETTINGS_MAX: i64 = 10_000;

/// What an import does to its source.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Guard {
    /// The meta roots whose garbage collection is turned off there.
    cleanup_off: Vec<String>,
    /// Whether all its writes are stopped: only if it has no keys but theirs.
    frozen: bool,
    #[serde(skip)]
    roots: BTreeSet<Vec<u8>>,
}

impl Guard {
    /// `roots`: of every Milvus that moves. `shared`: further prefixes that move and count as
    /// theirs.
    pub(crate) async fn plan(
        source: &Source,
        roots: &BTreeSet<Vec<u8>>,
        shared: Option<&[u8]>,
    ) -> Result<Self, Failure> {
        let own = roots.iter().map(|root| own_prefix(root)).chain(shared).collect();
        let mut frozen = !roots.is_empty();
        for gap in Span::around(Span::of_prefixes(own)) {
            frozen = frozen
                && match gap.count(source).await {
                    // What this user may not see is somebody else's.
                    Err(Failure::Because(Code::Denied, _)) => false,
                    counted => counted?.0 == 0,
                };
        }
        let cleanup_off = roots.iter().map(|root| shown(root)).collect();
        Ok(Self { cleanup_off, frozen, roots: roots.clone() })
    }

    /// Either step is enough, so it fails only if none was possible. It then says what to do by
    /// hand.
    pub(crate) async fn raise(&mut self, source: &Source) -> Result<(), Failure> {
        let mut paused = Ok(());
        for root in &self.roots {
            paused = paused.and(async { write(source, pause(source, root).await?).await }.await);
        }
        self.frozen = self.frozen && source.alarm(AlarmAction::Activate).await.is_ok();
        let Err(failure) = paused else { return Ok(()) };
        self.cleanup_off.clear();
        if self.frozen {
            return Ok(());
        }
        let put = |root: &Vec<u8>| {
            let key = [root_path(root), CONFIG, SETTING].concat();
            command!("etcdctl put {} false", [remedy::Bytes(&key)]).to_string()
        };
        let reason = format!(
            "the group serves, but a Milvus that is started on the old etcd would delete its newer \
             files: run {} there. The import could not ({})",
            Vec::from_iter(self.roots.iter().map(put)).join(" and "),
            failure.reason().unwrap_or_default()
        );
        Err(Failure::new(Code::Unhealthy, reason))
    }

    /// For a table.
    pub(crate) fn text(&self) -> String {
        let paused = "Milvus' garbage collection is turned off there";
        match (self.cleanup_off.is_empty(), self.frozen) {
            (false, true) => format!("{paused}, and all writes are stopped"),
            (false, false) => format!("{paused}; it goes on taking writes"),
            (true, true) => String::from("all writes are stopped"),
            (true, false) => String::from("stays as it is"),
        }
    }
}

/// The notes of the pauses that were written after the keys of revision `copied`.
pub(crate) async fn pauses(
    source: &Source,
    roots: &[Bytes],
    copied: i64,
) -> Result<Vec<(Bytes, KeyValue)>, Failure> {
    let mut found = Vec::new();
    for root in roots {
        for (name, note) in switches(source, root, FORMER).await? {
            let key = [root_path(root), CONFIG, &name].concat().into();
            found.extend((note.mod_revision > copied).then_some((key, note)));
        }
    }
    Ok(found)
}

/// Puts back what was there before these [`pauses`].
pub(crate) async fn lift(source: &Source, pauses: Vec<(Bytes, KeyValue)>) -> Result<(), Failure> {
    let delete =
        |key| Request::RequestDeleteRange(DeleteRangeRequest { key, ..Default::default() });
    let undo = |(key, note): (Bytes, KeyValue)| {
        let former = note.value.strip_prefix(b"=");
        [former.map_or_else(|| delete(key.clone()), |value| put(&key, value)), delete(note.key)]
    };
    write(source, pauses.into_iter().flat_map(undo).collect()).await
}

/// As a restore writes it, under every spelling that is set, so that it can be lifted.
async fn pause(source: &Source, root: &[u8]) -> Result<Vec<Request>, Failure> {
    let (set, noted) =
        (switches(source, root, CONFIG).await?, switches(source, root, FORMER).await?);
    let mut puts = Vec::new();
    for name in BTreeSet::from_iter(set.keys().map(Vec::as_slice).chain([SETTING])) {
        let present = set.get(name).map(|it| &*it.value);
        if present != Some(OFF) || !noted.contains_key(name) {
            let [key, note] = [CONFIG, FORMER].map(|it| [root_path(root), it, name].concat());
            let former = present.map(|value| [b"=", value].concat()).unwrap_or_default();
            puts.extend([put(&note, &former), put(&key, OFF)]);
        }
    }
    Ok(puts)
}

/// By their name in that folder.
async fn switches(
    source: &Source,
    root: &[u8],
    folder: &[u8],
) -> Result<BTreeMap<Vec<u8>, KeyValue>, Failure> {
    let prefix = [root_path(root), folder].concat();
    let all = source.range(Span::of_prefix(&prefix).first(SETTINGS_MAX)).await?.kvs;
    let own = all.into_iter().filter(|pair| is_cleanup_switch(root, &pair.key));
    Ok(own.filter_map(|pair| Some((pair.key.strip_prefix(&*prefix)?.to_vec(), pair))).collect())
}

fn put(key: &[u8], value: &[u8]) -> Request {
    let [key, value] = [key, value].map(Bytes::copy_from_slice);
    Request::RequestPut(PutRequest { key, value, ..Default::default() })
}

async fn write(source: &Source, requests: Vec<Request>) -> Result<(), Failure> {
    if requests.is_empty() {
        return Ok(());
    }
    let success = requests.into_iter().map(|it| RequestOp { request: Some(it) }).collect();
    let asked = TxnRequest { success, ..Default::default() };
    let ask = async |channel| {
        // Looked at first: the address may lead to the group by now.
        let header = source.read_header(&channel, true).await?;
        if header.is_none_or(|header| header.cluster_id == source.cluster_id) {
            KvClient::new(channel).txn(source.request(asked.clone())).await?;
        }
        Ok((header, ()))
    };
    source.call(ask).await
}
