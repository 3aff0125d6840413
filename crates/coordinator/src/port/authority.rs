//! Overwrites `:authority` in the bytes of an HTTP/2 connection. Clients put lists and URLs there,
//! and the library resets such a stream before any service sees it. Nothing is buffered or moved.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use net::host::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The name as HPACK (RFC 7541) can give it: by index, in letters, and in its Huffman code.
const INDEX: usize = 1;
const NAME: &[u8] = b":authority";
const CODED_NAME: &[u8] = b"\xb8\x3b\x53\x39\xec\x32\x7d\x7f";

pub(super) struct AnyAuthority(Connection, Frames);

impl AnyAuthority {
    pub(super) fn new(connection: Connection, is_on: bool) -> Self {
        let at = if is_on { At::Preface(PREFACE) } else { At::Off };
        Self(connection, Frames { at, field: Field::Start })
    }
}

/// Rewrites what a connection reads, without a socket. For tests and the fuzzer.
pub fn rewrite_authority(bytes: &mut [u8], read_bytes: usize) {
    let mut frames = Frames { at: At::Preface(PREFACE), field: Field::Start };
    bytes.chunks_mut(read_bytes).for_each(|read| frames.rewrite(read));
}

struct Frames {
    at: At,
    /// Goes on from one frame to the next.
    field: Field,
}

#[derive(Clone, Copy)]
enum At {
    Off,
    /// What is still to come of it.
    Preface(&'static [u8]),
    Head([u8; 9], usize),
    PadLength {
        before: usize,
        rest: usize,
    },
    /// Bytes of header fields, and of what surrounds them.
    Payload {
        before: usize,
        fields: usize,
        after: usize,
    },
}

impl Frames {
    fn rewrite(&mut self, mut bytes: &mut [u8]) {
        while let Some(&byte) = bytes.first() {
            let mut used = 1;
            match &mut self.at {
                At::Off => return,
                At::Preface([]) | At::Payload { before: 0, fields: 0, after: 0 } => {
                    (self.at, used) = (At::Head([0; 9], 0), 0);
                }
                At::Preface(rest) => {
                    self.at = rest.strip_prefix(&[byte]).map_or(At::Off, At::Preface);
                }
                At::Head(head, have) => {
                    head[*have] = byte;
                    *have += 1;
                    if *have == head.len() {
                        self.at = At::payload(*head);
                    }
                }
                &mut At::PadLength { before, rest } => {
                    let after = rest.min(byte.into());
                    self.at = At::Payload { before, fields: rest - after, after };
                }
                At::Payload { before: 0, fields: fields @ 1.., .. } => {
                    *fields -= 1;
                    self.field = self.field.next(&mut bytes[0]);
                }
                At::Payload { before: left @ 1.., .. } | At::Payload { after: left, .. } => {
                    used = bytes.len().min(*left);
                    *left -= used;
                }
            }
            bytes = &mut bytes[used..];
        }
    }
}

impl At {
    /// A malformed frame may be misread here: the library closes its connection.
    fn payload([a, b, c, kind, flags, ..]: [u8; 9]) -> Self {
        let length = usize::from(a) << 16 | usize::from(b) << 8 | usize::from(c);
        let before = if kind == HEADERS && flags & PRIORITY != 0 { 5 } else { 0 };
        let fields = length.saturating_sub(before);
        match kind {
            HEADERS if flags & PADDED != 0 => {
                Self::PadLength { before, rest: fields.saturating_sub(1) }
            }
            HEADERS | CONTINUATION => Self::Payload { before, fields, after: 0 },
            _ => Self::Payload { before: length, fields: 0, after: 0 },
        }
    }
}

/// What the next byte of a header field is.
#[derive(Clone, Copy)]
enum Field {
    Start,
    LongIndex { has_value: bool },
    Length(Part),
    LongLength { text: Text, weight: usize },
    Inside { text: Text, at: usize },
}

#[derive(Clone, Copy)]
struct Text {
    part: Part,
    is_coded: bool,
    length: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Part {
    /// So far it reads as `:authority`.
    Name,
    OtherName,
    Authority,
    OtherValue,
}

impl Field {
    fn next(self, byte: &mut u8) -> Self {
        let (high, low) = (*byte >= 0x80, usize::from(*byte & 0x7f));
        match self {
            Self::Start => {
                let (mask, has_value) = match *byte {
                    0x80.. => (0x7f, false),
                    0x40.. => (0x3f, true),
                    0x20.. => (0x1f, false),
                    _ => (0x0f, true),
                };
                match low & mask {
                    index if index == mask => Self::LongIndex { has_value },
                    _ if !has_value => Self::Start,
                    0 => Self::Length(Part::Name),
                    INDEX => Self::Length(Part::Authority),
                    _ => Self::Length(Part::OtherValue),
                }
            }
            Self::LongIndex { .. } if high => self,
            Self::LongIndex { has_value: true } => Self::Length(Part::OtherValue),
            Self::LongIndex { has_value: false } => Self::Start,
            Self::Length(part) => {
                let text = Text { part, is_coded: high, length: low };
                if low == 0x7f { Self::LongLength { text, weight: 1 } } else { text.at(0) }
            }
            Self::LongLength { mut text, weight } => {
                text.length = text.length.saturating_add(low.saturating_mul(weight));
                let weight = weight.saturating_mul(0x80);
                if high { Self::LongLength { text, weight } } else { text.at(0) }
            }
            Self::Inside { mut text, at } => {
                if text.part == Part::Authority {
                    *byte = text.filler(at);
                } else if text.part == Part::Name && text.name().get(at) != Some(byte) {
                    text.part = Part::OtherName;
                }
                text.at(at + 1)
            }
        }
    }
}

impl Text {
    fn name(self) -> &'static [u8] {
        if self.is_coded { CODED_NAME } else { NAME }
    }

    fn at(self, at: usize) -> Field {
        match self.part {
            _ if at < self.length => Field::Inside { text: self, at },
            Part::Name if at == self.name().len() => Field::Length(Part::Authority),
            Part::Name | Part::OtherName => Field::Length(Part::OtherValue),
            Part::Authority | Part::OtherValue => Field::Start,
        }
    }

    /// The text must not get more letters, or our table of headers would evict entries that the
    /// client still refers to. So a coded one becomes `~` (1111111111101), as long a code as any
    /// in a URL, then `X` (11111100) if a whole byte is left, then the padding of ones.
    fn filler(self, at: usize) -> u8 {
        if !self.is_coded {
            return b'x';
        }
        let bits = self.length.saturating_mul(8);
        let left = bits % 13;
        let is_zero = |bit: usize| match bit.checked_sub(bits - left) {
            None => bit % 13 == 11,
            Some(bit) => left >= 8 && matches!(bit, 6 | 7),
        };
        (0..8).fold(0, |byte, bit| byte << 1 | u8::from(!is_zero(at * 8 + bit)))
    }
}

type Done<T> = Poll<io::Result<T>>;

impl AsyncRead for AnyAuthority {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Done<()> {
        let (Self(connection, frames), before) = (self.get_mut(), into.filled().len());
        ready!(Pin::new(connection).poll_read(cx, into))?;
        frames.rewrite(&mut into.filled_mut()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for AnyAuthority {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Done<usize> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Done<usize> {
        Pin::new(&mut self.0).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Done<()> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Done<()> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [&[0, 0, u8::try_from(payload.len()).unwrap(), kind, flags, 0, 0, 0, 1], payload].concat()
    }

    fn connection(authority: &[u8; 3], cut: usize) -> Vec<u8> {
        let fields: [&[u8]; 10] = [
            b"\x3f\xe1\x1f\x83\x41\x03",
            authority,
            b"\x0f\x10\x7f\x01",
            &[0x41; 128],
            b"\x40\x0a:authority\x03",
            authority,
            b"\x00\x05:auth\x03a/b\x10\x88",
            CODED_NAME,
            b"\x03",
            authority,
        ];
        let fields = fields.concat();
        let padded = [b"\x02\x41\x01\x41\x01\x41", &fields[..cut], b"\0\0"].concat();
        let frames = [
            frame(4, 0, b""),
            frame(HEADERS, PADDED | PRIORITY, &padded),
            frame(CONTINUATION, 4, &fields[cut..]),
            frame(0, 0, b"\x41\x03a/b"),
        ];
        [PREFACE, &frames.concat()].concat()
    }

    #[test]
    fn only_the_authority_changes_wherever_frames_and_reads_end() {
        for cut in 0..180 {
            let mut bytes = connection(b"a/b", cut);
            rewrite_authority(&mut bytes, cut + 1);
            assert_eq!(bytes, connection(b"xxx", cut), "{cut}");
        }
    }
}
