//! The metrics of workers, collections and the planner.

metrics! {
    WORKERS_AND_DATA_CHANNELS "Workers and data channels"
    "These concern the workers that Quorate itself gives work to. If it only replaces Milvus' \
     etcd, they stay at 0.";

    NODES = Gauge "quorate_nodes" ["status"]:
        "Worker nodes by status: `up`, `stopping` or `down`.",
        "If fewer are up than you run, `quorate node list` shows which have left, and why.";

    CHANNELS = Gauge "quorate_channels" ["phase"]:
        "Data channels by phase: `buffered` without a worker, `to_watch` while one starts, \
         `watched` while it runs, and `to_release` while it stops.",
        "If any stays outside `watched`, find it with `quorate channel list`, and run `quorate \
         explain channel NAME`.";

    WORKER_SILENT_MILLISECONDS = Gauge "quorate_worker_silent_milliseconds" ["worker"]:
        "How long each worker has been silent, as far as the leader has recorded it.",
        "It is normally 0. As it nears the setting `ttl_ms`, the worker is about to lose its \
         session: check its process and its network.";

    WORKER_ITEMS = Gauge "quorate_worker_items" ["worker"]:
        "The number of data channels, or of segments and shards, that each worker has.",
        "If the numbers are very uneven, `quorate balance status` says whether something holds up \
         the balancing.";

    SESSION_STREAMS = Gauge "quorate_session_streams":
        "The workers that are connected to this member. Workers connect only to the leader.",
        "On the leader, a fall without a planned stop means that workers have crashed or are cut \
         off.";

    SESSIONS_REPLACED = Counter "quorate_sessions_replaced_total":
        "Sessions that ended because another process registered with the same name or address.",
        "A quick restart of a worker raises it by one. If it keeps rising, see \
         [`worker_contested`](health-reasons.md#worker_contested).";

    SESSION_STRAYS = Counter "quorate_session_strays_total":
        "Data channels that a worker reported to be running although it was not told to.",
        "If it keeps rising, a worker does not stop what it should. The leader's log names it.";

    CLEANERS = Gauge "quorate_cleaners":
        "The number of registered cleaners, which remove what the former owner of a channel left \
         behind.",
        "While one is registered, clean-ups wait for it. Remove one that is gone for good with \
         `quorate cleaner deregister NAME`.";

    CLEANER_STREAMS = Gauge "quorate_cleaner_streams":
        "The cleaners that are connected to this member. Cleaners connect only to the leader.",
        "If it is 0 on the leader while `quorate_cleaners` is not, start a cleaner.";

    CLEANUPS_WAITING = Gauge "quorate_cleanups_waiting":
        "Former owners of channels that have not been cleaned up after yet.",
        "If it stays above 0, no cleaner is working: see `quorate cleaner list`. A channel with \
         64 of them gets no new owner.";

    CLEANUPS_DONE = Counter "quorate_cleanups_done_total" ["how"]:
        "Clean-ups completed on this member: `told` by a cleaner, or `at_once` because none is \
         registered.",
        "If you rely on a cleaner and `at_once` rises, that cleaner is not registered.";
}

metrics! {
    COLLECTIONS_AND_QUERY_NODES "Collections and query nodes"
    "These concern the collections that Quorate itself loads, as Milvus' query coordinator or for \
     its own workers.";

    COLLECTIONS = Gauge "quorate_collections" ["status"]:
        "The collections in Quorate's catalogue, by status: `not_loaded`, `loading` or `loaded`.",
        "If one stays in `loading`, `quorate collection progress` says what it waits for.";

    SEGMENTS = Gauge "quorate_segments":
        "The sealed segments that Quorate knows of.",
        "Use it to plan the members' memory. If it grows much faster than your data, check that \
         compaction works in the database.";

    ITEMS = Gauge "quorate_items" ["state"]:
        "The segments and shards of all replicas, by state: `serving`, `loading`, `leaving`, or \
         `lacking` if they have no node.",
        "If `lacking` or `loading` stays above 0, run `quorate collection progress`.";

    REPLICAS_LACKING = Gauge "quorate_replicas_lacking":
        "Replicas that have a segment or shard without a node.",
        "If it stays above 0, `quorate collection progress` says why. Usually nodes or memory are \
         lacking.";

    QUERY_NODES = Gauge "quorate_query_nodes" ["group"]:
        "Query nodes by resource group. The label is empty for nodes in no group.",
        "A group needs at least as many nodes as a collection has replicas in it. `quorate rg \
         list` shows what each group asks for.";

    QUERY_MEMORY_BYTES = Gauge "quorate_query_memory_bytes" ["kind"]:
        "The memory of all query nodes together: their `capacity`, what is `used` by segments and \
         shards, and the `overhead` that is in use for other things.",
        "Add nodes before `used` plus `overhead` reaches 90 % of `capacity`, the default of \
         `node_memory_percent`. Leave room for the loss of a node.";

    QUERY_MEMORY_SPARE_BYTES = Gauge "quorate_query_memory_spare_bytes" ["group"]:
        "The usable memory of a resource group, less what its collections need. Of those that are \
         [loaded on demand](on-demand.md), only the ones count that were searched repeatedly in \
         the last five minutes, or are being waited for. Only the leader has it.",
        "Let an autoscaler follow it: add nodes while it is negative, and remove one while it \
         exceeds the memory of a node.";

    ON_DEMAND = Counter "quorate_on_demand_total" ["event"]:
        "How many collections this member has `loaded` on demand and `released` as the leader, and \
         how many such loads it has `refused`.",
        "If the same collections are loaded again and again, add query nodes or raise the setting \
         `on_demand_min_idle_ms`.";

    WORKER_MEMORY_BYTES = Gauge "quorate_worker_memory_bytes" ["worker"]:
        "The memory that each query worker says it has.",
        "Use it as the base for `quorate_worker_memory_used_bytes`. A worker that reports no \
         memory has no series.";

    WORKER_MEMORY_USED_BYTES = Gauge "quorate_worker_memory_used_bytes" ["worker"]:
        "The memory that each query worker uses, for its segments and for everything else.",
        "A worker near its capacity gets nothing more. `quorate explain node NAME` shows what it \
         holds.";

    PROXIES = Gauge "quorate_proxies":
        "The clients that watch shard leaders on this member. Milvus' proxies poll instead, and \
         are not counted.",
        "Compare the sum over all members with the number of routers that you run.";

    SESSION_STRAY_ITEMS = Counter "quorate_session_stray_items_total":
        "Segments and shards that a query node reported to be serving although it was not told \
         to.",
        "If it keeps rising, a node does not release what it should. The leader's log names it.";

    CAPACITY_IGNORED = Counter "quorate_capacity_ignored_total":
        "Reports of query nodes that were ignored because their capacity was impossible.",
        "If it rises, fix the node that the leader's log names.";
}

metrics! {
    PLANNER "Planner"
    "The planner decides where channels and segments go. It runs only on the leader.";

    PLAN_ROUNDS = Counter "quorate_plan_rounds_total":
        "Rounds of planning.",
        "It rises when workers or collections change. If it rises fast while nothing should \
         change, see what happens with `quorate events --follow`.";

    PLAN_MICROSECONDS = Counter "quorate_plan_microseconds_total":
        "The time spent on planning.",
        "Its rate, divided by a million, is the share of one CPU that planning takes. Near 1, the \
         planner is the bottleneck.";

    PLAN_MAX_MICROSECONDS = Gauge "quorate_plan_max_microseconds":
        "The longest round of planning since this process started.",
        "It shows how long a reaction to a lost node may have been delayed. It never falls, so do \
         not alert on it.";

    DECISIONS = Counter "quorate_decisions_total":
        "Decisions that the planner has proposed. One decision can hold many moves.",
        "It should come to rest some time after each change. If it does not, `quorate events \
         --notable` shows what keeps moving.";

    MOVES = Counter "quorate_moves_total":
        "Moves of channels and segments that were accepted.",
        "If it keeps rising in a stable cluster, look for a worker that keeps restarting or \
         failing to load.";

    MOVES_REFUSED = Counter "quorate_moves_refused_total" ["reason"]:
        "Moves that were refused, mostly because something had changed since they were planned.",
        "Some are normal while workers come and go, and the planner tries again. Worry only if it \
         rises while `quorate_moves_total` does not.";

    DECISION_LAG_REVISIONS = Counter "quorate_decision_lag_revisions_total":
        "The sum, over all decisions, of the revisions that were applied between planning a \
         decision and applying it.",
        "Divide its rate by that of `quorate_decisions_total`. A high value explains refused \
         moves: the state changes faster than the planner works.";
}
