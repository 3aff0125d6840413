# A practice group on this machine, for the examples of the manual. Read it into Bash with
#
#     source docs/sample/practice.sh
#
# It changes to a new temporary directory, and points `quorate` in this shell at the practice
# group. Member N listens on 127.0.0.N, keeps its data in data/N and logs to N.log.
# The ports are the usual ones plus 10000, so that no example can reach a real group by mistake.

# These could name the configuration, the addresses or the credentials of a real group.
unset "${!QUORATE_@}" "${!ETCD_@}" "${!ETCDCTL_@}"
export QUORATE_COORDINATORS=127.0.0.1:17420,127.0.0.2:17420,127.0.0.3:17420 QUORATE_ACTOR=anna
export ETCDCTL_DIAL_TIMEOUT=10s ETCDCTL_COMMAND_TIMEOUT=10s

samples=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cd "$(mktemp -d -t quorate-practice.XXXXXX)" || return
cp "$samples/catalog.json" .
declare -gA running=()

# start N...: runs these members, and waits until they listen. PROGRAM names another binary.
start() {
    local n
    for n; do
        rm -f "$n.ports"
        "${PROGRAM:-quorate}" serve --member "$n" --data-dir "data/$n" --port-file "$n.ports" \
            --client-listen "127.0.0.$n:17420" --peer-listen "127.0.0.$n:17421" \
            --http-listen "127.0.0.$n:17422" --etcd-listen "127.0.0.$n:12379" &>> "$n.log" &
        running[$n]=$!
        await "$n" test -s "$n.ports" || return
    done
}

# new_group: starts members 1, 2 and 3, and makes a group of them.
new_group() {
    start 1 2 3 || return
    "${PROGRAM:-quorate}" member bootstrap 1=127.0.0.1:17421,127.0.0.1:17420 \
        2=127.0.0.2:17421,127.0.0.2:17420 3=127.0.0.3:17421,127.0.0.3:17420 && ready 1 2 3
}

# ready N...: waits until these members answer 200 at /readyz.
ready() {
    local n
    for n; do
        await "$n" curl -fs --noproxy '*' "http://127.0.0.$n:17422/readyz" || return
    done
}

# start_query_workers NAME...: runs demo workers, and waits until they have registered.
start_query_workers() {
    local name
    for name; do
        quorate worker --role query --name "$name" --memory 4GiB &>> "$name.log" &
        running[$name]=$!
        await "$name" quorate node describe "$name" || return
    done
}

# start_etcd DIR: runs an etcd of one member at 127.0.0.1:22379, under the name `etcd`.
start_etcd() {
    local clients=http://127.0.0.1:22379
    etcd --data-dir "$1" --listen-client-urls $clients --advertise-client-urls $clients \
        --listen-peer-urls http://127.0.0.1:22380 &>> etcd.log &
    running[etcd]=$!
    echo $! > etcd.pid
    await etcd curl -fs --noproxy '*' $clients/health
}

# put_milvus_keys: writes the few keys by which Quorate knows a Milvus 2.6 that is stopped, and
# that has a collection `books` with one segment.
put_milvus_keys() {
    local put=(env ETCDCTL_ENDPOINTS=127.0.0.1:12379 etcdctl put) root=by-dev/meta
    "${put[@]}" $root/root-coord/database/collection-info/1/7 $'\x12\x07\x0a\x05books' &&
        "${put[@]}" $root/session/id 8 &&
        "${put[@]}" $root/datacoord-meta/s/7/8/9 $'\x28\x64\x30\x04' &&
        "${put[@]}" $root/streamingnode-meta/wal/dml_0/consume-checkpoint ''
} > /dev/null

# stop NAME...: stops members or workers as a service manager would. crash NAME...: kills them.
stop() { end_with TERM "$@"; }
crash() { end_with KILL "$@"; }

# finish: kills all that still runs. The directory stays, with the logs.
finish() { crash "${!running[@]}"; }

end_with() {
    local signal=$1 name
    for name in "${@:2}"; do
        { kill -s "$signal" "${running[$name]}"; wait "${running[$name]}"; } 2> /dev/null
        unset "running[$name]"
    done
}

# await NAME COMMAND...: waits until the command succeeds. If that process exits first, this
# fails with its last line and its exit code.
await() {
    local pid=${running[$1]}
    until "${@:2}" &> /dev/null; do
        if ! kill -0 "$pid" 2> /dev/null; then
            tail -n 1 "$1.log" >&2
            unset "running[$1]"
            wait "$pid" || return
            return 1
        fi
        sleep 0.2
    done
}
