//! Calls of HistoryService, and reads of the past.

use ::proto::AT_KEY;
use tonic::{Code, Response, Status};

use crate::call::Repeat;
use crate::channel::DECODE_BYTES_MAX;
use crate::error::Error;
use crate::operator::Operator;
use crate::proto;
use crate::proto::history_service_client::HistoryServiceClient;

macro_rules! calls {
    ($($(#[$doc:meta])* $method:ident($request:ident) -> $response:ident;)+) => {
        $($(#[$doc])*
        pub async fn $method(&self, request: proto::$request) -> Result<proto::$response, Error> {
            let send = |channel, request| async move {
                let client = HistoryServiceClient::new(channel);
                client.max_decoding_message_size(DECODE_BYTES_MAX).$method(request).await
            };
            self.for_replays(None).call(request, Repeat::Read, send).await
        })+
    };
}

impl Operator {
    calls! {
        /// How much happened in a span of time, and what of it is notable.
        get_timeline(GetTimelineRequest) -> GetTimelineResponse;
        /// The revision that held at a time, or the time of a revision.
        find_moment(FindMomentRequest) -> FindMomentResponse;
        /// What differs between two revisions.
        compare_moments(CompareMomentsRequest) -> CompareMomentsResponse;
    }

    /// A client whose reads show the group as it was at a revision. Its writes and watches fail,
    /// and so does a read that a coordinator answers from the present.
    pub fn at_revision(&self, revision: u64) -> Self {
        self.for_replays(Some(revision))
    }

    fn for_replays(&self, at: Option<u64>) -> Self {
        let mut operator = self.for_long_calls(self.options.deadline);
        operator.extras.at = at;
        operator
    }

    /// Checked here, since a coordinator that ignores the revision would carry the call out.
    pub(crate) fn require_present(&self) -> Result<(), Error> {
        let text = "the past can only be read; writes and watches apply to the present";
        self.extras
            .at
            .map_or(Ok(()), |_| Err(Error::from_status("", &Status::invalid_argument(text))))
    }

    /// Refuses an answer about the present to a question about the past.
    pub(crate) fn of_its_moment<T>(
        &self,
        answer: Result<Response<T>, Status>,
    ) -> Result<Response<T>, Status> {
        let metadata = match &answer {
            Ok(response) => response.metadata(),
            Err(status) if status.code() == Code::NotFound => status.metadata(),
            Err(_) => return answer,
        };
        if self.extras.at.is_none() || metadata.contains_key(AT_KEY) {
            return answer;
        }
        Err(Status::failed_precondition(
            "the coordinator that answered is too old to show the past; upgrade it, or ask another",
        ))
    }
}
