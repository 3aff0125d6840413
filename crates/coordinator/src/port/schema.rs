//! The shape of a port's messages, for code that walks their bytes without decoding them.

use std::collections::BTreeMap;

use prost::Message;
pub use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
pub use prost_types::{
    EnumValueDescriptorProto as Variant, FieldDescriptorProto as Field,
    MethodDescriptorProto as Method,
};

/// Types go by their full name, as fields and methods give it.
#[derive(Debug, Default)]
pub struct Schema {
    /// By the path of the call.
    pub methods: BTreeMap<String, Method>,
    messages: BTreeMap<String, Vec<Field>>,
    enums: BTreeMap<String, Vec<Variant>>,
}

impl Schema {
    /// Of encoded descriptor sets, which are part of the program.
    #[must_use]
    pub fn new(sets: &[&[u8]]) -> Self {
        let mut schema = Self::default();
        let sets = sets.iter().filter_map(|set| FileDescriptorSet::decode(*set).ok());
        for file in sets.flat_map(|set| set.file) {
            schema.add(&format!(".{}", file.package()), &file.message_type, &file.enum_type);
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    schema.methods.insert(path, method.clone());
                }
            }
        }
        schema
    }

    #[must_use]
    pub fn fields(&self, message: &str) -> &[Field] {
        self.messages.get(message).map_or(&[], Vec::as_slice)
    }

    #[must_use]
    pub fn variants(&self, field: &Field) -> &[Variant] {
        self.enums.get(field.type_name()).map_or(&[], Vec::as_slice)
    }

    fn add(&mut self, scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) {
        for one in enums {
            self.enums.insert(format!("{scope}.{}", one.name()), one.value.clone());
        }
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            self.add(&name, &message.nested_type, &message.enum_type);
            self.messages.insert(name, message.field.clone());
        }
    }
}

/// The field with this number.
#[must_use]
pub fn numbered(fields: &[Field], number: u32) -> Option<&Field> {
    fields.iter().find(|field| field.number().unsigned_abs() == number)
}

/// Before each gRPC message: a flag and its length.
pub const PREFIX_BYTES: usize = 5;

/// Finds the messages in the bytes of a gRPC call, however those are cut.
#[derive(Debug, Default)]
pub struct Framing {
    prefix: usize,
    length: usize,
    passed: usize,
}

impl Framing {
    /// Takes what belongs to one message from `bytes`, and returns that without the prefix.
    pub fn take<'a>(&mut self, bytes: &mut &'a [u8]) -> &'a [u8] {
        if self.is_whole() {
            *self = Self::default();
        }
        while self.prefix < PREFIX_BYTES {
            let Some(byte) = bytes.split_off_first() else { return &[] };
            if self.prefix > 0 {
                self.length = self.length << 8 | usize::from(*byte);
            }
            self.prefix += 1;
        }
        let taken;
        (taken, *bytes) = bytes.split_at(bytes.len().min(self.length - self.passed));
        self.passed += taken.len();
        taken
    }

    /// Of the present message; less while its prefix is incomplete.
    #[must_use]
    pub fn length(&self) -> usize {
        self.length
    }

    /// Whether the last bytes that were taken ended a message.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.prefix == PREFIX_BYTES && self.passed == self.length
    }
}
