//! What coordinators, workers and clients say to each other. How it travels is in `net`.

use state::node::{NodeRef, Registration};

/// `M` is what is particular to one half of the product.
#[derive(Debug, Clone)]
pub(crate) enum Message<M> {
    Register {
        registration: Registration,
        sent_ms: u64,
    },
    Registered {
        session: NodeRef,
        registration: Registration,
        ttl_ms: u64,
        sent_ms: u64,
    },
    Report {
        session: NodeRef,
        sent_ms: u64,
        said: M,
    },
    Renewed {
        session: NodeRef,
        sent_ms: u64,
    },
    SessionOver {
        session: NodeRef,
    },
    NotLeader {
        hint: Option<usize>,
    },
    /// A question that any member answers.
    Ask(M),
    Other(M),
}
