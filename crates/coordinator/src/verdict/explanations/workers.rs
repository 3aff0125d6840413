//! What the reasons about workers and the collections that they serve mean, and what to do about
//! each.

use crate::manual::Explanation;

pub(crate) const COLLECTION_UNREADABLE: Explanation = Explanation {
    meaning: "A collection is loaded, but none of its replicas can answer a search. Usually a \
        query node has died, and its segments are being loaded elsewhere.",
    advice: "Run `quorate explain collection NAME`, which says what is missing and what it waits \
        for. If nodes or memory are lacking, start more query nodes.",
};

pub(crate) const REPLICA_WITHOUT_NODE: Explanation = Explanation {
    meaning: "A replica has no query node, because its resource group has fewer nodes than the \
        collection has replicas there.",
    advice: "Start a query node for the resource group that the finding names, or move one there \
        with `quorate rg transfer-node FROM TO`. Or ask for fewer replicas with `quorate \
        collection update COLLECTION --replicas N`.",
};

pub(crate) const CHANNELS_WITHOUT_NODE: Explanation = Explanation {
    meaning: "Some data channels are not assigned to any worker, so nothing consumes them. This \
        concerns Quorate's own workers, not Milvus' data nodes.",
    advice: "Run `quorate explain channel NAME` for the channel that the finding names. Usually \
        no data worker is up, or all of them are draining or frozen; `quorate node list` shows \
        that.",
};

pub(crate) const WORKER_CONTESTED: Explanation = Explanation {
    meaning: "Two processes claim the same worker name or address. One has displaced the other \
        three times in 200 s, or is being refused. A single worker that crashes in a loop looks \
        the same.",
    advice: "Give each worker a name and an address of its own. If there is only one such \
        process, read its log to see why it keeps restarting.",
};

pub(crate) const WORKER_SILENT: Explanation = Explanation {
    meaning: "A worker has not reported for more than a third of its session's lifetime, the \
        setting `ttl_ms`.",
    advice: "Check its process and its network. If it stays silent, its session ends and other \
        workers take over by themselves.",
};

pub(crate) const WORKER_RESTARTING: Explanation = Explanation {
    meaning: "A query worker has announced a restart and has left. Its segments and channels wait \
        for it, at most for the setting `restart_wait_max_ms`.",
    advice: "Start it again under the same name. If it does not come back in time, its work is \
        placed on other nodes. See [restart workers](availability.md#restart-workers).",
};

pub(crate) const REPLICA_INCOMPLETE: Explanation = Explanation {
    meaning: "One replica of a collection cannot answer searches, but another can. That is normal \
        for a while after a query node is lost.",
    advice: "Do not stop further query nodes until the warning is gone. If it lasts, `quorate \
        explain collection NAME` says what the replica waits for.",
};

pub(crate) const REPLICAS_SHARE_ZONE: Explanation = Explanation {
    meaning: "The setting `zone_label` asks for replicas in separate zones, but two replicas of a \
        collection use the same zone, or one uses a node without that label.",
    advice: "Give every query node the label. Make sure that each replica has a zone in its \
        resource group with a quarter more memory than it needs. The copies then move by \
        themselves. See [zones](availability.md#zones).",
};

pub(crate) const LOAD_FAILING: Explanation = Explanation {
    meaning: "A query node has failed to load a segment or channel of a collection. Quorate keeps \
        trying, on other nodes too.",
    advice: "The finding quotes the node's error, and `quorate explain collection NAME` says \
        more. Look for a node that is out of memory, or for files that are missing from the \
        object store.",
};

pub(crate) const WORKER_DEAD: Explanation = Explanation {
    meaning: "A worker's session ended in the last hour without a proper goodbye, and no worker \
        of that name has come back.",
    advice: "Read its log, and start it again. If it is gone for good, do nothing: the warning \
        ends an hour after its death, or sooner if the member restarts.",
};
