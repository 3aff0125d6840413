//! What gRPC answers by itself, before any service is asked: in words, and with a code that says
//! whose fault it is.

use tonic::Code;
use tonic::body::Body;
use tonic::codegen::http::{HeaderValue, Response};

const STATUS: &str = "grpc-status";
const MESSAGE: &str = "grpc-message";
/// Begins the text about bytes that are no message, as it is sent.
const UNREADABLE: &[u8] = b"failed%20to%20decode%20Protobuf";
const UNKNOWN: &str = "this port does not serve that call: it is of a newer version, or of another \
                       service";

pub(super) fn plainly(mut response: Response<Body>) -> Response<Body> {
    let headers = response.headers_mut();
    let Some(code) = headers.get(STATUS).map(|status| Code::from_bytes(status.as_bytes())) else {
        return response;
    };
    let message = headers.get(MESSAGE).map(HeaderValue::as_bytes);
    if code == Code::Unimplemented && message.is_none_or(<[u8]>::is_empty) {
        headers.insert(MESSAGE, HeaderValue::from_static(UNKNOWN));
    } else if code == Code::Internal && message.is_some_and(|text| text.starts_with(UNREADABLE)) {
        headers.insert(STATUS, HeaderValue::from(i32::from(Code::InvalidArgument)));
    }
    response
}
