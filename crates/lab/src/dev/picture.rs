//! What `dev` shows: the group at one moment, gathered from every member and one list of nodes.
//! Asks for what members have applied, so that it works without a quorum too.

use client::proto::{Consistency, ListCollectionsRequest, LoadStatus, ReadOptions, Role};
use console::render;

use crate::group::Group;

/// The group at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Picture {
    pub(super) members: Vec<Member>,
    pub(super) leader: u64,
    pub(super) term: u64,
    pub(super) revision: u64,
    pub(super) nodes: Vec<Node>,
    pub(super) channels: Channels,
    pub(super) loads: Loads,
    /// Those that are or were being loaded, unfinished ones first.
    pub(super) collections: Vec<Collection>,
}

/// One coordinator.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) member: u64,
    pub(super) address: String,
    /// `down` when it does not answer.
    pub(super) state: &'static str,
    pub(super) applied: u64,
    pub(super) last_log: u64,
}

/// One worker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) node_id: u64,
    pub(super) status: &'static str,
    pub(super) to_watch: u32,
    pub(super) watched: u32,
    pub(super) to_release: u32,
    /// What it serves, if it is a query node.
    pub(super) items: Option<Items>,
}

/// Channels and segments of a query node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Items {
    pub(super) channels: u32,
    pub(super) segments: u32,
    /// Of these.
    pub(super) loading: u32,
    pub(super) used_bytes: u64,
    pub(super) memory_bytes: u64,
}

/// What the query side has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Loads {
    pub(super) collections: u64,
    pub(super) loading: u64,
    pub(super) loaded: u64,
}

/// One collection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Collection {
    pub(super) name: String,
    pub(super) loaded: bool,
    pub(super) percent: u32,
    pub(super) replicas: u32,
    pub(super) readable: bool,
}

/// Channels by phase.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Channels {
    pub(super) total: u32,
    pub(super) buffered: u32,
    pub(super) to_watch: u32,
    pub(super) watched: u32,
    pub(super) to_release: u32,
}

impl Picture {
    /// Asks everyone at once.
    pub(super) async fn take(group: &Group) -> Self {
        let statuses = group.coordinators.iter().map(|one| group.status_of(one.member));
        let statuses = futures::future::join_all(statuses).await;
        let mut picture = Self::default();
        for (coordinator, status) in group.coordinators.iter().zip(statuses) {
            let mut member = Member {
                member: coordinator.member,
                address: coordinator.client_address.clone(),
                state: "down",
                ..Member::default()
            };
            if let Some(status) = status {
                let header = status.header.unwrap_or_default();
                member.state = render::member_state(status.state);
                member.applied = header.index;
                member.last_log = status.last_log_index;
                if header.revision >= picture.revision {
                    picture.revision = header.revision;
                    picture.channels = Channels {
                        total: status.channels,
                        buffered: status.channels_buffered,
                        to_watch: status.channels_to_watch,
                        watched: status.channels_watched,
                        to_release: status.channels_to_release,
                    };
                    picture.loads = Loads {
                        collections: status.collections,
                        loading: status.collections_loading,
                        loaded: status.collections_loaded,
                    };
                }
                if header.term >= picture.term && header.leader != 0 {
                    (picture.term, picture.leader) = (header.term, header.leader);
                }
            }
            picture.members.push(member);
        }
        picture.nodes = nodes(group).await;
        if picture.loads.collections > 0 {
            picture.collections = collections(group).await;
        }
        picture
    }
}

async fn nodes(group: &Group) -> Vec<Node> {
    let read = ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 };
    let nodes = group.operator.all_nodes(Some(read)).await.unwrap_or_default();
    let node = |node: client::proto::Node| Node {
        items: (node.role() == Role::Query).then_some(Items {
            channels: node.query_channels,
            segments: node.segments,
            loading: node.loading,
            used_bytes: node.used_bytes,
            memory_bytes: node.memory_bytes,
        }),
        name: node.name,
        node_id: node.node_id,
        status: render::node_status(node.status),
        to_watch: node.to_watch,
        watched: node.watched,
        to_release: node.to_release,
    };
    nodes.into_iter().map(node).collect()
}

async fn collections(group: &Group) -> Vec<Collection> {
    let read = ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 };
    let request =
        ListCollectionsRequest { read: Some(read), page_size: 1000, ..Default::default() };
    let listed = group.operator.all_collections(request).await.unwrap_or_default().into_iter();
    let asked = listed.filter(|one| one.replica_number > 0);
    let mut collections: Vec<Collection> = asked
        .map(|one| Collection {
            loaded: one.status() == LoadStatus::Loaded,
            percent: one.percent,
            replicas: one.replica_number,
            readable: one.readable,
            name: one.name,
        })
        .collect();
    collections.sort_by_key(|one| one.loaded && one.readable);
    collections
}
