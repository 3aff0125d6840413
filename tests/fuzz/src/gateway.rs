//! The JSON gateway of the etcd port, in both directions. prost-reflect has a JSON mapping of its
//! own: where it accepts a text too, both must read the same message.

use std::path::Path;
use std::sync::LazyLock;

use coordinator::port::schema::PREFIX_BYTES;
use prost::Message;
use prost_reflect::{
    DescriptorPool, DeserializeOptions, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor,
    MethodDescriptor,
};
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};

use crate::pieces::front;

/// In the first byte, beside the number of the method: the text stands for its answer.
const ANSWER: u8 = 0x80;

static METHODS: LazyLock<Vec<MethodDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(proto::ETCD_DESCRIPTOR_SET).unwrap();
    pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect()
});
static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_time().build().unwrap());

/// The input is a method, the size of the reads, and the text.
pub(crate) fn run(input: &[u8], _scratch: &Path) -> bool {
    let ([choice, read_bytes], text) = front(input);
    let method = &METHODS[usize::from(choice & !ANSWER) % METHODS.len()];
    let check = if choice & ANSWER == 0 { request } else { answer };
    check(method, text, usize::from(read_bytes) + 1)
}

/// Every field of every request and answer.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (number, method) in (0..).zip(METHODS.iter()) {
        let times = 1 + usize::from(method.is_client_streaming());
        for (choice, message, times) in
            [(number, method.input(), times), (number | ANSWER, method.output(), 1)]
        {
            for variant in 0..5 {
                let text = format!("{}\n", sample(&message, variant, 4)).repeat(times);
                seeds.push([&[choice, 6], text.as_bytes()].concat());
            }
        }
    }
    seeds.dedup();
    seeds
}

fn request(method: &MethodDescriptor, text: &[u8], read_bytes: usize) -> bool {
    let [whole, cut] = [usize::MAX, read_bytes].map(|read_bytes| {
        let reads = text.chunks(read_bytes).map(|read| read.to_vec().into()).collect();
        RUNTIME.block_on(etcd::fuzz::from_json(&path(method), reads)).map_err(|it| it.to_string())
    });
    assert_eq!(whole, cut, "the result depends on where reads end");
    let Ok(messages) = whole else { return false };
    let mut objects = serde_json::Deserializer::from_slice(text);
    for message in messages {
        assert_eq!(message, framed(&message[PREFIX_BYTES..]));
        let ours = match DynamicMessage::decode(method.input(), &message[PREFIX_BYTES..]) {
            // The service refuses such a transaction, as it does over gRPC.
            Err(error) if error.to_string().contains("recursion limit") => return false,
            ours => ours.unwrap(),
        };
        let Some(theirs) = read(method.input(), &mut objects) else { break };
        // Of a field that is given twice, they keep the last value and we the one that is set.
        let may_unset = text.windows(4).any(|it| it == b"null") || has_empty_list(text);
        assert!(may_unset || ours.encode_to_vec() == theirs, "read as {ours:?}");
    }
    true
}

fn answer(method: &MethodDescriptor, text: &[u8], read_bytes: usize) -> bool {
    let from = |text: &[u8]| read(method.output(), &mut serde_json::Deserializer::from_slice(text));
    let Some(message) = from(text) else { return false };
    let printed = etcd::fuzz::to_json(&path(method), &framed(&message), read_bytes).unwrap();
    let mut object = printed.as_str();
    if method.is_server_streaming() {
        object = object.strip_prefix("{\"result\":").unwrap().strip_suffix("}\n").unwrap();
    }
    assert_eq!(from(object.as_bytes()), Some(message), "printed as {printed}");
    true
}

/// The next object as prost-reflect reads and encodes it.
fn read(
    message: MessageDescriptor,
    json: &mut serde_json::Deserializer<serde_json::de::SliceRead<'_>>,
) -> Option<Vec<u8>> {
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    Some(DynamicMessage::deserialize_with_options(message, json, &options).ok()?.encode_to_vec())
}

fn has_empty_list(text: &[u8]) -> bool {
    text.split(|byte| *byte == b'[').any(|rest| rest.trim_ascii_start().starts_with(b"]"))
}

fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), message].concat()
}

/// `variant` chooses among the fields of each `oneof`.
fn sample(message: &MessageDescriptor, variant: usize, depth: usize) -> Value {
    let is_chosen = |field: &FieldDescriptor| {
        let Some(oneof) = field.containing_oneof() else { return true };
        oneof.fields().nth(variant % oneof.fields().len()).as_ref() == Some(field)
    };
    let entry = |field: FieldDescriptor| {
        let value = match field.kind() {
            Kind::Message(inner) => sample(&inner, variant, depth.checked_sub(1)?),
            Kind::Enum(names) => json!(names.values().last()?.name()),
            Kind::Bool => json!(true),
            Kind::Bytes => json!("a2V5/w=="),
            Kind::String => json!("a \"name\""),
            Kind::Int64 => json!("-7"),
            _ => json!(7),
        };
        Some((field.name().to_owned(), if field.is_list() { json!([value]) } else { value }))
    };
    Value::Object(message.fields().filter(is_chosen).filter_map(entry).collect())
}
