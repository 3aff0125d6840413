//! From the bytes of gRPC messages to JSON, in small steps, so that no answer is ever held whole.
//! Fields may come in any order, but each only once, and the elements of a list together.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BytesMut};
use coordinator::port::schema::{self, Field, Label, Method, PREFIX_BYTES, Type};
use prost::encoding::{WireType, decode_key, decode_varint};
use serde_json::json;
use tonic::Status;

use super::STEP_BYTES;
use crate::port::SCHEMA;

/// The key of a field and the varint after it.
const HEAD_BYTES_MAX: usize = 15;

pub(super) struct Printer {
    method: &'static Method,
    input: BytesMut,
    /// Outermost first.
    open: Vec<Open>,
    /// What is still to come of a value that is being printed in base64.
    value_left: Option<usize>,
}

/// A message that is being printed.
struct Open {
    fields: &'static [Field],
    /// Its bytes after the present field.
    left: usize,
    last: Option<&'static Field>,
}

impl Printer {
    pub(super) fn new(method: &'static Method) -> Self {
        Self { method, input: BytesMut::new(), open: Vec::new(), value_left: None }
    }

    pub(super) fn feed(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
    }

    pub(super) fn is_between_messages(&self) -> bool {
        self.open.is_empty()
    }

    /// Prints a little. False: it needs more input first.
    pub(super) fn step(&mut self, out: &mut String) -> Result<bool, Status> {
        self.try_step(out).ok_or_else(|| Status::internal("the answer cannot be put into JSON"))
    }

    fn try_step(&mut self, out: &mut String) -> Option<bool> {
        let is_stream = self.method.server_streaming();
        if let Some(left) = self.value_left {
            return Some(self.value(left, out));
        }
        if let Some(done) = self.open.pop_if(|open| open.left == 0) {
            out.push_str(if done.last.is_some_and(is_list) { "]}" } else { "}" });
            out.push_str(if is_stream && self.open.is_empty() { "}\n" } else { "" });
        } else if !self.open.is_empty() {
            return self.field(out);
        } else if self.input.len() < PREFIX_BYTES {
            return Some(false);
        } else {
            self.input.advance(1);
            let left = self.input.get_u32().try_into().ok()?;
            out.push_str(if is_stream { "{\"result\":" } else { "" });
            self.begin(self.method.output_type(), left, out);
        }
        Some(true)
    }

    fn begin(&mut self, message: &str, left: usize, out: &mut String) {
        self.open.push(Open { fields: SCHEMA.fields(message), left, last: None });
        out.push('{');
    }

    fn value(&mut self, left: usize, out: &mut String) -> bool {
        let ready = self.input.len().min(STEP_BYTES);
        // Only whole groups of three can be joined in base64.
        let taken = if ready >= left { left } else { ready - ready % 3 };
        STANDARD.encode_string(self.input.split_to(taken), out);
        self.value_left = (taken < left).then_some(left - taken);
        out.extend((taken == left).then_some('"'));
        taken == left || taken > 0
    }

    fn field(&mut self, out: &mut String) -> Option<bool> {
        let (open, mut rest) = (self.open.last_mut()?, &*self.input);
        if rest.len() < open.left.min(HEAD_BYTES_MAX) {
            return Some(false);
        }
        let ((number, wire), value) = (decode_key(&mut rest).ok()?, decode_varint(&mut rest).ok()?);
        let field = schema::numbered(open.fields, number)?;
        let length = if wire == WireType::Varint { 0 } else { usize::try_from(value).ok()? };
        if field.r#type() == Type::String && rest.len() < length {
            return Some(false);
        }
        let head = self.input.len() - rest.len();
        open.left = open.left.checked_sub(head)?.checked_sub(length)?;
        self.input.advance(head);
        // Clients test whether a field is there, so a default is left out even if it was sent.
        if value == 0 && field.r#type() != Type::Message && !is_list(field) {
            return Some(true);
        }
        open.name(field, out);
        match field.r#type() {
            Type::Message => self.begin(field.type_name(), length, out),
            Type::Bytes => {
                out.push('"');
                self.value_left = Some(length);
            }
            Type::String => {
                *out += &json!(String::from_utf8_lossy(&self.input.split_to(length))).to_string();
            }
            _ if wire == WireType::Varint => *out += &scalar(field, value),
            _ => return None,
        }
        Some(true)
    }
}

impl Open {
    /// Prints what stands between the last value and one of this field.
    fn name(&mut self, field: &'static Field, out: &mut String) {
        match self.last.replace(field) {
            Some(last) if is_list(last) && last.number == field.number => return out.push(','),
            Some(last) => out.push_str(if is_list(last) { "]," } else { "," }),
            None => {}
        }
        out.extend(["\"", field.name(), if is_list(field) { "\":[" } else { "\":" }]);
    }
}

fn is_list(field: &Field) -> bool {
    field.label() == Label::Repeated
}

fn scalar(field: &Field, value: u64) -> String {
    let signed = value.cast_signed();
    match field.r#type() {
        Type::Bool => (value != 0).to_string(),
        Type::Int64 => format!("\"{signed}\""),
        Type::Uint64 => format!("\"{value}\""),
        _ => match SCHEMA.variants(field).iter().find(|it| i64::from(it.number()) == signed) {
            Some(variant) => format!("\"{}\"", variant.name()),
            None => signed.to_string(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    #[test]
    fn text_comes_back_the_same_wherever_its_bytes_are_cut() {
        let text = concat!(
            r#"{"events":[{},{"type":"DELETE","kv":{"value":"YWJjZGVmZ2hpamtsbW5vcHFycw=="}}],"#,
            r#""watch_id":"-1","cancel_reason":"a \"reason\" of some length","canceled":true,"#,
            r#""header":{"cluster_id":"18446744073709551615"}}"#
        );
        let watch = &SCHEMA.methods["/etcdserverpb.Watch/Watch"];
        let echo = Method { input_type: watch.output_type.clone(), ..watch.clone() };
        let bytes = parse::message(&echo, text.as_bytes()).unwrap().repeat(2);
        for size in 1..bytes.len() {
            let (mut printer, mut out) = (Printer::new(watch), String::new());
            for piece in bytes.chunks(size) {
                printer.feed(piece);
                while printer.step(&mut out).unwrap() {}
            }
            assert_eq!(out, format!("{{\"result\":{text}}}\n").repeat(2), "{size}");
        }
    }
}
