//! Both directions of the gateway, without a socket or a group. Called by `tests/fuzz` only.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use tonic::Status;

use super::{Brackets, Printer, requests};
use crate::port::SCHEMA;
use crate::port::intake::{self, Format, Intake, Terms};
use crate::port::traffic::Traffic;

/// The gRPC messages for a request to this method whose body arrives in these reads.
pub async fn from_json(path: &str, reads: Vec<Bytes>) -> Result<Vec<Bytes>, Status> {
    let method = &SCHEMA.methods[path];
    let terms = Terms {
        bytes_max: usize::MAX,
        stated_max: usize::MAX,
        is_stream: method.client_streaming(),
        share: memory::Share::default(),
        port: Arc::new(Traffic::default()),
    };
    let body = intake::body(stream::iter(reads).map(Ok).boxed());
    let intake = Intake::new(body, Format::Json(Brackets::default()), terms);
    requests(intake, method).try_collect().await
}

/// The text for an answer of this method that arrives in pieces of `read_bytes`.
pub fn to_json(path: &str, answer: &[u8], read_bytes: usize) -> Result<String, Status> {
    let (mut printer, mut text) = (Printer::new(&SCHEMA.methods[path]), String::new());
    for piece in answer.chunks(read_bytes) {
        printer.feed(piece);
        while printer.step(&mut text)? {}
    }
    Ok(text)
}
