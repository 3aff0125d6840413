//! Which events are notable, and how they are told.

use std::collections::BTreeMap;

use coordinator::history::ended::{EndedSessions, resumes};
use milvus_guard::notes;
use state::State;
use state::calendar::ClockChange;
use state::channel::ReleaseCause;
use state::event::{Event, EventRecord};
use state::ids::{CollectionId, NodeId};
use state::items::decision::ItemAction;
use state::keys::KeysEvent;
use state::keys::milvus::diary::{Happening, TroubleKind};
use state::node::{DownCause, Registration};
use state::overrides::event::BalanceEvent;
use state::serving::event::{PlacedItem, QueryEvent};

use super::{Rank, noted};
use crate::past::diff::{counted, item_name};

pub(super) struct Sentence {
    pub(super) kind: &'static str,
    pub(super) rank: Rank,
    pub(super) text: String,
}

/// A restart moves the clock forward by the time that it took, and less than a second is drift.
fn is_set(by_ms: i64, cause: ClockChange) -> bool {
    by_ms <= -1_000 || (by_ms >= 1_000 && cause != ClockChange::Restart)
}

/// Events have only ids.
pub(super) struct Names<'a> {
    pub(super) sessions: &'a BTreeMap<NodeId, Registration>,
    pub(super) present: &'a State,
    pub(super) ended: &'a EndedSessions,
}

impl Names<'_> {
    /// What happened, if it is notable whoever caused it.
    pub(super) fn tell(&self, record: &EventRecord, event: &Event) -> Option<Sentence> {
        let (kind, rank, text) = match event {
            Event::Keys(KeysEvent::MilvusNoted(note)) => {
                let (rank, write) = (rank_of(&note.what)?, record.events.iter().filter_map(noted));
                ("milvus", rank, notes::notable(&note.what, write, self.present.keys())?)
            }
            Event::Keys(event) => return of_lost_rows(event),
            Event::Query(event) => return self.of_serving(event),
            Event::LeaderStarted { member, .. } => {
                ("leader", Rank::Warning, format!("member {} became the leader", member.0))
            }
            Event::ClockSet { by_ms, cause, .. } if is_set(*by_ms, *cause) => {
                ("leader", Rank::Warning, format!("the clock moved by {:+} s", by_ms / 1_000))
            }
            Event::NodeCameUp { registration: Registration { role, name, .. }, .. } => {
                let is_back = record.events.iter().any(|it| self.resumes(record, it) == Some(true));
                let how = if is_back { "registered again" } else { "came up" };
                ("node", Rank::Info, format!("{role} node {name} {how}"))
            }
            Event::NodeBeganStopping { node } => {
                ("node", Rank::Info, format!("{} began to drain", self.node(node.node)))
            }
            Event::NodeWentDown { node, cause } => {
                let (rank, how) = match cause {
                    DownCause::Expired => (Rank::Error, "fell silent, and its session expired"),
                    DownCause::Exited => (Rank::Error, "crashed or was killed"),
                    DownCause::Replaced => match self.resumes(record, event) {
                        Some(true) => return None,
                        Some(false) => (Rank::Warning, "was replaced by another process"),
                        None => (Rank::Warning, "restarted, or gave up its session"),
                    },
                    DownCause::Revoked => (Rank::Info, "left"),
                };
                ("node", rank, format!("{} {how}", self.node(node.node)))
            }
            Event::ChannelPlaced { channel, to, .. } => {
                ("move", Rank::Routine, format!("channel {channel} went to {}", self.node(to.node)))
            }
            Event::WatchFailed { channel, node, reason, .. } => {
                let node = self.node(node.node);
                ("move", Rank::Warning, format!("{node} failed to watch {channel}: {reason}"))
            }
            _ => return None,
        };
        Some(Sentence { kind, rank, text })
    }

    /// What a person did, where the words of the command say it poorly.
    pub(super) fn asked(&self, record: &EventRecord, event: &Event) -> Option<String> {
        Some(match event {
            Event::NodeWentDown { node, .. } => format!("{} was revoked", self.node(node.node)),
            Event::NodeStoppedStopping { node } => {
                format!("the drain of {} was cancelled", self.node(node.node))
            }
            Event::PolicyChanged { .. } | Event::ChoiceChanged { .. } => {
                format!(
                    "settings were changed: {}",
                    record.caused_by.as_str().strip_prefix("SetPolicy ")?
                )
            }
            Event::ReleaseStarted { channel, cause: ReleaseCause::Requested, .. } => {
                format!("channel {channel} was released")
            }
            Event::Keys(KeysEvent::KeysDeleted { count: count @ 2.., keys, .. }) => {
                format!("{count} keys were deleted, among them {}", keys.first()?)
            }
            Event::Keys(KeysEvent::KeysReverted { done, .. }) => {
                format!("an undo of {} changed {}", done.subject, counted(done.count, "key"))
            }
            Event::Keys(KeysEvent::MilvusLossAccepted { .. }) => {
                String::from("the loss of Milvus' keys was accepted")
            }
            Event::Keys(KeysEvent::MilvusAllowed { is_open: true }) => {
                String::from("a new Milvus was allowed to start")
            }
            Event::Keys(KeysEvent::MilvusAllowedAt { root_path }) => {
                format!("a new Milvus was allowed to start under {root_path}")
            }
            Event::NodeFroze { name } => format!("node {name} was frozen"),
            Event::NodeThawed { name } => format!("node {name} was thawed"),
            Event::LevelRaised { level } => format!("the group was raised to level {level}"),
            Event::Query(QueryEvent::LoadChanged { load }) => {
                let replicas = counted(load.replica_number, "replica");
                format!("{} is to be loaded with {replicas}", self.collection(load.collection))
            }
            Event::Query(QueryEvent::GroupPut { name, config }) => {
                format!("resource group {name} was set to {config}")
            }
            Event::Query(QueryEvent::GroupDropped { name }) => {
                format!("resource group {name} was dropped")
            }
            Event::Query(QueryEvent::SwitchSet { checker, active, .. }) => {
                format!("the {checker} checker was turned {}", if *active { "on" } else { "off" })
            }
            Event::Balance(BalanceEvent::CheckerPaused { checker, .. }) => {
                format!("the {checker} checker was paused")
            }
            Event::Balance(BalanceEvent::CheckerResumed { checker, .. }) => {
                format!("the {checker} checker was resumed")
            }
            Event::Balance(BalanceEvent::ItemsPinned { items, pin }) => {
                format!("{} pinned to node {}", counted(items.len(), "item"), pin.worker)
            }
            _ => return None,
        })
    }

    fn of_serving(&self, event: &QueryEvent) -> Option<Sentence> {
        let (kind, rank, text) = match event {
            QueryEvent::CollectionLoaded { collection } => {
                ("load", Rank::Info, format!("{} finished loading", self.collection(*collection)))
            }
            QueryEvent::CollectionReleased { collection } => {
                ("load", Rank::Info, format!("{} was released", self.collection(*collection)))
            }
            QueryEvent::LoadFailed { collection, reason } => {
                let collection = self.collection(*collection);
                ("load", Rank::Error, format!("{collection} failed to load: {reason}"))
            }
            QueryEvent::ItemFailed { key, node, reason, .. } => {
                let node = self.node(*node);
                ("load", Rank::Warning, format!("{node} failed to load {key}: {reason}"))
            }
            QueryEvent::ItemQuarantined { item, .. } => {
                let (item, collection) = (item.item, self.collection(item.collection));
                ("load", Rank::Error, format!("{item} of {collection} was quarantined"))
            }
            QueryEvent::ItemsPlaced { items, .. } => ("move", Rank::Routine, self.placed(items)?),
            _ => return None,
        };
        Some(Sentence { kind, rank, text })
    }

    fn placed(&self, items: &[PlacedItem]) -> Option<String> {
        let first = items.first()?;
        let what = item_name(self.present, first.key);
        let how = match first.action {
            ItemAction::Assign { to } => format!("was assigned to {}", self.node(to)),
            ItemAction::Move { from, to } => {
                let (from, to) = (self.node(from), self.node(to));
                format!("began to move from {from} to {to} ({})", first.cause)
            }
            ItemAction::Reload { on } => format!("began to reload on {}", self.node(on)),
            ItemAction::Cancel { .. } => String::from("had its load cancelled"),
        };
        Some(match items.len() {
            1 => format!("{what} {how}"),
            count => format!("{what} {how}, one of {count} placements"),
        })
    }

    /// Whether this event ends a session whose process begins another in the same record.
    fn resumes(&self, record: &EventRecord, event: &Event) -> Option<bool> {
        let Event::NodeWentDown { node, .. } = event else { return None };
        resumes(record, &self.registration(node.node)?)
    }

    fn registration(&self, id: NodeId) -> Option<Registration> {
        let known = self.sessions.get(&id).or_else(|| Some(&self.present.node(id)?.registration));
        known.cloned().or_else(|| Some(self.ended.find(|it| it.node == id)?.registration))
    }

    fn node(&self, id: NodeId) -> String {
        let name = self.registration(id).map(|it| it.name);
        name.map_or_else(|| format!("node {}", id.0), |name| format!("node {name}"))
    }

    fn collection(&self, id: CollectionId) -> String {
        let name = self.present.collection(id).map(|collection| collection.name.to_string());
        format!("collection {}", name.unwrap_or_else(|| id.0.to_string()))
    }
}

fn of_lost_rows(event: &KeysEvent) -> Option<Sentence> {
    let on_request = |root, what: String| {
        let advice = "if by mistake, stop Milvus now and copy its files";
        (Rank::Warning, format!("Milvus {root}: {what} ({advice})"))
    };
    let (rank, text) = match event {
        KeysEvent::MilvusKeysLost { count, loss, .. } if loss.collection.is_empty() => {
            (Rank::Error, format!("Milvus lost {} to a delete", counted(*count, "key")))
        }
        KeysEvent::MilvusKeysLost { count, loss, .. } => {
            let (name, keys) = (&loss.collection, counted(*count, "key"));
            (Rank::Error, format!("Milvus collection {name} lost {keys} to a delete"))
        }
        KeysEvent::MilvusLogLost { root, count, .. } => {
            let keys = counted(*count, "key");
            (Rank::Error, format!("Milvus {root}: Woodpecker's logs lost {keys} to a delete"))
        }
        KeysEvent::MilvusCollectionDropped { root, name } => {
            on_request(root, format!("collection {name} was dropped"))
        }
        KeysEvent::MilvusRowsDropped { root, collection, partition: Some(name) } => {
            on_request(root, format!("partition {name} of collection {collection} was dropped"))
        }
        KeysEvent::MilvusRowsDropped { root, collection, partition: None } => {
            on_request(root, format!("collection {collection} was truncated"))
        }
        _ => return None,
    };
    Some(Sentence { kind: "keys", rank, text })
}

fn rank_of(what: &Happening) -> Option<Rank> {
    Some(match what {
        Happening::Ended { .. } if milvus_guard::notes::is_loss(what) => Rank::Error,
        Happening::Started { .. } | Happening::Ended { .. } => Rank::Info,
        Happening::ChannelChanged { .. } | Happening::ChannelRemoved { .. } => Rank::Routine,
        Happening::Trouble(trouble) => match trouble.kind {
            TroubleKind::DiskStall => Rank::Warning,
            // The new leader has a mark already.
            TroubleKind::LeaderChange => return None,
        },
    })
}
