//! Small texts that several commands show alike: times, sizes, names of enum values.

use client::proto::{ChannelPhase, MemberState, NodeStatus, Role};
use comfy_table::Table;
use input::REVISION_COUNT_BITS;
pub use input::moments::time;

/// `37`, or after the first restore `g1.37`.
pub fn revision(revision: u64) -> String {
    match revision >> REVISION_COUNT_BITS {
        0 => revision.to_string(),
        generation => format!("g{generation}.{}", revision % (1 << REVISION_COUNT_BITS)),
    }
}

/// A table, and below it how many of `total` rows it leaves out.
pub fn with_rest(table: &Table, total: u64) -> String {
    match total.saturating_sub(u64::try_from(table.row_count()).unwrap_or(u64::MAX)) {
        0 => table.to_string(),
        more => format!("{table}\n and {more} more"),
    }
}

/// A number for a table cell; empty for 0.
pub fn number(value: u64) -> String {
    if value == 0 { String::new() } else { value.to_string() }
}

/// A place in a member's log; 0 says that it is not known.
pub fn index(value: u64) -> String {
    if value == 0 { String::from("-") } else { value.to_string() }
}

/// A count of bytes for people.
pub fn bytes(count: u64) -> String {
    indicatif::BinaryBytes(count).to_string()
}

/// The phase in the words of the API.
pub fn phase(value: i32) -> &'static str {
    match ChannelPhase::try_from(value) {
        Ok(ChannelPhase::Buffered) => "buffered",
        Ok(ChannelPhase::ToWatch) => "to_watch",
        Ok(ChannelPhase::Watched) => "watched",
        Ok(ChannelPhase::ToRelease) => "to_release",
        Ok(ChannelPhase::Unspecified) | Err(_) => "unknown",
    }
}

/// The status of a node in the words of the API.
pub fn node_status(value: i32) -> &'static str {
    match NodeStatus::try_from(value) {
        Ok(NodeStatus::Up) => "up",
        Ok(NodeStatus::Stopping) => "stopping",
        Ok(NodeStatus::Down) => "down",
        Ok(NodeStatus::Unspecified) | Err(_) => "unknown",
    }
}

/// The role of a node in the words of the API.
pub fn role(value: i32) -> &'static str {
    match Role::try_from(value) {
        Ok(Role::Data) => "data",
        Ok(Role::Query) => "query",
        Ok(Role::Unspecified) | Err(_) => "unknown",
    }
}

/// The state of a member in the words of the API.
pub fn member_state(value: i32) -> &'static str {
    match MemberState::try_from(value) {
        Ok(MemberState::Leader) => "leader",
        Ok(MemberState::Follower) => "follower",
        Ok(MemberState::Candidate) => "candidate",
        Ok(MemberState::Learner) => "learner",
        Ok(MemberState::Waiting) => "waiting",
        Ok(MemberState::Suspect) => "suspect",
        Ok(MemberState::Unspecified) | Err(_) => "unknown",
    }
}
