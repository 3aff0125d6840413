//! The key space: what etcd keeps for others. An ordered map from key to value with revisions of
//! its own, leases, and a bounded history of changes. Values are opaque, except a few of Milvus.
//! Nothing of the query side is needed here, and it looks in only to read.

mod alarm;
mod answer;
mod beside;
mod changes;
pub mod command;
mod compare;
mod events;
mod evolve;
mod fingerprint;
mod form;
mod history;
mod hold;
pub mod import;
mod invariants;
mod lease;
pub mod memory;
pub mod milvus;
mod past;
mod quota;
mod range;
pub mod record;
pub mod reject;
mod repack;
mod retention;
pub mod rewind;
pub mod staged;
pub(crate) mod stored;
pub(crate) mod tables;
mod transact;
pub mod undo;
mod value;

pub use alarm::{Alarm, AlarmKind};
pub use answer::{Answer, KeysAnswer, Pair, RangeAnswer, TransactionAnswer};
pub(crate) use beside::Beside;
pub use changes::ChangeLog;
pub use events::{KeysEvent, LeaseEnd};
pub(crate) use evolve::Writer;
pub use fingerprint::Fingerprint;
pub(crate) use history::INDEXED_BYTES;
pub(crate) use invariants::OF_KEYS;
pub use milvus::diary_writer::Observation;
pub use range::{Found, Scan};
pub use repack::Repack;
pub(crate) use retention::Retention;
pub use stored::Mask;
pub(crate) use stored::Records;
pub use tables::{Keys, Leases, size};
pub use value::Value;

use crate::tx::{Handled, Tx};
use command::KeysCommand;

/// Hands a command to the handler of its concern.
pub(crate) fn handle(tx: &mut Tx<'_>, command: &KeysCommand) -> Handled {
    alarm::check(tx.state().keys(), command)?;
    import::check(tx.state().keys(), command)?;
    match command {
        KeysCommand::Transact(transaction) => transact::transact(tx, transaction),
        KeysCommand::Grant { lease, ttl_s } => lease::grant(tx, *lease, *ttl_s),
        KeysCommand::Revoke { lease } => lease::revoke(tx, *lease),
        KeysCommand::Compact { revision } => retention::compact(tx, *revision),
        KeysCommand::LeasesObserved { leader_term, seq, silent, renewed } => {
            lease::observed(tx, *leader_term, *seq, silent, renewed)
        }
        KeysCommand::ExpireLeases { leader_term, leases } => {
            lease::expire(tx, *leader_term, leases)
        }
        KeysCommand::Hold { key, value, unless_prefix } => {
            hold::hold(tx, key, value, unless_prefix)
        }
        KeysCommand::GiveUp { key } => hold::give_up(tx, key),
        KeysCommand::SetAlarm { alarm, is_raised } => alarm::set(tx, *alarm, *is_raised),
        KeysCommand::Import(command) => import::handle(tx, command),
        KeysCommand::AllowNewMilvus { another } => milvus::consent::allow_any(tx, *another),
        KeysCommand::AllowNewMilvusAt { root_path } => milvus::consent::allow_at(tx, root_path),
        KeysCommand::Undo { run, step } => undo::handle(tx, *run, step),
        KeysCommand::AcceptLoss { prefix } => milvus::loss::accept(tx, prefix),
        KeysCommand::MilvusObserved { leader_term, observation } => {
            milvus::diary_writer::observed(tx, *leader_term, *observation)
        }
    }
}
