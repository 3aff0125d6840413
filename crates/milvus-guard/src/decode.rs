//! Known values of Milvus in words, for `keys show`, `diff` and the page. Nothing is decided on
//! what is read here. The fields of each kind are in `kinds`.

mod kinds;

use input::moments::field;
use prost::encoding::{WireType, decode_key, decode_varint};
use proto::v1::{DecodedField, DecodedValue};

use self::kinds::{Field, KINDS, OPERATIONS, PARAMETERS};
use crate::names::{ROOT_COORDINATOR, SESSIONS};
use crate::session::Session;
use crate::values::{TOMBSTONE, milliseconds, number};
use crate::woodpecker::FOLDER;
use crate::words::shown;

const KEY_BYTES_MAX: usize = 1_024;
const VALUE_BYTES_MAX: usize = 64 << 10;
const LISTED_MAX: usize = 20;
const LINE_FIELDS: usize = 3;
const NANOS_PER_MS: u64 = 1_000_000;

/// None: the key is of no known kind, or the value is not what such a key holds.
#[must_use]
pub fn value(key: &[u8], value: &[u8]) -> Option<DecodedValue> {
    if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
        return None;
    }
    // Any beginning may be the root: a history is most wanted when its Milvus has been deleted.
    // Up to Milvus 2.6, Woodpecker has its keys below no root.
    let begins = |at: usize| if at == 0 { key.starts_with(FOLDER) } else { key[at - 1] == b'/' };
    let paths = (0..key.len()).filter(|at| begins(*at)).map(|at| &key[at..]);
    let mut paths =
        paths.take_while(|path| !path.starts_with(crate::names::CREDENTIALS.as_bytes()));
    let (kind, fields) = paths.find_map(|path| below_root(path, value))?;
    let filled = fields.into_iter().filter(|it| !it.1.is_empty());
    let fields = filled.map(|(name, value)| DecodedField { name: name.into(), value }).collect();
    Some(DecodedValue { kind: kind.into(), fields })
}

/// One line with the fields in which it differs from the other, or else with the main ones.
#[must_use]
pub fn line(one: &DecodedValue, other: Option<&DecodedValue>) -> String {
    let differs = |it: &&DecodedField| other.is_some_and(|other| !other.fields.contains(it));
    let is_all = !one.fields.iter().any(|it| differs(&it));
    let chosen = one.fields.iter().filter(|it| is_all || differs(it)).take(LINE_FIELDS);
    let told = chosen.map(|it| format!("{} {}", it.name.replace('_', " "), field(&it.value)));
    let told = Vec::from_iter(told);
    if told.is_empty() { one.kind.clone() } else { format!("{}: {}", one.kind, told.join(", ")) }
}

#[derive(Clone, Copy)]
enum Form {
    Text,
    /// A parameter and its value, if it is a known one.
    Pair,
    /// The type among the properties of a message.
    Operation,
    Id,
    Flag,
    /// Of all occurrences, so that an absent field is 0.
    Sum,
    Count,
    /// The names from 0 on; a number among them is that of the next name.
    Named(&'static str),
    /// A timestamp of Milvus.
    Hybrid,
    Seconds,
    Millis,
    Nanos,
}

type Fields = Vec<(&'static str, String)>;

fn below_root(path: &[u8], value: &[u8]) -> Option<(&'static str, Fields)> {
    if value == TOMBSTONE && path.starts_with(ROOT_COORDINATOR.as_bytes()) {
        return Some(("tombstone", Vec::new()));
    }
    if path.starts_with(SESSIONS.as_bytes()) && path.iter().filter(|it| **it == b'/').count() == 1 {
        return Some(("session", session(&Session::read(value)?)));
    }
    if matches!(path, b"tso/timestamp" | b"gid/timestamp" | b"idTimestamp") {
        let nanos = u64::from_be_bytes(value.try_into().ok()?);
        return Some(("timestamp", vec![("reserved_until", time(nanos / NANOS_PER_MS))]));
    }
    let (_, kind, fields) = KINDS.iter().find(|it| is_below(path, it.0))?;
    let read = |(name, path, form): &Field| Some((*name, form.read(&found(value, path)?)?));
    Some((kind, fields.iter().map(read).collect::<Option<_>>()?))
}

/// A `*` in the folder stands for any one name.
fn is_below(path: &[u8], folder: &str) -> bool {
    let Some((start, rest)) = folder.split_once('*') else {
        return path.starts_with(folder.as_bytes());
    };
    let path = path.strip_prefix(start.as_bytes()).unwrap_or_default();
    path.iter().position(|byte| *byte == b'/').is_some_and(|end| is_below(&path[end..], rest))
}

fn session(session: &Session) -> Fields {
    vec![
        ("server_id", session.server_id.map(|id| id.to_string()).unwrap_or_default()),
        ("address", shown(session.address.as_bytes())),
        ("host", shown(session.host.as_bytes())),
        ("version", shown(session.version.as_bytes())),
        ("stopping", flag(session.is_stopping)),
        ("embedded", flag(session.is_embedded)),
    ]
}

impl Form {
    fn read(self, found: &[&[u8]]) -> Option<String> {
        let last = || Some(numbers(found)?.pop().unwrap_or_default());
        let pairs = || found.iter().map(|it| pair(it)).collect::<Option<Vec<_>>>();
        Some(match self {
            Self::Text => listed(found, |it| shown(it)),
            Self::Pair => {
                let mut known = pairs()?;
                known.retain(|it| PARAMETERS.split(' ').any(|name| name.as_bytes() == it.0));
                listed(&known, |it| format!("{}={}", shown(it.0), shown(it.1)))
            }
            Self::Operation => {
                let kind =
                    pairs()?.into_iter().find(|it| it.0 == b"_t").and_then(|it| number(it.1));
                kind.map(|it| named(OPERATIONS, it.cast_unsigned())).unwrap_or_default()
            }
            Self::Id => listed(&numbers(found)?, |it| it.cast_signed().to_string()),
            Self::Flag => flag(last()? != 0),
            Self::Sum => {
                let signed = numbers(found)?.into_iter().map(u64::cast_signed);
                signed.fold(0, i64::saturating_add).to_string()
            }
            Self::Count => found.len().to_string(),
            Self::Named(names) => named(names, last()?),
            // The checkpoint of a dropped channel.
            Self::Hybrid if last()? == u64::MAX => String::from("the end"),
            Self::Hybrid => time(milliseconds(last()?).unwrap_or_default()),
            Self::Seconds => time(last()?.saturating_mul(1_000)),
            Self::Millis => time(last()?),
            Self::Nanos => time(last()? / NANOS_PER_MS),
        })
    }
}

/// The bytes of each occurrence of a nested field; none: the message is malformed.
fn found<'a>(mut rest: &'a [u8], path: &[u32]) -> Option<Vec<&'a [u8]>> {
    let Some((wanted, deeper)) = path.split_first() else { return Some(vec![rest]) };
    let mut all = Vec::new();
    while !rest.is_empty() {
        let (field, wire_type) = decode_key(&mut rest).ok()?;
        let length = match wire_type {
            WireType::Varint => rest.iter().position(u8::is_ascii)? + 1,
            WireType::LengthDelimited => usize::try_from(decode_varint(&mut rest).ok()?).ok()?,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let bytes = rest.split_off(..length)?;
        if field == *wanted {
            all.extend(found(bytes, deeper)?);
        }
    }
    Some(all)
}

/// Packed or not.
fn numbers(found: &[&[u8]]) -> Option<Vec<u64>> {
    let mut all = Vec::new();
    for mut rest in found.iter().copied() {
        while !rest.is_empty() {
            all.push(decode_varint(&mut rest).ok()?);
        }
    }
    Some(all)
}

fn pair(message: &[u8]) -> Option<(&[u8], &[u8])> {
    let part = |field| Some(found(message, &[field])?.pop().unwrap_or_default());
    part(1).zip(part(2))
}

fn named(names: &str, wanted: u64) -> String {
    let mut next = 0;
    for word in names.split(' ') {
        match word.parse() {
            Ok(number) => next = number,
            Err(_) if next == wanted => return word.into(),
            Err(_) => next += 1,
        }
    }
    wanted.to_string()
}

fn listed<T>(all: &[T], words: impl Fn(&T) -> String) -> String {
    let first = Vec::from_iter(all.iter().take(LISTED_MAX).map(words)).join(", ");
    match all.len().saturating_sub(LISTED_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

fn flag(is_set: bool) -> String {
    String::from(if is_set { "yes" } else { "" })
}

fn time(ms: u64) -> String {
    if ms == 0 { String::new() } else { format!("{ms} ms") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(path: &str, bytes: &[u8]) -> Option<String> {
        value(format!("m/meta/{path}").as_bytes(), bytes).map(|it| line(&it, None))
    }

    #[test]
    fn lists_are_read_packed_or_not_and_are_cut() {
        let nodes = |bytes: &[u8]| told("querycoord-replica/7/1", bytes).unwrap();
        assert_eq!(nodes(b"\x1a\x03\x04\xac\x02\x18\x05"), "replica: nodes 4, 300, 5");
        assert!(nodes(&b"\x18\x05".repeat(23)).ends_with("5 and 3 more"));
    }

    #[test]
    fn snapshots_tombstones_and_gaps_between_names_are_known() {
        let field = |bytes: &[u8]| told("snapshots/root-coord/fields/7/0_ts9", bytes).unwrap();
        assert_eq!(field(b"\x12\x01\x1b\x28\x65"), r"field: name \u{1b}, type FloatVector, id 0");
        assert_eq!(field(b"\x28\x09"), "field: type 9, id 0");
        assert_eq!(field(TOMBSTONE), "tombstone");
    }

    #[test]
    fn secrets_and_malformed_values_are_not_decoded() {
        assert_eq!(told("root-coord/credential/users/channelwatch/1", b"\x18\x03"), None);
        let task = b"\x0a\x10\x0a\x04hash\x12\x08\x0a\x02_t\x12\x0222\x10\x01";
        let broadcast = |bytes: &[u8]| told("streamingcoord-meta/broadcast-task/1", bytes);
        assert_eq!(broadcast(task).unwrap(), "broadcast: operation AlterUser, state Pending");
        (1..18).for_each(|length| assert_eq!(broadcast(&task[..length]), None));
    }
}
