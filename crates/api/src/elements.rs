//! Counts the elements of a large request before it is decoded: an empty one takes two bytes on
//! the wire, and a hundred times that in memory.

use std::sync::LazyLock;

use coordinator::port::schema::{self, Field, Framing, Label, Schema, Type};
use futures::TryStreamExt;
use futures::future::ready;
use http_body_util::{BodyStream, StreamBody};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::body::Body;
use tonic::codegen::http::Request;

use crate::limits::IMPORT_MESSAGE_BYTES_MAX;
use crate::status;

/// In all lists of a message together. A full message has ten bytes for each.
const ELEMENTS_MAX: usize = 400_000;

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| Schema::new(&[proto::FILE_DESCRIPTOR_SET]));

/// The same request, which fails before the last bytes of a message with too many elements.
pub(crate) fn counted(request: Request<Body>) -> Request<Body> {
    let Some(method) = SCHEMA.methods.get(request.uri().path()) else { return request };
    let (mut framing, mut message) = (Framing::default(), Vec::new());
    let mut check = move |mut bytes: &[u8]| {
        while !bytes.is_empty() {
            let piece = framing.take(&mut bytes);
            if !(2 * ELEMENTS_MAX..=IMPORT_MESSAGE_BYTES_MAX).contains(&framing.length()) {
                continue;
            }
            message.extend_from_slice(piece);
            if framing.is_whole()
                && let Some(list) = excess(method.input_type(), &std::mem::take(&mut message))
            {
                let allowed = format!("all lists of a request may have {ELEMENTS_MAX} together");
                return Err(status::bad_field(list.name(), "too many elements", &allowed));
            }
        }
        Ok(())
    };
    request.map(|body| {
        Body::new(StreamBody::new(BodyStream::new(body).and_then(move |frame| {
            ready(frame.data_ref().map_or(Ok(()), |bytes| check(bytes)).map(|()| frame))
        })))
    })
}

/// The list in which the count passes the limit. Like decoding, it stops at malformed bytes.
fn excess(message: &str, mut bytes: &[u8]) -> Option<&'static Field> {
    // Each open message, with the number of bytes that follow it.
    let (mut open, mut count) = (vec![(SCHEMA.fields(message), 0)], 0);
    loop {
        while open.pop_if(|(_, after)| bytes.len() <= *after).is_some() {}
        let (number, wire) = decode_key(&mut bytes).ok()?;
        let field = schema::numbered(open.last()?.0, number);
        let field = field.filter(|_| wire == WireType::LengthDelimited);
        count += usize::from(field.is_some_and(|field| field.label() == Label::Repeated));
        match field {
            _ if count > ELEMENTS_MAX => return field,
            Some(field) if field.r#type() == Type::Message => {
                let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                open.push((SCHEMA.fields(field.type_name()), bytes.len().checked_sub(length)?));
            }
            _ => skip_field(wire, number, &mut bytes, DecodeContext::default()).ok()?,
        }
    }
}
