//! `--text-ids`: which numbers of an answer are ids. Called by output.rs.

use serde_json::Value;

/// The largest whole number that a reader with only floats cannot mistake for another.
const EXACT_MAX: u64 = (1 << 53) - 1;
/// Fields that hold ids although their names do not end in `_id` or `_ids`.
const IDS: [&str; 7] =
    ["collection", "node", "leader", "member", "asked_member", "voters", "learners"];
/// Endings of fields that hold ids if they are lists, and counts otherwise.
const LISTS: [&str; 3] = ["nodes", "segments", "partitions"];

/// Puts ids in quotes: small ones too, so that a field has one type.
pub(crate) fn quote(value: &mut Value) {
    quote_in(value, false);
}

fn quote_in(value: &mut Value, is_id: bool) {
    match value {
        Value::Number(number) if is_id || number.as_u64() > Some(EXACT_MAX) => {
            *value = Value::String(number.to_string());
        }
        Value::Array(items) => items.iter_mut().for_each(|item| quote_in(item, is_id)),
        Value::Object(fields) => {
            for (name, value) in fields {
                let is_id = matches!(name.rsplit('_').next(), Some("id" | "ids"))
                    || IDS.contains(&name.as_str())
                    || (value.is_array() && LISTS.iter().any(|end| name.ends_with(end)));
                quote_in(value, is_id);
            }
        }
        _ => {}
    }
}
