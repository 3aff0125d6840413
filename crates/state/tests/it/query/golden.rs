//! Golden bytes of level 3: what was ever written of the query side must decode, and encode to the
//! same bytes again. See `tests/golden`.

use super::samples::{
    actions, changes, command_place, commands, event_place, events, results, steps, timeouts,
};
use crate::build::text;
use crate::golden::{first_byte, golden, in_order, keeps_its_bytes, kept_snapshot};
use state::State;
use state::catalog::{IndexState, SegmentLevel};
use state::codec;
use state::command::{Command, Request};
use state::epoch::AssignmentEpoch;
use state::event::Event;
use state::ids::{CollectionId, GroupName, NodeId, ReplicaId, SegmentId, Shard};
use state::items::{FailureKind, Item, ItemKey, Place};
use state::loads::LoadStatus;
use state::loads::replica::{Members, Priority, ReplicaPhase};
use state::overrides::switch::CHECKERS;
use state::serving::reject::QueryRejection;

#[test]
fn every_query_command_keeps_its_bytes() {
    let request = |command| Request { actor: text("operator"), retry: None, command };
    let requests: Vec<Request> =
        commands().into_iter().map(|command| request(Command::Query(command))).collect();
    let fresh: Vec<Vec<u8>> = requests
        .iter()
        .map(|request| codec::encode_batch(core::slice::from_ref(request)))
        .collect();
    let kept = golden("commands-level-3", &fresh);
    assert_eq!(kept.len(), requests.len());
    for (bytes, request) in kept.iter().zip(&requests) {
        let decoded = codec::decode_batch(bytes).unwrap();
        assert_eq!(decoded, core::slice::from_ref(request), "{}", request.command);
        assert_eq!(codec::encode_batch(&decoded), *bytes, "{}", request.command);
    }
}

#[test]
fn every_query_event_keeps_its_bytes() {
    keeps_its_bytes("record-level-3", events().into_iter().map(Event::Query).collect());
}

/// Tables that came with level 4.
const LATER: [&str; 4] = ["pins", "pauses", "plans", "usages"];

/// Something in every table of level 3.
fn full(state: &State) -> bool {
    state::internals::query_records(state).empty().iter().all(|table| {
        LATER.contains(table)
            || super::publishing::TABLES.contains(table)
            || super::level_9::TABLES.contains(table)
            || super::retired::TABLES.contains(table)
            || super::rewrites::TABLES.contains(table)
    })
}

#[test]
fn a_snapshot_of_level_3_keeps_its_bytes() {
    let state = kept_snapshot("snapshot-level-3");
    assert!(full(&state));
}

#[test]
fn variants_of_the_query_side_keep_their_places() {
    for (place, command) in commands().iter().enumerate() {
        assert_eq!(usize::from(command_place(command)), place, "{command}");
        assert_eq!(first_byte(command), command_place(command), "{command}");
    }
    for (place, event) in events().iter().enumerate() {
        assert_eq!(usize::from(event_place(event)), place, "{event}");
        assert_eq!(first_byte(event), event_place(event), "{event}");
        assert!(event.to_string().starts_with(event.kind()), "{event}");
    }
    assert_eq!((commands().len(), events().len()), (17, 25), "a new variant has no sample");
}

#[test]
fn variants_of_small_enums_of_the_query_side_keep_their_places() {
    let (on, to, held) = (NodeId(1), NodeId(2), AssignmentEpoch(1));
    in_order(&changes());
    in_order(&actions());
    in_order(&steps());
    in_order(&results());
    in_order(&timeouts());
    in_order(&CHECKERS);
    in_order(&[Item::Channel(Shard(0)), Item::Segment(SegmentId(0))]);
    in_order(&[Place::Loading { on }, Place::Serving { on }, Place::Moving { from: on, held, to }]);
    in_order(&[
        FailureKind::Other,
        FailureKind::Exhausted,
        FailureKind::Missing,
        FailureKind::Late,
    ]);
    in_order(&[LoadStatus::Loading, LoadStatus::Loaded]);
    in_order(&[Priority::High, Priority::Low]);
    in_order(&[ReplicaPhase::Joining, ReplicaPhase::Serving, ReplicaPhase::Retiring]);
    in_order(&[Members::Whole, Members::Listed(Vec::new())]);
    in_order(&[SegmentLevel::L0, SegmentLevel::L1, SegmentLevel::L2]);
    in_order(&[IndexState::None, IndexState::Building, IndexState::Built]);
}

/// Why a load failed, and what a segment waits for, is kept in events and hashed: other words for
/// the same would make members of two versions differ.
#[test]
fn words_that_the_state_keeps_stay_as_they_are() {
    let (collection, segment) = (CollectionId(1), SegmentId(2));
    let group = GroupName::new("g").unwrap();
    let parameter = QueryRejection::Parameter {
        field: "replica_number",
        value: "9".to_string(),
        allowed: "1 to 8".to_string(),
    };
    let rejections = [
        (QueryRejection::GroupNotFound { group: group.clone() }, "resource group \"g\" is unknown"),
        (
            QueryRejection::GroupNodesNotEnough { group: group.clone(), needed: 3, present: 1 },
            "resource group \"g\" has 1 nodes, and 3 are needed",
        ),
        (
            QueryRejection::StreamingNodesNotEnough { needed: 3, present: 1 },
            "3 streaming nodes are needed for as many replicas, and there are 1",
        ),
        (parameter, "replica_number = 9: 1 to 8"),
        (
            QueryRejection::SegmentTooLarge {
                collection,
                segment,
                bytes: 9,
                group: group.clone(),
                largest: 4,
            },
            "collection 1 cannot be loaded: segment 2 needs 9 bytes, and the largest node of \
             resource group \"g\" may use 4",
        ),
        (
            QueryRejection::MemoryNotEnough {
                collection,
                replicas: 2,
                needed: 9,
                group,
                usable: 8,
                free: 4,
                largest: 3,
            },
            "collection 1 cannot be loaded: it needs 9 bytes (replicas: 2, each on nodes of its \
             own), and of the 8 that the nodes of resource group \"g\" may use 4 are neither in \
             use nor promised to other loads, at most 3 on one node; release something there, or \
             add nodes",
        ),
    ];
    for (rejection, words) in rejections {
        assert_eq!(rejection.to_string(), words);
    }
    let keys = [ItemKey::segment(ReplicaId(3), segment), ItemKey::channel(ReplicaId(3), Shard(4))];
    assert_eq!(keys.map(|key| key.to_string()), ["segment 2 of r3", "shard 4 of r3"]);
}
