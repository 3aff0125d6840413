//! The time that a caller gives its call, in the header `grpc-timeout`.

use std::time::Duration;

use futures::FutureExt;
use tonic::codegen::http::{HeaderMap, HeaderName};
use tonic::{Status, TimeoutExpired};

use super::Answering;

static HEADER: HeaderName = HeaderName::from_static("grpc-timeout");
const DIGITS_MAX: usize = 8;

/// A malformed one counts as none.
pub(super) fn timeout_of(headers: &HeaderMap) -> Option<Duration> {
    let (unit, digits) = headers.get(&HEADER)?.as_bytes().split_last()?;
    let count: u32 =
        str::from_utf8(digits).ok().filter(|it| it.len() <= DIGITS_MAX)?.parse().ok()?;
    let unit = match unit {
        b'n' => Duration::from_nanos(1),
        b'u' => Duration::from_micros(1),
        b'm' => Duration::from_millis(1),
        b'S' => Duration::from_secs(1),
        b'M' => Duration::from_mins(1),
        b'H' => Duration::from_hours(1),
        _ => return None,
    };
    Some(unit * count)
}

/// Bounds the wait for the head of the answer. The status is the one that clients know from tonic.
pub(super) fn within(timeout: Option<Duration>, answering: Answering) -> Answering {
    let Some(timeout) = timeout else { return answering };
    let expired = |_| Status::from_error(TimeoutExpired(()).into()).into_http();
    tokio::time::timeout(timeout, answering).map(move |it| it.unwrap_or_else(expired)).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_reads_what_a_client_writes_and_nothing_else() {
        for timeout in (0..9).map(|power| Duration::from_nanos(36 * 100_u64.pow(power))) {
            let mut request = tonic::Request::new(());
            request.set_timeout(timeout);
            assert_eq!(timeout_of(&request.into_parts().0.into_headers()), Some(timeout));
        }
        let of = |it: &str| {
            timeout_of(&HeaderMap::from_iter([(HEADER.clone(), it.as_bytes().try_into().unwrap())]))
        };
        assert_eq!(of("99999999H"), Some(Duration::from_hours(99_999_999)));
        assert_eq!(["", "S", "5", "5s", "-1S", "123456789S", "1é"].map(of), [None; 7]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_takes_too_long_is_cancelled() {
        let answer = within(Some(Duration::from_secs(1)), std::future::pending().boxed()).await;
        let status = Status::from_header_map(answer.headers()).unwrap();
        assert_eq!((status.code(), status.message()), (tonic::Code::Cancelled, "Timeout expired"));
    }
}
