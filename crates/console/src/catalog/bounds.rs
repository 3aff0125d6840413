//! What coordinators would refuse of names and numbers in a catalogue file, judged before anything
//! is sent: part of a file must not be applied when the rest cannot be. Called by catalog_file.rs.

use super::wrong;
use crate::Failure;

/// Longest name of a collection, partition, channel or database, in bytes.
const NAME_BYTES_MAX: usize = 256;
const GROUP_NAME_BYTES_MAX: usize = 128;
const SCHEMA_BYTES_MAX: usize = 65_536;
const ALIASES_MAX: usize = 64;
const REPLICAS_MAX: usize = 64;
/// Partitions of one collection.
pub(super) const PARTITIONS_MAX: usize = 4_096;
/// Channels of one collection.
pub(super) const CHANNELS_MAX: usize = 256;

/// A list that must not be longer.
pub(super) fn at_most(place: &str, found: usize, max: usize) -> Result<(), Failure> {
    if found <= max {
        return Ok(());
    }
    Err(wrong(place, format!("{found} entries"), &format!("at most {max}")))
}

/// A name that may be empty.
pub(super) fn text(place: &str, found: &str) -> Result<(), Failure> {
    if input::trim(found).contains(char::is_control) {
        return Err(wrong(place, format!("{found:?}"), "no control characters"));
    }
    within(place, found, NAME_BYTES_MAX)
}

fn within(place: &str, found: impl AsRef<[u8]>, max: usize) -> Result<(), Failure> {
    let found = found.as_ref();
    if found.len() <= max {
        return Ok(());
    }
    Err(wrong(place, format!("{} bytes", found.len()), &format!("at most {max} bytes")))
}

/// An opaque schema.
pub(super) fn schema(place: &str, found: &[u8]) -> Result<(), Failure> {
    within(place, found, SCHEMA_BYTES_MAX)
}

/// Other names of a collection.
pub(super) fn aliases(place: &str, found: &[String]) -> Result<(), Failure> {
    at_most(place, found.len(), ALIASES_MAX)?;
    for (at, alias) in found.iter().enumerate() {
        let place = format!("{place}[{at}]");
        if alias.is_empty() {
            return Err(wrong(&place, "\"\"", "not empty"));
        }
        text(&place, alias)?;
    }
    Ok(())
}

/// How many replicas, and in which groups, unless a request to load says so.
pub(super) fn replicas(place: &str, number: u32, groups: &[String]) -> Result<(), Failure> {
    if usize::try_from(number).is_ok_and(|number| number > REPLICAS_MAX) {
        let allowed = format!("0 to {REPLICAS_MAX}; 0: not set");
        return Err(wrong(&format!("{place}.replica_number"), number, &allowed));
    }
    let place = format!("{place}.resource_groups");
    at_most(&place, groups.len(), REPLICAS_MAX)?;
    for (at, group) in groups.iter().enumerate() {
        let place = format!("{place}[{at}]");
        if group.is_empty() {
            return Err(wrong(&place, "\"\"", "not empty"));
        }
        within(&place, group, GROUP_NAME_BYTES_MAX)?;
    }
    Ok(())
}

/// A size as the wire has it.
pub(super) fn number(place: &str, value: i128, max: u64) -> Result<u64, Failure> {
    let found = u64::try_from(value).ok().filter(|value| *value <= max);
    found.ok_or_else(|| wrong(place, value, &format!("a whole number from 0 to {max}")))
}
