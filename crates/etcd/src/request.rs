//! Requests of etcd's clients as commands of the key space.

use coordinator::access::limits_hit::Limit;
use prost::encoding::{DecodeContext, WireType, decode_key, skip_field};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request as Op;
use state::keys::command::{
    Compare, Field, KeyRange, Operand, Operation, Order, Part, Put, PutLease, RangeQuery, Relation,
    Transaction,
};
use state::keys::record::LeaseId;
use state::octets::Octets;
use state::settings::Setting;
use state::{State, limits};
use tonic::Status;

use super::errors;

fn range(key: &[u8], end: &[u8]) -> KeyRange {
    KeyRange { key: Octets::from(key), end: Octets::from(end) }
}

/// Transactions in one another. The decoders of the other members allow no more than some more.
const NESTED_MAX: usize = 40;

/// A query of a reader.
pub(crate) fn query(request: &pb::RangeRequest) -> Result<RangeQuery, Status> {
    let order = SortOrder::try_from(request.sort_order);
    // etcd does not sort in an order that it does not know.
    let sort_by =
        match SortTarget::try_from(request.sort_target).map_err(|_| errors::invalid_sort())? {
            _ if order.is_err() => Field::Key,
            SortTarget::Key => Field::Key,
            SortTarget::Version => Field::Version,
            SortTarget::Create => Field::Created,
            SortTarget::Mod => Field::Modified,
            SortTarget::Value => Field::Value,
        };
    Ok(RangeQuery {
        keys: range(&request.key, &request.range_end),
        revision: request.revision,
        limit: request.limit,
        sort_by,
        order: match order {
            Ok(SortOrder::None) | Err(_) => None,
            Ok(SortOrder::Ascend) => Some(Order::Ascending),
            Ok(SortOrder::Descend) => Some(Order::Descending),
        },
        keys_only: request.keys_only,
        count_only: request.count_only,
        modified: (request.min_mod_revision, request.max_mod_revision),
        created: (request.min_create_revision, request.max_create_revision),
    })
}

fn put(request: &pb::PutRequest) -> Result<Put, Status> {
    if request.ignore_value && !request.value.is_empty() {
        return Err(errors::value_provided());
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(errors::lease_provided());
    }
    Ok(Put {
        key: Octets::from(&*request.key),
        value: (!request.ignore_value).then(|| Octets::from(&*request.value)),
        lease: match request.lease {
            _ if request.ignore_lease => PutLease::Keep,
            0 => PutLease::None,
            lease => PutLease::With(LeaseId(lease)),
        },
    })
}

fn compare(request: &pb::Compare) -> Compare {
    let given = request.target_union.as_ref();
    // An operand of another field counts as none.
    let with = CompareTarget::try_from(request.target).map(|target| match (target, given) {
        (CompareTarget::Version, Some(TargetUnion::Version(it))) => Operand::Version(*it),
        (CompareTarget::Version, _) => Operand::Version(0),
        (CompareTarget::Create, Some(TargetUnion::CreateRevision(it))) => Operand::Created(*it),
        (CompareTarget::Create, _) => Operand::Created(0),
        (CompareTarget::Mod, Some(TargetUnion::ModRevision(it))) => Operand::Modified(*it),
        (CompareTarget::Mod, _) => Operand::Modified(0),
        (CompareTarget::Lease, Some(TargetUnion::Lease(it))) => Operand::Lease(*it),
        (CompareTarget::Lease, _) => Operand::Lease(0),
        (CompareTarget::Value, Some(TargetUnion::Value(it))) => Operand::Value((**it).into()),
        (CompareTarget::Value, _) => Operand::Value(Octets::default()),
    });
    let relation = CompareResult::try_from(request.result).map(|result| match result {
        CompareResult::Equal => Relation::Equal,
        CompareResult::Greater => Relation::Greater,
        CompareResult::Less => Relation::Less,
        CompareResult::NotEqual => Relation::NotEqual,
    });
    // In etcd an unknown field is equal to anything, and an unknown relation holds, but for the
    // value of no key. No version is below 0, and only that of no key is 0.
    let (relation, with) = match (relation, with) {
        (Ok(relation), Ok(with)) => (relation, with),
        (Err(_), Ok(Operand::Value(_))) => (Relation::Greater, Operand::Version(0)),
        (Err(_) | Ok(Relation::Equal), _) => (Relation::Greater, Operand::Version(-1)),
        (Ok(_), Err(_)) => (Relation::Less, Operand::Version(0)),
    };
    Compare { keys: range(&request.key, &request.range_end), relation, with }
}

/// A transaction with those inside it, in one list.
pub(crate) fn transaction(request: &pb::TxnRequest) -> Result<Transaction, Status> {
    let mut parts = Vec::with_capacity(1);
    add(request, &mut parts, 0)?;
    Ok(Transaction { parts })
}

/// The same if its form is right. Of several faults it names the one that etcd would.
pub(crate) fn checked(request: &pb::TxnRequest, state: &State) -> Result<Transaction, Status> {
    let checked = transaction(request).and_then(|transaction| {
        transaction.check_form(state).map_err(|error| errors::keys(&error))?;
        Ok(transaction)
    });
    let max = || usize::try_from(state.number(Setting::EtcdTxnMaxOps)).unwrap_or(usize::MAX);
    checked.map_err(|ours| first_fault(request, max()).err().unwrap_or(ours))
}

fn too_many(operations: usize) -> Status {
    let setting = Setting::EtcdTxnMaxOps;
    let detail = format!("it has {operations} operations, more than {} allows", setting.name());
    let raise = setting.with_room_for(operations).map(|enough| (setting, enough));
    Limit { detail, raise }.causes(errors::too_many_operations())
}

fn first_fault(request: &pb::TxnRequest, max: usize) -> Result<(), Status> {
    let longest = request.compare.len().max(request.success.len()).max(request.failure.len());
    let left = max.checked_sub(longest).ok_or_else(|| too_many(longest))?;
    let has = |key: &[u8]| if key.is_empty() { Err(errors::empty_key()) } else { Ok(()) };
    request.compare.iter().try_for_each(|compare| has(&compare.key))?;
    steps(request).try_for_each(|step| match &step.request {
        Some(Op::RequestRange(request)) => has(&request.key),
        Some(Op::RequestPut(request)) => has(&request.key).and_then(|()| put(request).map(drop)),
        Some(Op::RequestDeleteRange(request)) => has(&request.key),
        Some(Op::RequestTxn(request)) => first_fault(request, left),
        None => Err(errors::key_not_found()),
    })
}

/// The elements of an encoded `TxnRequest`, unless too many: one of two bytes takes more than a
/// hundred once it is decoded. What cannot be read is left to the decoder, which stops there too.
pub(crate) fn count_encoded(request: &[u8]) -> Result<usize, Status> {
    let (mut open, mut elements) = (vec![(request, 0)], 0);
    while let Some((transaction, depth)) = open.pop() {
        for (field, element) in inner_messages(transaction) {
            let is_step = matches!(field, 2 | 3);
            let inner = inner_messages(element).take_while(|_| is_step).filter(|it| it.0 == 4);
            open.extend(
                inner.take(limits::KEY_OPERATIONS_NESTED_MAX + 1).map(|it| (it.1, depth + 1)),
            );
            elements += 1;
            if open.len().max(elements) > limits::KEY_OPERATIONS_NESTED_MAX || depth > NESTED_MAX {
                return Err(errors::too_many_operations());
            }
        }
    }
    Ok(elements)
}

/// The fields that have a length, with their numbers.
fn inner_messages(mut rest: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !rest.is_empty() {
            let (field, kind) = decode_key(&mut rest).ok()?;
            if kind == WireType::LengthDelimited {
                let length = prost::decode_length_delimiter(&mut rest).ok()?;
                return Some((field, rest.split_off(..length)?));
            }
            skip_field(kind, field, &mut rest, DecodeContext::default()).ok()?;
        }
        None
    })
}

/// Adds a transaction behind the one that names it; returns its place.
fn add(request: &pb::TxnRequest, parts: &mut Vec<Part>, depth: usize) -> Result<u16, Status> {
    if depth > NESTED_MAX {
        return Err(errors::too_many_operations());
    }
    let place = parts.len();
    let number = u16::try_from(place).map_err(|_| errors::too_many_operations())?;
    parts.push(Part::default());
    let mut part =
        Part { compares: request.compare.iter().map(compare).collect(), ..Part::default() };
    part.success.reserve_exact(request.success.len());
    for operation in &request.success {
        part.success.push(step(operation, parts, depth)?);
    }
    for operation in &request.failure {
        part.failure.push(step(operation, parts, depth)?);
    }
    if let Some(reserved) = parts.get_mut(place) {
        *reserved = part;
    }
    Ok(number)
}

fn step(request: &pb::RequestOp, parts: &mut Vec<Part>, depth: usize) -> Result<Operation, Status> {
    Ok(match &request.request {
        Some(Op::RequestRange(request)) => Operation::Range(query(request)?),
        Some(Op::RequestPut(request)) => Operation::Put(put(request)?),
        Some(Op::RequestDeleteRange(request)) => {
            Operation::Delete { keys: range(&request.key, &request.range_end) }
        }
        Some(Op::RequestTxn(request)) => Operation::Part(add(request, parts, depth + 1)?),
        None => return Err(errors::key_not_found()),
    })
}

/// Those of both branches.
pub(crate) fn steps(request: &pb::TxnRequest) -> impl Iterator<Item = &pb::RequestOp> {
    request.success.iter().chain(&request.failure)
}

/// Whether its answer has keys and values, and so can be large.
pub(crate) fn returns_keys(step: &pb::RequestOp) -> bool {
    step.request.as_ref().is_some_and(|step| match step {
        Op::RequestRange(_) => true,
        Op::RequestPut(request) => request.prev_kv,
        Op::RequestDeleteRange(request) => request.prev_kv,
        Op::RequestTxn(request) => steps(request).any(returns_keys),
    })
}

/// The keys whose former values it asks for.
pub(crate) fn returned(request: &pb::TxnRequest) -> Vec<KeyRange> {
    let mut all = Vec::new();
    for step in steps(request).filter_map(|step| step.request.as_ref()) {
        match step {
            Op::RequestPut(it) if it.prev_kv => all.push(KeyRange::one(&it.key)),
            Op::RequestDeleteRange(it) if it.prev_kv => {
                all.push(KeyRange { key: (*it.key).into(), end: (*it.range_end).into() });
            }
            Op::RequestTxn(nested) => all.extend(returned(nested)),
            Op::RequestRange(_) | Op::RequestPut(_) | Op::RequestDeleteRange(_) => {}
        }
    }
    all
}

/// Whether its client is content with what this member has. Compares alone do not say so.
pub(crate) fn is_serializable(request: &pb::TxnRequest) -> bool {
    steps(request).next().is_some()
        && steps(request)
            .all(|it| matches!(&it.request, Some(Op::RequestRange(it)) if it.serializable))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A transaction with so many others inside, one in the other.
    fn nested(levels: usize) -> pb::TxnRequest {
        around(pb::TxnRequest::default(), levels)
    }

    fn around(innermost: pb::TxnRequest, levels: usize) -> pb::TxnRequest {
        (0..levels).fold(innermost, |inner, _| {
            let request = Some(Op::RequestTxn(inner));
            pb::TxnRequest { success: vec![pb::RequestOp { request }], ..Default::default() }
        })
    }

    #[test]
    fn elements_are_counted_before_they_are_decoded_wherever_they_stand() {
        use prost::Message;
        for depth in [0, 1, NESTED_MAX] {
            let checked = |count: usize| {
                let failure = vec![pb::RequestOp::default(); count - depth];
                let inner = pb::TxnRequest { failure, ..Default::default() };
                count_encoded(&around(inner, depth).encode_to_vec())
            };
            assert!(checked(limits::KEY_OPERATIONS_NESTED_MAX).is_ok());
            assert!(checked(limits::KEY_OPERATIONS_NESTED_MAX + 1).is_err());
        }
    }

    #[test]
    fn transactions_are_nested_only_so_deep() {
        assert_eq!(transaction(&nested(NESTED_MAX)).unwrap().parts.len(), NESTED_MAX + 1);
        let refused = transaction(&nested(NESTED_MAX + 1)).unwrap_err();
        assert_eq!(refused.message(), errors::too_many_operations().message());
    }
}
