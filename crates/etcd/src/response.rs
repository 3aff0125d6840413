//! Answers of the key space as etcd's clients expect them. Headers of steps carry the revision
//! only; who answers a client adds the rest to the outermost.

use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request as Op;
use proto::etcdserverpb::response_op::Response as Answered;
use state::keys::record::KeyRevision;
use state::keys::{Answer, TransactionAnswer};

use crate::wire::{Message, Piece};

pub(crate) type Header = Option<pb::ResponseHeader>;

pub(crate) fn header(revision: KeyRevision) -> Header {
    Some(pb::ResponseHeader { revision: revision.0, ..pb::ResponseHeader::default() })
}

pub(crate) fn count(number: impl TryInto<i64>) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

/// A `TxnResponse`. The request says which former values its client wants.
pub(crate) fn transaction(
    asked: &pb::TxnRequest,
    answer: &TransactionAnswer,
    header: Header,
) -> Message {
    let before = KeyRevision(answer.revision.0 - i64::from(answer.answers.iter().any(writes)));
    let mut message = Message::default();
    Steps { revision: before, last: answer.revision }.add(&mut message, asked, answer, header);
    message
}

/// The same without the detour through its encoding, if all that happened are plain puts.
pub(crate) fn only_puts(
    asked: &pb::TxnRequest,
    answer: &TransactionAnswer,
) -> Option<pb::TxnResponse> {
    let (header, succeeded) = (header(answer.revision), answer.succeeded);
    let put = |step: &pb::RequestOp| {
        let response = Some(Answered::ResponsePut(pb::PutResponse { header, prev_kv: None }));
        let is_plain = matches!(&step.request, Some(Op::RequestPut(put)) if !put.prev_kv);
        is_plain.then_some(pb::ResponseOp { response })
    };
    let steps = if succeeded { &asked.success } else { &asked.failure };
    Some(pb::TxnResponse {
        header,
        succeeded,
        responses: steps.iter().map(put).collect::<Option<_>>()?,
    })
}

/// The answer of a put or delete that was made a transaction of one step.
pub(crate) fn single(
    asked: &pb::TxnRequest,
    answer: &TransactionAnswer,
    header: Header,
) -> Message {
    let mut message = Message::default();
    let mut steps = Steps { revision: answer.revision, last: answer.revision };
    for (asked, answer) in asked.success.iter().zip(&answer.answers) {
        steps.add_one(&mut message, asked, answer, header);
    }
    message
}

fn writes(answer: &Answer) -> bool {
    match answer {
        Answer::Range(_) | Answer::Scan(_) => false,
        Answer::Put(_) => true,
        Answer::Deleted(gone) => !gone.is_empty(),
        Answer::Part(part) => part.answers.iter().any(writes),
    }
}

/// Each step names the revision as of that step.
struct Steps {
    revision: KeyRevision,
    last: KeyRevision,
}

impl Steps {
    fn add(
        &mut self,
        to: &mut Message,
        asked: &pb::TxnRequest,
        answer: &TransactionAnswer,
        own: Header,
    ) {
        to.add(&pb::TxnResponse {
            header: own,
            succeeded: answer.succeeded,
            responses: Vec::new(),
        });
        let asked = if answer.succeeded { &asked.success } else { &asked.failure };
        for (asked, answer) in asked.iter().zip(&answer.answers) {
            if !matches!(answer, Answer::Part(_)) && writes(answer) {
                self.revision = self.last;
            }
            // The fields of `ResponseOp`, within `TxnResponse.responses`.
            let (field, revision) = match answer {
                Answer::Range(_) | Answer::Scan(_) => (1, self.revision),
                Answer::Put(_) => (2, self.revision),
                Answer::Deleted(_) => (3, self.revision),
                Answer::Part(_) => (4, KeyRevision(0)),
            };
            to.nest(3, |to| to.nest(field, |to| self.add_one(to, asked, answer, header(revision))));
        }
    }

    fn add_one(
        &mut self,
        to: &mut Message,
        asked: &pb::RequestOp,
        answer: &Answer,
        header: Header,
    ) {
        let pairs = |field, pairs, keys_only| Piece::Pairs { field, pairs, keys_only };
        match answer {
            Answer::Range(read) => {
                let count = count(read.count);
                to.add(&pb::RangeResponse { header, count, ..Default::default() });
                to.push(pairs(2, read.pairs.as_slice().into(), read.keys_only));
            }
            Answer::Scan(scan) => {
                to.add(&pb::RangeResponse { header, ..Default::default() });
                to.push(Piece::Scan(scan.clone()));
            }
            Answer::Put(before) => {
                to.add(&pb::PutResponse { header, prev_kv: None });
                if crate::request::returns_keys(asked) {
                    to.push(pairs(2, before.as_slice().into(), false));
                }
            }
            Answer::Deleted(gone) => {
                let deleted = count(gone.len());
                to.add(&pb::DeleteRangeResponse { header, deleted, prev_kvs: Vec::new() });
                if crate::request::returns_keys(asked) {
                    to.push(pairs(3, gone.clone(), false));
                }
            }
            Answer::Part(part) => {
                if let Some(Op::RequestTxn(asked)) = &asked.request {
                    self.add(to, asked, part, header);
                }
            }
        }
    }
}
