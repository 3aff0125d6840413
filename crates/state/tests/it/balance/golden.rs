//! Golden bytes of level 4: commands, events and tables about balance. See `tests/golden`.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::build::{text, worker};
use crate::golden::{first_byte, golden, in_order, keeps_its_bytes, kept_snapshot};
use state::State;
use state::codec;
use state::command::{Command, Request};
use state::epoch::{AssignmentEpoch, NodeEpoch, Revision, Timestamp};
use state::event::Event;
use state::ids::{CollectionId, NodeId, ReplicaId, SegmentId, Shard};
use state::items::ItemKey;
use state::node::NodeRef;
use state::overrides::command::BalanceCommand;
use state::overrides::event::{BalanceEvent, Ended};
use state::overrides::pause::{Pause, PauseRequest};
use state::overrides::pin::{Pin, PinRequest};
use state::overrides::plan::{KeptPlan, Plan, PlanId, PlannedMove};
use state::overrides::reason::Deed;
use state::overrides::switch::Checker;
use state::serving::command::QueryCommand;

const NODE: NodeRef = NodeRef { node: NodeId(7), epoch: NodeEpoch(300) };
const ITEM: ItemKey = ItemKey::segment(ReplicaId(300), SegmentId(1 << 40));
const CHANNEL: ItemKey = ItemKey::channel(ReplicaId(300), Shard(2));
const UNTIL: Timestamp = Timestamp(1_700_000_000_000);

fn plan() -> Plan {
    Plan {
        basis: Revision(299),
        drains: Vec::from([worker("q1")]),
        settings: BTreeMap::from([(text("balancer"), text("score"))]),
        moves: Vec::from([PlannedMove {
            key: ITEM,
            guard: AssignmentEpoch(0x0002_0000_0000_0005),
            from: NodeId(7),
            to: NodeId(300),
        }]),
    }
}

/// In the order of the variants.
fn commands() -> Vec<BalanceCommand> {
    let (owner, reason) = (text("operator"), text("hot"));
    let items = || Vec::from([CHANNEL, ITEM]);
    Vec::from([
        BalanceCommand::Pin(PinRequest {
            items: items(),
            worker: worker("q1"),
            owner: owner.clone(),
            reason: reason.clone(),
            until: UNTIL,
            stays: true,
        }),
        BalanceCommand::Unpin { items: items() },
        BalanceCommand::Pause(PauseRequest {
            checker: Checker::Balance,
            owner: owner.clone(),
            reason,
            until: Some(UNTIL),
        }),
        BalanceCommand::Resume { checker: Checker::Leader },
        BalanceCommand::LoadsObserved { loads: Vec::from([(NODE, 1 << 36)]) },
        BalanceCommand::KeepPlan { plan: plan(), owner: owner.clone() },
        BalanceCommand::FollowPlan { plan: PlanId([0xab; 16]), owner },
        BalanceCommand::Expire,
    ])
}

/// In the order of the variants.
fn events() -> Vec<BalanceEvent> {
    let (owner, reason, since) = (text("operator"), text("hot"), Timestamp(1_000));
    let pin = Pin {
        worker: worker("q1"),
        owner: owner.clone(),
        reason: reason.clone(),
        since,
        until: UNTIL,
        stays: false,
    };
    let pause = Pause { owner: owner.clone(), reason, since, until: None };
    let (items, id) = (Vec::from([CHANNEL, ITEM]), PlanId([0xab; 16]));
    Vec::from([
        BalanceEvent::ItemsPinned { items: items.clone(), pin: Arc::new(pin) },
        BalanceEvent::ItemsUnpinned { items, why: Ended::Done },
        BalanceEvent::CheckerPaused { checker: Checker::Balance, pause: Arc::new(pause) },
        BalanceEvent::CheckerResumed { checker: Checker::Balance, why: Ended::Expired },
        BalanceEvent::LoadsChanged { loads: Vec::from([(NodeId(7), 1 << 36)]) },
        BalanceEvent::PlanKept {
            plan: id,
            kept: Arc::new(KeptPlan { plan: plan(), owner, at: since }),
        },
        BalanceEvent::PlanFollowed { plan: id },
        BalanceEvent::PlanForgotten { plan: id },
    ])
}

#[test]
fn every_balance_command_keeps_its_bytes() {
    let request = |command| Request {
        actor: text("operator"),
        retry: None,
        command: Command::Balance(command),
    };
    let requests: Vec<Request> = commands().into_iter().map(request).collect();
    let fresh = requests.iter().map(|one| codec::encode_batch(core::slice::from_ref(one)));
    let kept = golden("commands-level-4", &fresh.collect::<Vec<_>>());
    assert_eq!(kept.len(), requests.len());
    for (bytes, request) in kept.iter().zip(&requests) {
        let decoded = codec::decode_batch(bytes).unwrap();
        assert_eq!(decoded, core::slice::from_ref(request), "{}", request.command);
        assert_eq!(codec::encode_batch(&decoded), *bytes, "{}", request.command);
    }
}

#[test]
fn every_balance_event_keeps_its_bytes() {
    keeps_its_bytes("record-level-4", events().into_iter().map(Event::Balance).collect());
}

#[test]
fn reasons_keep_their_bytes() {
    let release = QueryCommand::Release { collection: CollectionId(7), partitions: Vec::new() };
    let deeds = [
        Deed::SetStopping { node: NODE },
        Deed::Freeze { name: worker("q1") },
        Deed::Query(Box::new(release)),
    ];
    let requests = deeds.map(|deed| Request {
        actor: text("operator"),
        retry: None,
        command: Command::Balance(BalanceCommand::GiveReason { reason: text("hot"), deed }),
    });
    let fresh = [codec::encode_batch(&requests)];
    assert_eq!(golden("command-GiveReason", &fresh), fresh);
    assert_eq!(codec::decode_batch(&fresh[0]).unwrap(), requests);
    let given = BalanceEvent::ReasonGiven { reason: text("hot") };
    keeps_its_bytes("record-reason", Vec::from([Event::Balance(given)]));
}

#[test]
fn variants_about_balance_keep_their_places() {
    in_order(&commands());
    in_order(&events());
    in_order(&[Ended::Asked, Ended::Expired, Ended::Done]);
    assert_eq!(first_byte(&Command::Balance(BalanceCommand::Expire)), 25);
    let forgotten = BalanceEvent::PlanForgotten { plan: PlanId([0; 16]) };
    assert_eq!(first_byte(&Event::Balance(forgotten)), 29);
    for event in events() {
        assert!(event.to_string().starts_with(event.kind()), "{event}");
    }
}

/// A plan is known by this hash outside the group, too: it never changes.
#[test]
fn the_hash_of_a_plan_is_fixed() {
    let hash = [plan().id().0.to_vec()];
    assert_eq!(golden("plan-hash", &hash), hash);
    let other = Plan { basis: Revision(300), ..plan() };
    assert_ne!(other.id(), plan().id());
}

/// Something in every table of level 4.
#[test]
fn a_snapshot_of_level_4_keeps_its_bytes() {
    let full = |state: &State| {
        state::internals::query_records(state).empty()
            == [
                &crate::query::publishing::TABLES[..],
                &crate::query::level_9::TABLES,
                &crate::query::retired::TABLES,
                &crate::query::rewrites::TABLES,
            ]
            .concat()
    };
    let state = kept_snapshot("snapshot-level-4");
    assert!(full(&state));
}
