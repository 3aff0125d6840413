//! The rewriter of `:authority`, which reads HTTP/2 before any login. The library that serves the
//! port is the judge: a request that it accepts must mean the same once it is rewritten.

use std::path::Path;

use coordinator::port::rewrite_authority;
use futures::FutureExt;
use tokio::io::AsyncWriteExt;

use crate::pieces::{self, front, piece};

/// With an empty SETTINGS frame.
const OPENING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
// The kind of a piece is the type of its frame.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;

/// The first byte is the size of the reads; each piece has flags, a stream and a payload.
pub(crate) fn run(input: &[u8], _scratch: &Path) -> bool {
    let ([read_bytes], input) = front(input);
    let mut sent = OPENING.to_vec();
    for piece in pieces::split(input) {
        sent.extend(piece.sealed(|bytes| frame(piece.kind, bytes)));
    }
    let [whole, cut] = [sent.len(), usize::from(read_bytes) + 1].map(|read_bytes| {
        let mut bytes = sent.clone();
        rewrite_authority(&mut bytes, read_bytes);
        bytes
    });
    assert!(whole == cut, "the result depends on where reads end");
    let (before, after) = (requests(&sent), requests(&whole));
    assert!(after.starts_with(&before), "{before:#?} became {after:#?}");
    !after.is_empty()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let authorities: [&[u8]; 5] = [
        b"\x41\x06a:2379",
        b"\x41\x12http://a:1,b:2/c#d",
        b"\x41\x82\x1c\x64",
        b"\x40\x0a:authority\x03a:1",
        b"\x40\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f\x03a:1",
    ];
    let connection = |authority: &[u8]| {
        let frames = [
            vec![2],
            // Padded, with a priority, and continued in the middle of the authority.
            piece(HEADERS, &[b"\x28\x01\x02\0\0\0\0\x07\x83\x86\x84", &authority[..3], b"\0\0"]),
            piece(
                CONTINUATION,
                &[b"\x04\x01", &authority[3..], b"\x40\x05token\x7f\0", &[65; 127]],
            ),
            piece(DATA, &[b"\x01\x01", authority]),
            // The first takes both fields from the table; the second has an authority of its own.
            piece(HEADERS, &[b"\x05\x03\x83\x86\x84\xbf\xbe"]),
            piece(HEADERS, &[b"\x05\x05\x3f\xe1\x01\x83\x86\x84", authority, b"\xbf"]),
        ];
        frames.concat()
    };
    authorities.map(connection).into()
}

fn frame(kind: u8, bytes: &[u8]) -> Vec<u8> {
    let ([flags, stream], payload) = front(bytes);
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// All but the authority of each request, up to the first stream that is refused or left out.
fn requests(bytes: &[u8]) -> Vec<String> {
    // The client stays connected: the library would drop the requests of one that has gone.
    let (mut client, server) = tokio::io::duplex(usize::MAX);
    client.write_all(bytes).now_or_never().unwrap().unwrap();
    let mut connection = h2::server::handshake(server).now_or_never().unwrap().unwrap();
    let mut accepted = Vec::new();
    while let Some(Some(Ok(call))) = connection.accept().now_or_never() {
        accepted.push(call);
    }
    let mut seen = Vec::new();
    for ((request, _answer), stream) in accepted.into_iter().zip((1..).step_by(2)) {
        let (head, mut body) = request.into_parts();
        if body.stream_id().as_u32() != stream {
            break;
        }
        let data: Vec<_> = std::iter::from_fn(|| body.data().now_or_never()??.ok()).collect();
        seen.push(format!("{:?}", (head.method, head.uri.path_and_query(), head.headers, data)));
    }
    seen
}
