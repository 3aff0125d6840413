//! The sealed segments that are served. Which index one is searched with is asked of its node: the
//! catalogue only knows that there is one.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use proto::milvus::query::{GetSegmentInfoResponse, SegmentInfo};
use state::State;
use state::catalog::Segment;
use state::ids::{CollectionId, ReplicaId, SegmentId};

use super::holder;
use crate::cluster::Cluster;
use crate::found::{Found, id, wire};
use crate::host::Host;
use crate::session::{is_served, nodes};
use crate::status::success;

/// The state of a segment in the words of Milvus.
const SEALED: i32 = 3;

impl<H: Host> Cluster<H> {
    pub(crate) async fn served_segments(&self, of: i64, asked: &[i64]) -> GetSegmentInfoResponse {
        let (state, collection) = (self.host.state(), CollectionId(id(of)));
        let mut infos = served(&state, collection, &asked.iter().copied().collect());
        let holders: BTreeSet<i64> = infos.iter().flat_map(|it| &it.node_ids).copied().collect();
        let holders = nodes(&state).filter(|(node, server)| {
            holders.contains(&server.0) && is_served(node.registration.version.as_str())
        });
        let questions = holders.map(|(node, server)| async move {
            let found = self.distribution(node.registration.address.as_str(), server).await;
            Some((server.0, found.ok()?))
        });
        let answers = join_all(questions.collect::<Vec<_>>()).await;
        let found: BTreeMap<i64, Found> = answers.into_iter().flatten().collect();
        for info in &mut infos {
            let key = (collection, SegmentId(id(info.segment_id)));
            let held = info.node_ids.iter().find_map(|node| found.get(node)?.segments.get(&key));
            // There is room for one, and that of the vectors is the one that people look for.
            let index = held.and_then(|held| held.indexes.iter().max_by_key(|it| it.has_metric));
            if let Some(index) = index {
                (info.index_name, info.index_id) = (index.name.clone(), index.index_id);
            }
        }
        GetSegmentInfoResponse { status: success(), infos }
    }
}

fn served(state: &State, collection: CollectionId, asked: &BTreeSet<i64>) -> Vec<SegmentInfo> {
    let replicas = state.load(collection).map(|load| load.replicas.clone()).unwrap_or_default();
    let wanted = |segment: &SegmentId| asked.is_empty() || asked.contains(&wire(segment.0));
    let info = |(segment, found): (SegmentId, &Segment)| {
        let holds = |replica: &ReplicaId| Some((*replica, holder(state, *replica, segment)?));
        let held: Vec<(ReplicaId, i64)> = replicas.iter().filter_map(holds).collect();
        let node_id = held.first().map(|(_, node)| *node)?;
        let channel = state.collection(collection)?.channel_of(found.shard)?;
        Some(SegmentInfo {
            segment_id: wire(segment.0),
            collection_id: wire(collection.0),
            partition_id: wire(found.partition.0),
            node_id,
            mem_size: wire(found.bytes),
            num_rows: wire(found.rows),
            dm_channel: channel.to_string(),
            segment_state: SEALED,
            replica_ids: held.iter().map(|(replica, _)| wire(replica.0)).collect(),
            node_ids: held.iter().map(|(_, node)| *node).collect(),
            ..SegmentInfo::default()
        })
    };
    let found = state.segments_of(collection).filter(|(segment, _)| wanted(segment));
    found.filter_map(info).collect()
}
