//! Quorate's replicated state machine: sessions of workers, data channels, and who watches which.
//!
//! The contract: [`State::apply`] is the only way to change a [`State`]. It is a pure function of
//! the state and one log entry's stamp, term and request: no clock, no randomness, no order of a
//! hash map, no float. It is total: every request, however hostile, has an [`outcome::Outcome`]. It
//! derives consequences and never makes choices: those come in as a [`command::Command::Place`],
//! and are refused where they no longer hold. Equal histories give equal states, seen in
//! [`State::witness`] (what was decided) and [`State::digest`] (what is).
//!
//! Where is what: `machine` has commands, events, outcomes and the state itself, `base` ids, bounds
//! and the encoding. `workers` and `channels` are about those who consume data; `catalog`, `loads`,
//! `groups` and `items` about collections that are searched, with what the four share in `serving`.
//! `garbage` is what they no longer need. `overrides` are the wishes of operators: pins, pauses,
//! plans. `settings` has the table of all settings, `keys` the key space, `access` the users, and
//! `auth` their rights on keys. `legacy` names the rules that the replay of old levels needs.
#![no_std]
#![cfg_attr(not(feature = "internals"), expect(unreachable_pub, reason = "public through it"))]
#![deny(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::float_arithmetic,
    clippy::arithmetic_side_effects,
    clippy::cast_possible_truncation
)]

extern crate alloc;

pub mod access;
pub mod auth;
mod base;
pub mod catalog;
mod channels;
#[doc(hidden)]
pub mod fuzz;
pub mod garbage;
pub mod groups;
#[cfg(feature = "internals")]
pub mod internals;
pub mod items;
pub mod keys;
mod legacy;
pub mod loads;
mod machine;
pub mod overrides;
pub mod serving;
pub mod settings;
mod workers;

pub use base::size::Size;
pub use base::{codec, epoch, ids, limits, octets, weight};
pub use channels::{channel, decision};
pub use machine::{calendar, command, event, level, outcome, snapshot};
pub use workers::node;

pub(crate) use base::{digest, maps, tree};
pub(crate) use channels::{ack, deadline, directive, effect, index, place, release, watch};
pub(crate) use machine::{growth, invariants, retry, state, tx};
pub(crate) use workers::{cleaner, freeze, session};

pub use cleaner::subscription_name;
pub use digest::{Digest, Witness};
pub use directive::{Directive, DirectiveKind, desired_digest, directives_for};
pub use index::PhaseCounts;
pub use invariants::{Violation, check};
pub use state::{Leader, NotCandidate, Remembered, State};
pub use tree::map::DenseMap;
pub use tx::Context;
