//! What to try when a benchmark of a spawned group times out.

use console::{Code, Failure};

/// A spawned group shares the CPUs with its clients and with all else that runs on the machine.
pub(super) fn advise_if_busy(mut failure: Failure) -> Failure {
    if let Failure::Because(Code::Unavailable, reason) = &mut failure {
        // Waits for a member or a leader have limits of their own.
        let timeouts = ["no answer within", "Timeout expired", "(DeadlineExceeded)"];
        let is_request = timeouts.iter().any(|message| reason.contains(message));
        reason.push_str("; if the machine is busy, measure when it is idle");
        if is_request {
            reason.push_str(" or raise --timeout");
        }
    }
    failure
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use client::Operator;
    use client::proto::GetStatusRequest;

    use super::*;
    use crate::group::wait;

    #[tokio::test]
    async fn the_timeout_flag_is_not_advised_for_a_wait_that_it_does_not_limit() {
        let failure = wait(tokio::time::Instant::now(), "a leader").await.unwrap_err();
        let advised = advise_if_busy(failure);
        assert!(advised.reason().unwrap().ends_with("when it is idle"), "{advised:?}");
    }

    #[tokio::test]
    async fn the_timeout_flag_is_advised_whether_or_not_a_call_is_retried() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = silent.local_addr().unwrap().to_string();
        let retrying = Operator::connect(&address.parse().unwrap(), client::Options::default())
            .with_deadline(Duration::from_millis(5));
        // Two timers with the same limit race in each attempt, and each has its own message.
        for operator in [retrying.pinned(&address).unwrap(), retrying].iter().cycle().take(40) {
            for error in [
                operator.get_status(GetStatusRequest::default()).await.unwrap_err(),
                operator.bootstrap(Default::default()).await.unwrap_err(),
            ] {
                let advised = advise_if_busy(error.into());
                assert!(advised.reason().unwrap().ends_with("raise --timeout"), "{advised:?}");
            }
        }
    }
}
