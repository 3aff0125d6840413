//! Carries out a [fit](crate::reserve) in a running group, and words what holds Milvus until then.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use coordinator::Core;
use coordinator::door::Door;
use coordinator::verdict::findings::Verdict;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::v1::ReserveSegmentsResponse;
use state::State;
use state::keys::Keys;
use tonic::Status;

use super::{Guard, ask};
use crate::advice;
use crate::folders::Folders;
use crate::losses::Finding;
use crate::reasons::Reason;
use crate::reserve::{self, Change, Fit, Moment};

/// Within etcd's usual limit for a transaction.
const CHANGES_PER_WRITE: usize = 100;
const CHANGED: &str = "Woodpecker's keys changed meanwhile: stop Milvus, and repeat this";

/// For the logs of the Milvus in `root`, or all. `state` must have all that was acknowledged.
///
/// # Errors
/// When Milvus starts meanwhile, or the group cannot write. It can be repeated.
pub async fn fit_reserve(
    core: &Core,
    state: Arc<State>,
    root: Option<Vec<u8>>,
    folders: Folders,
) -> Result<ReserveSegmentsResponse, Status> {
    let is_running = |keys: &Keys| match &root {
        Some(root) => keys.has_sessions(root),
        None => keys.milvus_roots().any(|it| keys.has_sessions(it)),
    };
    let (has_sessions, of) = (is_running(state.keys()), root.clone());
    let moment = if has_sessions { Moment::Running } else { Moment::Stopped };
    let fit = move || reserve::fit(state.keys(), of.as_deref(), &folders, moment);
    let fit = net::host::spawn_blocking(fit).await;
    let Fit { changes, logs, unseen, reserved, released, closed } =
        fit.map_err(|_| Status::unavailable("this member is stopping"))?;
    // No key may be in a transaction twice.
    let runs = changes.chunk_by(|one, other| one.to.is_some() == other.to.is_some());
    for changes in runs.flat_map(|it| it.chunks(CHANGES_PER_WRITE)) {
        if !has_sessions && is_running(core.views.now().state.keys()) {
            return Err(Status::aborted(CHANGED));
        }
        let answer = ask(core, Call::Transaction(transaction(changes))).await?;
        if !matches!(answer, Answer::Transaction(it) if it.succeeded) {
            return Err(Status::aborted(CHANGED));
        }
    }
    Ok(ReserveSegmentsResponse { logs, unseen, reserved, released, closed, has_sessions })
}

impl Guard {
    pub(super) fn unchecked(&self, keys: &Keys, root: Option<&[u8]>) -> Finding {
        advice::unchecked(keys, root, self.milvus_storage())
    }

    pub(super) fn judge_reserve(&self, keys: &Keys, verdict: &mut Verdict) {
        for root in BTreeSet::from_iter(reserve::unchecked(keys).map(|it| it.1)) {
            verdict.add(Reason::ReserveUnchecked, || {
                let Finding { text, remedy } = self.unchecked(keys, root);
                (text, remedy)
            });
        }
    }
}

fn transaction(changes: &[Change]) -> pb::TxnRequest {
    let mut request = pb::TxnRequest::default();
    for Change { key, from, to } in changes.iter().cloned() {
        let key = Bytes::from(key);
        let (target, with) = match from {
            Some(value) => (CompareTarget::Value, TargetUnion::Value(value.into())),
            None => (CompareTarget::Version, TargetUnion::Version(0)),
        };
        let (target, target_union) = (target.into(), Some(with));
        request.compare.push(pb::Compare {
            target,
            key: key.clone(),
            target_union,
            ..Default::default()
        });
        let operation = match to.map(Bytes::from) {
            Some(value) => Request::RequestPut(pb::PutRequest { key, value, ..Default::default() }),
            None => {
                Request::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() })
            }
        };
        request.success.push(pb::RequestOp { request: Some(operation) });
    }
    request
}
