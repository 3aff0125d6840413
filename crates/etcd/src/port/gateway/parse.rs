//! From JSON straight to the bytes of a gRPC message. No tree is built, so a request of many empty
//! elements takes no more memory than its text.

use std::fmt;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use coordinator::port::schema::{Field, Label, Method, PREFIX_BYTES, Type};
use prost::encoding::{WireType, encode_key, encode_varint};
use serde::Deserializer;
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use tonic::Status;

use crate::errors;
use crate::port::SCHEMA;

/// As deep as the JSON library goes.
const DEPTH_MAX: usize = 127;
/// From here on, a number with a point or an exponent may have been rounded.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_allow_trailing_bits(true)
    .with_decode_padding_mode(DecodePaddingMode::Indifferent);
const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);

/// Finds where an object ends, in text that comes in pieces.
#[derive(Default)]
pub(crate) struct Brackets {
    depth: usize,
    is_quoted: bool,
    is_escaped: bool,
}

impl Brackets {
    /// Takes what belongs to one object from `text`; true if that was its end.
    pub(crate) fn take(&mut self, text: &mut &[u8]) -> Result<bool, Status> {
        for _ in 0..super::STEP_BYTES {
            let [byte, rest @ ..] = *text else { break };
            *text = rest;
            match byte {
                _ if self.depth == 0 && *byte != b'{' => return Err(malformed("expected `{`")),
                _ if self.is_escaped => self.is_escaped = false,
                b'"' => self.is_quoted = !self.is_quoted,
                _ if self.is_quoted => self.is_escaped = *byte == b'\\',
                b'{' | b'[' if self.depth == DEPTH_MAX => {
                    return Err(malformed("exceeded max depth"));
                }
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth -= 1,
                _ => {}
            }
            if self.depth == 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The request of this method, with its prefix.
pub(super) fn message(method: &Method, text: &[u8]) -> Result<Vec<u8>, Status> {
    let mut out = vec![0; PREFIX_BYTES];
    let object = Object { fields: SCHEMA.fields(method.input_type()), out: &mut out };
    serde_json::Deserializer::from_slice(text).deserialize_map(object).map_err(|error| {
        if error.is_eof() { Status::invalid_argument("unexpected EOF") } else { malformed(error) }
    })?;
    let length = u32::try_from(out.len() - PREFIX_BYTES).map_err(|_| errors::too_large())?;
    out[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    Ok(out)
}

fn malformed(why: impl fmt::Display) -> Status {
    Status::invalid_argument(format!("proto: {why}"))
}

struct Object<'a> {
    fields: &'static [Field],
    out: &'a mut Vec<u8>,
}

impl<'de> Visitor<'de> for Object<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let mut set: Vec<&Field> = Vec::new();
        while let Some(name) = map.next_key::<String>()? {
            let field = self.fields.iter().find(|it| it.name() == name || it.json_name() == name);
            let Some(field) = field else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            let (before, is_list) = (self.out.len(), field.label() == Label::Repeated);
            map.next_value_seed(Value { field, is_list, out: self.out })?;
            if self.out.len() > before {
                // Otherwise one of a put and a delete in the same step would silently win.
                let slot = |field: &Field| field.oneof_index.ok_or(field.number);
                if let Some(other) = set.iter().find(|other| slot(other) == slot(field)) {
                    return Err(Error::custom(format!("{name}: {} is already set", other.name())));
                }
                set.push(field);
            }
        }
        Ok(())
    }
}

struct Value<'a> {
    field: &'static Field,
    is_list: bool,
    out: &'a mut Vec<u8>,
}

impl Value<'_> {
    /// None where a list is expected.
    fn kind(&self) -> Option<Type> {
        (!self.is_list).then(|| self.field.r#type())
    }

    /// Without the value, which may be huge, or a password.
    fn invalid<E: Error>(&self) -> E {
        E::custom(format!("invalid value for field {}", self.field.name()))
    }

    fn varint(&mut self, wire: WireType, value: u64) {
        encode_key(self.field.number().unsigned_abs(), wire, self.out);
        encode_varint(value, self.out);
    }

    fn integer<E: Error>(mut self, value: i128) -> Result<(), E> {
        let value = match self.kind() {
            Some(Type::Uint64) => u64::try_from(value).ok(),
            Some(Type::Int64) => i64::try_from(value).ok().map(i64::cast_unsigned),
            Some(Type::Enum) => i32::try_from(value).ok().map(|it| i64::from(it).cast_unsigned()),
            _ => None,
        };
        value.map(|value| self.varint(WireType::Varint, value)).ok_or_else(|| self.invalid())
    }

    fn bytes<E: Error>(mut self, bytes: &[u8]) -> Result<(), E> {
        self.varint(WireType::LengthDelimited, bytes.len().try_into().map_err(E::custom)?);
        self.out.extend_from_slice(bytes);
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Value<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Value<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a value for field {}", self.field.name())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        let is_element = self.field.label() == Label::Repeated && !self.is_list;
        if is_element { Err(self.invalid()) } else { Ok(()) }
    }

    fn visit_bool<E: Error>(mut self, value: bool) -> Result<(), E> {
        let fits = self.kind() == Some(Type::Bool);
        fits.then(|| self.varint(WireType::Varint, value.into())).ok_or_else(|| self.invalid())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<(), E> {
        self.integer(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<(), E> {
        self.integer(value.into())
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<(), E> {
        match value.to_string().parse() {
            Ok(whole) if value.abs() < EXACT_MAX => self.integer(whole),
            _ => Err(self.invalid()),
        }
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        match self.kind() {
            Some(Type::String) => self.bytes(text.as_bytes()),
            Some(Type::Bytes) => {
                // The tool `base64` breaks its lines.
                let bytes = STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text));
                let bytes = bytes.or_else(|_| STANDARD.decode(text.replace(['\r', '\n'], "")));
                let bytes = bytes.map_err(|_| self.invalid())?;
                self.bytes(&bytes)
            }
            // etcd passes over a name that it does not know, as over an unknown field.
            Some(Type::Enum) => {
                let variant = SCHEMA.variants(self.field).iter().find(|it| it.name() == text);
                variant.map_or(Ok(()), |variant| self.integer(variant.number().into()))
            }
            _ => text.parse().map_err(|_| self.invalid()).and_then(|value| self.integer(value)),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let Self { field, is_list: true, out } = self else { return Err(self.invalid()) };
        while list.next_element_seed(Value { field, is_list: false, out })?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        if self.kind() != Some(Type::Message) {
            return Err(self.invalid());
        }
        let mut inner = Vec::new();
        Object { fields: SCHEMA.fields(self.field.type_name()), out: &mut inner }.visit_map(map)?;
        self.bytes(&inner)
    }
}
