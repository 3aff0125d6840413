//! Weighs any record by its fields, so that no table and no new field can be forgotten.

use core::fmt::{self, Display};

use serde::Serialize;
use serde::ser::{self, Serializer};

use super::{SHARED_BYTES, block, length};

/// A vector, and the smallest block for its elements.
const LIST_BYTES: u64 = 24 + 16;
/// The first node of a map, which has room for eleven pairs.
const MAP_BYTES: u64 = 384;
/// The free place beside a pair, in nodes that are half full.
const PAIR_BYTES: u64 = 40;

pub(super) fn weigh(record: &impl Serialize) -> u64 {
    let mut scale = Scale(0);
    let _never_fails = record.serialize(&mut scale);
    scale.0
}

struct Scale(u64);

type Weighed<T = ()> = Result<T, fmt::Error>;

impl Scale {
    const fn add(&mut self, bytes: u64) -> Weighed<&mut Self> {
        self.0 = self.0.saturating_add(bytes);
        Ok(self)
    }
}

/// Methods that add a fixed number of bytes.
macro_rules! fixed {
    ($($method:ident($($argument:ty),*) -> $result:ty = $bytes:expr;)*) => {$(
        fn $method(self, $(_: $argument),*) -> Weighed<$result> {
            self.add($bytes).map(Into::into)
        }
    )*};
}

/// What a finished value gives.
struct Done;

impl From<&mut Scale> for Done {
    fn from(_: &mut Scale) -> Self {
        Self
    }
}

type Name = &'static str;

impl Serializer for &mut Scale {
    type Ok = Done;
    type Error = fmt::Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fixed! {
        serialize_bool(bool) -> Done = 1;
        serialize_i8(i8) -> Done = 1;
        serialize_u8(u8) -> Done = 1;
        serialize_i16(i16) -> Done = 2;
        serialize_u16(u16) -> Done = 2;
        serialize_char(char) -> Done = 4;
        serialize_f32(f32) -> Done = 4;
        serialize_i32(i32) -> Done = 4;
        serialize_u32(u32) -> Done = 4;
        serialize_f64(f64) -> Done = 8;
        serialize_i64(i64) -> Done = 8;
        serialize_u64(u64) -> Done = 8;
        serialize_i128(i128) -> Done = 16;
        serialize_u128(u128) -> Done = 16;
        serialize_none() -> Done = 8;
        serialize_unit() -> Done = 0;
        serialize_unit_struct(Name) -> Done = 0;
        serialize_unit_variant(Name, u32, Name) -> Done = 1;
        serialize_seq(Option<usize>) -> Self = LIST_BYTES;
        serialize_tuple(usize) -> Self = 0;
        serialize_tuple_struct(Name, usize) -> Self = 0;
        serialize_tuple_variant(Name, u32, Name, usize) -> Self = 8;
        serialize_struct(Name, usize) -> Self = 0;
        serialize_struct_variant(Name, u32, Name, usize) -> Self = 8;
    }

    fn serialize_str(self, text: &str) -> Weighed<Done> {
        self.serialize_bytes(text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Weighed<Done> {
        self.add(16)?.add(block(length(bytes).saturating_add(SHARED_BYTES))).map(Into::into)
    }

    fn collect_str<T: Display + ?Sized>(self, text: &T) -> Weighed<Done> {
        self.serialize_str(&alloc::format!("{text}"))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Weighed<Done> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Weighed<Done> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        _: Name,
        value: &T,
    ) -> Weighed<Done> {
        value.serialize(self.add(8)?)
    }

    fn serialize_map(self, pairs: Option<usize>) -> Weighed<Self> {
        self.add(if pairs == Some(0) { LIST_BYTES } else { MAP_BYTES })
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Values whose parts are simply added up.
macro_rules! parts {
    ($($kind:ident { $($method:ident($($name:ty)?) + $bytes:expr;)* })*) => {$(
        impl ser::$kind for &mut Scale {
            type Ok = Done;
            type Error = fmt::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? part: &T) -> Weighed {
                part.serialize(self.add($bytes)?).map(drop)
            })*

            fn end(self) -> Weighed<Done> {
                Ok(Done)
            }
        }
    )*};
}

parts! {
    SerializeSeq { serialize_element() + 4; }
    SerializeTuple { serialize_element() + 0; }
    SerializeTupleStruct { serialize_field() + 0; }
    SerializeTupleVariant { serialize_field() + 0; }
    SerializeMap { serialize_key() + PAIR_BYTES; serialize_value() + 0; }
    SerializeStruct { serialize_field(Name) + 0; }
    SerializeStructVariant { serialize_field(Name) + 0; }
}
