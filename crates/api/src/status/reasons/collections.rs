//! The errors about collections and resource groups.

errors! {
    COLLECTIONS "Collections"
    "These also carry `code` in their metadata, the number that Milvus clients know. Milvus' \
     other numbers do not occur.";

    "COLLECTION_NOT_FOUND" NotFound = 100:
        "The collection is not in Quorate's catalogue.",
        "Look up the name with `quorate collection list`; outside the default database, write \
         DATABASE/NAME. A collection of Milvus appears only once Milvus has asked to load it.";

    "COLLECTION_NOT_LOADED" FailedPrecondition = 101:
        "The collection was never loaded, has been released, or its load timed out.",
        "Load it, in Milvus or with `quorate collection load COLLECTION`.";

    "TOO_MANY_LOADS" ResourceExhausted = 4:
        "This caller, or all callers together, already wait for as many [loads on \
         demand](on-demand.md) as they may.",
        "Try again shortly; our routers do that within the deadline of the search. If one router \
         needs more loads at a time, raise the setting `on_demand_loads_per_caller`.";

    "COLLECTION_NOT_FULLY_LOADED" FailedPrecondition = 103:
        "The collection is still being loaded.",
        "Try again shortly. `quorate collection progress` shows how far it is, and what it waits \
         for.";

    "ITEM_QUARANTINED" FailedPrecondition = 103:
        "A collection on demand cannot be searched, because one of its segments or channels is \
         [quarantined](quarantine.md).",
        "Run `quorate explain collection NAME` for the workers that died, and the remedy.";

    "COLLECTION_ON_RECOVERING" FailedPrecondition = 106:
        "The collection is loaded, but has no complete set of segments to serve from yet.",
        "Try again shortly. If it lasts, run `quorate explain collection NAME`.";

    "COLLECTION_STILL_LOADED" FailedPrecondition = 1100:
        "A collection cannot be dropped while it is loaded.",
        "Run `quorate collection release COLLECTION`, and drop it afterwards.";

    "COLLECTION_EXISTS" AlreadyExists = 1100:
        "A collection was to be created, but its id belongs to a different one.",
        "Take another id. To change the existing collection, rename it or put it.";

    "NOT_GARBAGE" FailedPrecondition = 1100:
        "A deletion was confirmed for a segment or a part of a channel that is in use or still \
         retained. Nothing was confirmed.",
        "List the garbage again, and delete only what is listed. If you have deleted a file that \
         is in use, put it back from a copy.";

    "GARBAGE_FULL" ResourceExhausted = 1100:
        "The change would remove more segments than the [list of garbage](garbage.md) can take.",
        "Delete and confirm what `quorate garbage list` shows, or raise the setting `garbage_max`.";

    "PARTITION_NOT_FOUND" NotFound = 200:
        "The collection has no such partition.",
        "Check the partition's name or id against `quorate collection describe COLLECTION`.";

    "PARTITION_NOT_LOADED" FailedPrecondition = 201:
        "The partition exists, but is not loaded.",
        "Load it, in Milvus or with `quorate collection load COLLECTION --partition PARTITION`.";

    "STREAMING_NODES_NOT_ENOUGH" ResourceExhausted = 12:
        "The load asks for more replicas than there are streaming nodes, and each replica needs \
         one.",
        "Start more workers with the label `streaming=true`, or ask for fewer replicas.";

    "SEGMENT_TOO_LARGE" ResourceExhausted = 12:
        "One segment of the collection needs more memory than the largest node of the resource \
         group may use.",
        "Add a node with more memory, or load the collection into a resource group that has one. \
         See [the memory check](loading.md#the-memory-check).";

    "MEMORY_NOT_ENOUGH" ResourceExhausted = 12:
        "The nodes of the resource group have too little free memory for this load, beside what \
         is in use or promised to other loads.",
        "Add query nodes, release another collection, or ask for fewer replicas. The message \
         gives the figures.";

    "REPLICA_NOT_FOUND" NotFound = 400:
        "There is no replica with this id.",
        "Look up the id with `quorate replica list`.";

    "CHANNEL_NOT_FOUND" NotFound = 500:
        "The collection has no such channel, or the node that you named does not serve it.",
        "See the channels and their nodes with `quorate collection leaders COLLECTION --all`.";

    "CHANNEL_NOT_AVAILABLE" Unavailable = 503:
        "No replica can serve this shard right now, as after the loss of a query node.",
        "Try again shortly. If it lasts, run `quorate explain collection NAME`.";

    "CHANNEL_LACK" FailedPrecondition = 501:
        "You compared two query nodes, and the second lacks a channel that the first serves.",
        "If you are moving work from the first to the second, wait for that to finish, and \
         compare again.";

    "CHANNEL_TAKEN" InvalidArgument = 1100:
        "The catalogue names a channel that belongs to another collection.",
        "Give the channel a name that no other collection uses.";

    "SEGMENT_NOT_FOUND" NotFound = 600:
        "The collection has no such segment, or the node that you named does not serve it. It may \
         have been compacted away or moved.",
        "See the segments and their nodes with `quorate collection segments COLLECTION`.";

    "SEGMENT_NOT_LOADED" FailedPrecondition = 601:
        "The segment exists, but no node has loaded it.",
        "Run `quorate explain segment SEGMENT --collection COLLECTION` to see why.";

    "SEGMENT_LACK" FailedPrecondition = 602:
        "You compared two query nodes, and the second lacks a segment that the first serves.",
        "If you are moving work from the first to the second, wait for that to finish, and \
         compare again.";

    "NODE_NOT_FOUND" NotFound = 901:
        "There is no such query node, or it does not belong to the replica in question.",
        "Look up the nodes with `quorate node list`, and those of each replica with `quorate \
         replica list`.";

    "NODE_NOT_AVAILABLE" FailedPrecondition = 905:
        "The node that you named is unknown, down or draining.",
        "Choose a node that `quorate node list` shows as up.";

    "PIN_REFUSED" FailedPrecondition = 905:
        "The worker may not have this segment or channel. The message says why.",
        "Choose another worker, or leave out `--to` to let the planner choose.";

    "RESOURCE_GROUP_NOT_FOUND" NotFound = 300:
        "There is no resource group of this name.",
        "Look up the name with `quorate rg list`, or create the group with `quorate rg create \
         NAME`.";

    "RESOURCE_GROUP_EXISTS" AlreadyExists = 301:
        "A resource group of this name exists already, with other settings.",
        "Choose another name, or change that group with `quorate rg update NAME`.";

    "RESOURCE_GROUP_LIMIT" ResourceExhausted = 302:
        "There are as many resource groups as are allowed.",
        "Drop one that you no longer need, with `quorate rg drop NAME`.";

    "RESOURCE_GROUP_CONFIG" InvalidArgument = 303:
        "The settings of the resource group contradict each other, or name a group that does not \
         exist.",
        "Correct what the message names. For example, `--limits` may not be below `--requests`.";

    "RESOURCE_GROUP_NODES_NOT_ENOUGH" FailedPrecondition = 304:
        "The resource group has fewer nodes than this request needs. Each replica of a collection \
         needs a node of its own.",
        "Start more query nodes, move some there with `quorate rg transfer-node FROM TO`, or ask \
         for fewer.";

    "RESOURCE_GROUP_IN_USE" FailedPrecondition = 1100:
        "The resource group cannot be dropped, because it is still in use, another group names \
         it, or it is the default group.",
        "Remove the use that the message names, and drop it afterwards. The default group always \
         stays.";

    "PARAMETER" InvalidArgument ["contradicts_load"] = 1100:
        "A value of the request is not allowed. If the metadata has `contradicts_load`, it is \
         refused only because the collection is loaded differently at present.",
        "Correct the value that the message names. With `contradicts_load`, release the \
         collection first, or change its replicas with `quorate collection update COLLECTION \
         --replicas N`.";

    "CATALOG" InvalidArgument = 1100:
        "The change does not fit the catalogue. The message names the collection and the problem.",
        "Correct the [catalogue](catalogue.md) that you sent. `quorate collection put --file FILE \
         --dry-run` shows what a file would change.";

    "OUT_OF_SEQUENCE" Aborted = 1100:
        "A writer's [publication of segments](rows.md#seal) does not have the next sequence \
         number. It arrived late, or the one before it was not accepted.",
        "Do not retry it. Read the channel's segments and position again, to learn what was \
         published, before you write more.";

    "WRONG_POSITION" FailedPrecondition = 1100:
        "A writer's [publication of segments](rows.md#seal) does not begin where the channel's \
         segments end, so rows would be lost or count twice.",
        "Do not retry it. Correct the writer: it must read from the position in its directive, and \
         then from the one that it has last published.";

    "SEGMENT_GONE" FailedPrecondition = 1100:
        "A put or a publication would [replace a segment](rows.md#rewrite-or-move-rows) that \
         somebody else has removed, so its rows could count twice. Nothing was changed.",
        "List the segments again, and repeat the work on those that are there now.";

    "PLAN_GONE" NotFound = 1100:
        "The group no longer keeps this plan. It was applied, is over an hour old, or a setting \
         that it names has changed.",
        "Make a new one with `quorate balance plan`.";

    "PLAN_STALE" FailedPrecondition = 1100:
        "Something that the plan would move has changed since the plan was made. The message \
         names the first such change.",
        "Make a new one with `quorate balance plan`.";

    "UNKNOWN_CHECKER" NotFound = 5:
        "The planner has no stage with this number.",
        "Look it up with `quorate checker list`.";

    "METRIC_NOT_FOUND" InvalidArgument = 1200:
        "There is no report of this name.",
        "Give `quorate balance report NAME` one of the names that the message lists.";
}
