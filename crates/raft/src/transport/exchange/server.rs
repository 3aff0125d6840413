//! The answering end of the stream. It answers every question that it reads.

use std::sync::Arc;

use futures::stream::{self, BoxStream, StreamExt};
use proto::raft::v1 as pb;
use proto::raft::v1::exchange_request::Question;
use proto::raft::v1::exchange_response::Reply;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use crate::error::AnswerError;
use crate::reads;
use crate::transport::ask;
use crate::transport::service::Service;

/// Questions of one member that are worked on at once; more wait in the connection.
const AT_ONCE: usize = 16_384;

pub(crate) type Replies = BoxStream<'static, Result<pb::ExchangeResponse, Status>>;

/// The work has a task of its own: a member that stops reading must not stall writes halfway,
/// where they hold turns that others wait for.
pub(crate) fn serve(
    service: Service,
    header: pb::PeerHeader,
    questions: Streaming<pb::ExchangeRequest>,
) -> Replies {
    let (replies, mut outgoing) = mpsc::channel(AT_ONCE);
    net::host::spawn(async move {
        let replica = Arc::clone(&service.replica);
        let questions = questions.scan((), |(), read| std::future::ready(read.ok()));
        let questions = questions.take_until(replica.service_end.cancelled());
        let send = async |id: u64, reply: Reply| {
            let _gone = replies.send(pb::ExchangeResponse { id, reply: Some(reply) }).await;
        };
        let work = questions.for_each_concurrent(AT_ONCE, async |asked: pb::ExchangeRequest| {
            let answered = answer(&service, &header, asked.question).await;
            send(asked.id, answered.unwrap_or_else(unanswered)).await;
        });
        tokio::select! {
            biased;
            () = work => send(0, Reply::Closed(true)).await,
            () = replies.closed() => {}
        }
    });
    stream::poll_fn(move |cx| outgoing.poll_recv(cx)).map(Ok).boxed()
}

async fn answer(
    service: &Service,
    header: &pb::PeerHeader,
    question: Option<Question>,
) -> Result<Reply, AnswerError> {
    let (replica, checked) = (&*service.replica, service.check_header(header));
    let from = checked.map_err(|status| AnswerError::NotReady(status.message().to_owned()))?;
    match question.ok_or_else(|| AnswerError::Refused("the question is unknown".into()))? {
        Question::Ask(request) => {
            service.note_asker(from);
            ask::answer(replica, request).await.map(Reply::Answer)
        }
        Question::ReadInTerm(term) => {
            service.note_asker(from);
            let index = Box::pin(reads::index_for_follower(replica, from, term)).await;
            index.map(Reply::ReadIndex).map_err(|error| AnswerError::NotReady(error.to_string()))
        }
        Question::FollowsInTerm(term) => {
            Ok(Reply::Follows(reads::quorum::term_under(replica, from) == Some(term)))
        }
    }
}

fn unanswered(error: AnswerError) -> Reply {
    match error {
        AnswerError::NotReady(detail) => Reply::Refusal(pb::AskRefusal { detail, again: true }),
        AnswerError::Refused(detail) => Reply::Refusal(pb::AskRefusal { detail, again: false }),
        AnswerError::Unknown(detail) => Reply::Unknown(detail),
    }
}
