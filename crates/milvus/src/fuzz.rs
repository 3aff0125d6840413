//! The private decoders of what members hand on for Milvus. Called by the server's `fuzz.rs` only.

use bytes::Bytes;

/// Whether the leader understands this call.
pub fn call(bytes: Bytes) -> bool {
    crate::write::Write::decode(bytes).is_ok()
}

/// Whether a member finds a status in this answer.
pub fn answer(bytes: Bytes) -> bool {
    crate::leader::read(bytes).is_ok()
}
