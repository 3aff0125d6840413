//! What `health` can find about workers and what they serve, and what each finding means.

crate::reasons! {
    Workers:

    CollectionUnreadable "collection_unreadable" Unwell {
        meaning: "A collection is loaded, but none of its replicas can answer a search. Usually a \
            query node has died, and its segments are being loaded elsewhere.",
        advice: "Run `quorate explain collection NAME`, which says what is missing and what it \
            waits for. If nodes or memory are lacking, start more query nodes.",
    }

    ReplicaWithoutNode "replica_without_node" Unwell {
        meaning: "A replica has no query node, because its resource group has fewer nodes than \
            the collection has replicas there.",
        advice: "Start a query node for the resource group that the finding names, or move one \
            there with `quorate rg transfer-node FROM TO`. Or ask for fewer replicas with \
            `quorate collection update COLLECTION --replicas N`.",
    }

    ChannelsWithoutNode "channels_without_node" Unwell {
        meaning: "Some data channels are not assigned to any worker, so nothing consumes them. \
            This concerns Quorate's own workers, not Milvus' data nodes.",
        advice: "Run `quorate explain channel NAME` for the channel that the finding names. \
            Usually no data worker is up, or all of them are draining or frozen; `quorate node \
            list` shows that.",
    }

    WorkerContested "worker_contested" Unwell {
        meaning: "Two processes claim the same worker name or address. One has displaced the \
            other three times in 200 s, or is being refused. A single worker that crashes in a \
            loop looks the same.",
        advice: "Give each worker a name and an address of its own. If there is only one such \
            process, read its log to see why it keeps restarting.",
    }

    WorkerSilent "worker_silent" Unwell {
        meaning: "A worker has not reported for more than a third of its session's lifetime, the \
            setting `ttl_ms`.",
        advice: "Check its process and its network. If it stays silent, its session ends and \
            other workers take over by themselves.",
    }

    WorkerRestarting "worker_restarting" Warning {
        meaning: "A query worker has announced a restart and has left. Its segments and channels \
            wait for it, at most for the setting `restart_wait_max_ms`.",
        advice: "Start it again under the same name. If it does not come back in time, its work \
            is placed on other nodes. See [restart workers](availability.md#restart-workers).",
    }

    ItemQuarantined "item_quarantined" Warning {
        meaning: "Query nodes die when they load this segment or channel, even when they load \
            nothing else; or writers die when they get this data channel. No node gets it for now, \
            so searches or writes that need it fail and all others go on.",
        advice: "Read the logs of the workers that the finding names. Repair the file and run \
            `quorate collection retry COLLECTION`, or replace the segment. See \
            [quarantine](quarantine.md).",
    }

    ReplicaIncomplete "replica_incomplete" Warning {
        meaning: "One replica of a collection cannot answer searches, but another can. That is \
            normal for a while after a query node is lost.",
        advice: "Do not stop further query nodes until the warning is gone. If it lasts, `quorate \
            explain collection NAME` says what the replica waits for.",
    }

    ReplicasShareZone "replicas_share_zone" Warning {
        meaning: "The setting `zone_label` asks for replicas in separate zones, but two replicas \
            of a collection use the same zone, or one uses a node without that label.",
        advice: "Give every query node the label. Make sure that each replica has a zone in its \
            resource group with a quarter more memory than it needs. The copies then move by \
            themselves. See [zones](availability.md#zones).",
    }

    LoadFailing "load_failing" Warning {
        meaning: "A query node has failed to load a segment or channel of a collection. Quorate \
            keeps trying, on other nodes too.",
        advice: "The finding quotes the node's error, and `quorate explain collection NAME` says \
            more. Look for a node that is out of memory, or for files that are missing from the \
            object store.",
    }

    OnDemandWaiting "on_demand_waiting" Warning {
        meaning: "Searches have waited for 5 s for collections that are loaded on demand, because \
            collections that are in use have all the memory. Those go on answering. Only the \
            leader reports this.",
        advice: "Add query nodes. The metric `quorate_query_memory_spare_bytes` says how much \
            memory is missing. See [loading on demand](on-demand.md).",
    }

    OnDemandRefused "on_demand_refused" Warning {
        meaning: "Within the last minute, a search could not load a collection on demand: it does \
            not fit into its resource group, or it needs more than half of the group while other \
            collections are using that memory. Only the leader reports this.",
        advice: "Add query nodes, or give the collection a resource group of its own. See \
            [loading on demand](on-demand.md#what-is-released).",
    }

    HandOffStalled "hand_off_stalled" Warning {
        meaning: "The next target of a collection has no room or has stood still for 10 s. \
            Searches go on by the current one, so shard leaders carry ever more growing rows, and \
            imported segments are not searched yet.",
        advice: "The finding says what it waits for. If that is memory, add query nodes with at \
            least the missing bytes, or release other collections.",
    }

    HandOverStalled "hand_over_stalled" Warning {
        meaning: "A channel has been moving to another query node for more than 10 s. Its present \
            leader goes on serving it, but cannot be drained meanwhile.",
        advice: "The finding says what the next leader lacks; read that node's log. After \
            `query_channel_timeout_ms`, another node is tried.",
    }

    GarbageFull "garbage_full" Warning {
        meaning: "The list of removed segments has reached 90 % of the setting `garbage_max`. \
            When it is full, compactions and drops are refused, so that no file is forgotten.",
        advice: "Check that your cleaner runs and confirms what it deletes. If it does, raise \
            `garbage_max`, or shorten `garbage_retention_ms`. See [deleting files](garbage.md).",
    }

    GarbageHeld "garbage_held" Warning {
        meaning: "The group was restored, and may be a copy beside the real one. Until you say \
            that it is not, it lists no files for deletion.",
        advice: "If no other group uses the same files, set `garbage_generation` as the finding \
            says. See [deleting files](garbage.md#backups).",
    }

    GarbageUnconfirmed "garbage_unconfirmed" Warning {
        meaning: "A segment has been listed as garbage for an hour, or for a whole retention if \
            that is shorter, and nobody has confirmed its deletion.",
        advice: "Start your cleaner, or read its log. If you have none, set `collect_garbage` to \
            false. See [deleting files](garbage.md).",
    }

    WorkerDead "worker_dead" Warning {
        meaning: "A worker's session ended in the last hour without a proper goodbye, and no \
            worker of that name has come back.",
        advice: "Read its log, and start it again. If it is gone for good, do nothing: the \
            warning ends an hour after its death, or sooner if the member restarts.",
    }

    HandOffSlow "hand_off_slow" Note {
        meaning: "The next target of a collection is more than 10 s old, and is making progress \
            or waits for a load, a trial or an index. That is normal for large segments.",
        advice: "If it lasts, read the log of the node that the finding names. A load is tried \
            elsewhere after `segment_timeout_ms`.",
    }
}
