//! What everything else is made of: ids, revisions, bounds, encoding, hashes. Knows no rule.

pub mod codec;
pub(crate) mod digest;
pub mod epoch;
pub mod ids;
pub mod limits;
pub(crate) mod maps;
pub mod octets;
pub(crate) mod size;
pub(crate) mod tree;
pub mod weight;
