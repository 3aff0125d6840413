//! Commands about the key space for generated histories: few keys, so that they meet; and hostile
//! ones of any numbers.

use crate::dice::Dice;
use crate::hostile::{number, small};
use state::State;
use state::epoch::{Revision, Term};
use state::keys::command::{
    Compare, Field, KeyRange, KeysCommand, Operand, Operation, Order, Part, Put, PutLease,
    RangeQuery, Relation, Transaction,
};
use state::keys::record::{KeyRevision, LeaseId, LeaseRef};
use state::octets::Octets;

/// A command that mostly fits the state.
pub(crate) fn command(state: &State, dice: &mut Dice) -> KeysCommand {
    let keys = state.keys();
    let leases: Vec<LeaseRef> = keys
        .leases()
        .map(|(lease, found)| LeaseRef { lease: *lease, granted: found.granted })
        .collect();
    let leader_term = state.leader().term;
    match dice.below(24) {
        0 | 1 => {
            let lease = if dice.once_in(2) { LeaseId(0) } else { LeaseId(1 + signed(dice, 4)) };
            KeysCommand::Grant { lease, ttl_s: signed(dice, 8) }
        }
        2 => KeysCommand::Revoke { lease: any_lease(&leases, dice) },
        3 => {
            let (present, kept) = (keys.revision().0, keys.kept_from().0);
            KeysCommand::Compact { revision: KeyRevision(present.min(kept + signed(dice, 4))) }
        }
        4 => KeysCommand::LeasesObserved {
            leader_term,
            seq: keys.last_report().1 + dice.below(3),
            silent: leases.iter().map(|lease| (*lease, dice.below(6_000))).collect(),
            renewed: dice.pick(&leases).filter(|_| dice.once_in(4)).into_iter().collect(),
        },
        5 => KeysCommand::ExpireLeases { leader_term, leases },
        6 => KeysCommand::Hold {
            key: key(dice),
            value: value(dice),
            unless_prefix: if dice.once_in(2) { key(dice) } else { Octets::default() },
        },
        7 => KeysCommand::GiveUp { key: key(dice) },
        _ => KeysCommand::Transact(transaction(keys.revision(), &leases, dice)),
    }
}

fn signed(dice: &mut Dice, end: u64) -> i64 {
    i64::try_from(dice.below(end)).unwrap()
}

fn any_lease(leases: &[LeaseRef], dice: &mut Dice) -> LeaseId {
    dice.pick(leases).filter(|_| !dice.once_in(6)).map_or(LeaseId(77), |lease| lease.lease)
}

fn key(dice: &mut Dice) -> Octets {
    Octets::from(format!("k/{}", dice.below(7)).into_bytes())
}

fn value(dice: &mut Dice) -> Octets {
    Octets::from(format!("{}", dice.below(4)).into_bytes())
}

fn range(dice: &mut Dice) -> KeyRange {
    let end = match dice.below(6) {
        0 => vec![0],
        1 => b"k0".to_vec(),
        2 => key(dice).to_vec(),
        _ => Vec::new(),
    };
    KeyRange { key: key(dice), end: Octets::from(end) }
}

/// Up to three transactions, one in the other.
pub(super) fn transaction(
    present: KeyRevision,
    leases: &[LeaseRef],
    dice: &mut Dice,
) -> Transaction {
    let count = if dice.once_in(5) { 1 + dice.below(3) } else { 1 };
    let mut parts: Vec<Part> = Vec::new();
    for place in 0..count {
        let mut part = Part {
            compares: (0..dice.below(3)).map(|_| compare(dice)).collect(),
            success: operations(present, leases, dice),
            failure: operations(present, leases, dice),
        };
        if place + 1 < count {
            let inner = Operation::Part(u16::try_from(place + 1).unwrap());
            if dice.once_in(2) { part.success.push(inner) } else { part.failure.push(inner) }
        }
        parts.push(part);
    }
    Transaction { parts }
}

pub(super) fn compare(dice: &mut Dice) -> Compare {
    let relations = [Relation::Equal, Relation::Greater, Relation::Less, Relation::NotEqual];
    let with = match dice.below(6) {
        0 => Operand::Created(signed(dice, 12)),
        1 => Operand::Modified(signed(dice, 12)),
        2 => Operand::Value(value(dice)),
        3 => Operand::Lease(signed(dice, 4)),
        _ => Operand::Version(signed(dice, 3)),
    };
    Compare { keys: range(dice), relation: dice.pick(&relations).unwrap(), with }
}

fn operations(present: KeyRevision, leases: &[LeaseRef], dice: &mut Dice) -> Vec<Operation> {
    (0..dice.below(4)).map(|_| operation(present, leases, dice)).collect()
}

fn operation(present: KeyRevision, leases: &[LeaseRef], dice: &mut Dice) -> Operation {
    match dice.below(8) {
        0 | 1 => Operation::Range(query(present, dice)),
        2 => Operation::Delete { keys: range(dice) },
        _ => Operation::Put(Put {
            key: key(dice),
            value: (!dice.once_in(10)).then(|| value(dice)),
            lease: match dice.below(8) {
                0 | 1 => PutLease::With(any_lease(leases, dice)),
                2 => PutLease::Keep,
                _ => PutLease::None,
            },
        }),
    }
}

pub(super) fn query(present: KeyRevision, dice: &mut Dice) -> RangeQuery {
    let fields = [Field::Key, Field::Version, Field::Created, Field::Modified, Field::Value];
    let orders = [None, Some(Order::Ascending), Some(Order::Descending)];
    let bound = |dice: &mut Dice| if dice.once_in(6) { signed(dice, 12) } else { 0 };
    RangeQuery {
        keys: range(dice),
        revision: if dice.once_in(3) { (present.0 + 1 - signed(dice, 9)).max(0) } else { 0 },
        limit: signed(dice, 4),
        sort_by: dice.pick(&fields).unwrap(),
        order: dice.pick(&orders).unwrap(),
        keys_only: dice.once_in(6),
        count_only: dice.once_in(8),
        modified: (bound(dice), bound(dice)),
        created: (bound(dice), bound(dice)),
    }
}

/// Any numbers, parts that are no tree, lists that are too long.
pub(crate) fn hostile(dice: &mut Dice) -> KeysCommand {
    let any = |dice: &mut Dice| i64::from_le_bytes(number(dice).to_le_bytes());
    let lease = LeaseId(any(dice));
    let many = if dice.once_in(20) { 129 } else { 2 };
    match dice.below(10) {
        9 => {
            let alarm =
                state::keys::Alarm { kind: state::keys::AlarmKind::NoSpace, member: number(dice) };
            KeysCommand::SetAlarm { alarm, is_raised: dice.once_in(2) }
        }
        0 => KeysCommand::Grant { lease, ttl_s: any(dice) },
        1 => KeysCommand::Revoke { lease },
        2 => KeysCommand::Compact { revision: KeyRevision(any(dice)) },
        3 => {
            let lease = LeaseRef { lease, granted: Revision(number(dice)) };
            let (leader_term, seq) = (Term(small(dice)), number(dice));
            let silent = vec![(lease, number(dice)); 3];
            KeysCommand::LeasesObserved { leader_term, seq, silent, renewed: vec![lease] }
        }
        4 => KeysCommand::ExpireLeases { leader_term: Term(small(dice)), leases: Vec::new() },
        5 => KeysCommand::Hold {
            key: Octets::default(),
            value: value(dice),
            unless_prefix: Octets::default(),
        },
        6 => {
            let query = RangeQuery { revision: any(dice), limit: any(dice), ..Default::default() };
            KeysCommand::Transact(Transaction::only(Operation::Range(query)))
        }
        _ => {
            let inner = Operation::Part(u16::try_from(dice.below(3)).unwrap());
            let part = Part { success: vec![inner; many], ..Part::default() };
            KeysCommand::Transact(Transaction { parts: vec![part; dice.index(4)] })
        }
    }
}
