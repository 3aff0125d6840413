"""A Milvus with loads gets our query coordinator, its own again, and ours again. What pymilvus
sees under one is what it has to see under the next."""

import signal
import time
from pathlib import Path

import grpc
from pymilvus import MilvusException, Partition, connections, db, utility

from harness.checks import Failed
from harness.etcd_client import rpc
from harness.groups import MEMBERS, Quorate
from harness.waiting import wait_for
from lab.living.scene import Scene, restart
from lab.living.table import TIMEOUT, Table
from lab.milvus import Separate, Standalone

LOADS = "by-dev/meta/querycoord-collection-loadinfo/"
HANDOVER, WAITING = "milvus_handover", "milvus_load_waiting"
View = dict[str, object]


def in_one_process(group: Quorate, data: Path, found: dict[str, object]) -> None:
    """A standalone Milvus cannot leave its query coordinator out: it stays on standby."""
    scene = Scene(group, data)
    scene.found = found
    milvus = scene.milvus(Standalone)
    milvus.start()
    scene.connect(milvus)
    table = Table("alone")
    table.fill(1, 100)
    table.load()
    for listen, whose in ((True, "ours"), (False, "Milvus' own")):
        table.insert(5)
        if listen:
            milvus.signal("standalone", signal.SIGTERM)
            # Its coordinators stop first. The rest lingers, and is killed as by `docker stop`.
            wait_for("its coordinator to stop", 60, lambda: not scene.inside.sessions("querycoord"))
        connections.remove_connection("default")
        milvus.stop()
        group.stop()
        group.coordinator = milvus.foreign = listen
        group.start()
        until_gone(group, HANDOVER)
        milvus.start()
        scene.connect(milvus)
        scene.timed(f"all rows are loaded under {whose}", 60, table.readable)
        if (table.name in group.order("collection", "list")) != listen:
            raise Failed(f"the query coordinator is not {whose}")


def health(group: Quorate) -> str:
    """Empty if no member answered."""
    return group.ask("health", "-o", "json").stdout


def until_gone(group: Quorate, reason: str) -> None:
    wait_for(f"`health` to drop {reason}", 90, lambda: reason not in (health(group) or reason))


class Adoption:
    def __init__(self, group: Quorate, data: Path, found: dict[str, object]) -> None:
        self.group, self.found = group, found
        self.scene, self.tables = Scene(self.group, data), dict[str, Table]()
        self.scene.found = found
        # A physical channel for each table: where two share one, a data node of 2.3.5 that starts
        # can skip unflushed rows (milvus-io/milvus#34255).
        settings = {"COMMON_SESSION_TTL": "15", "ROOTCOORD_DMLCHANNELNUM": "8"}
        self.milvus: Separate = self.scene.separate(**settings)
        self.keys = self.scene.inside.keys

    def run(self) -> None:
        self.prepare()
        self.move_in()
        self.stay_released()
        self.move_back()
        self.move_in_under_running_nodes()
        self.group.check()

    def table(self, name: str) -> Table:
        """Also switches to its database."""
        database, _, short = name.rpartition("/")
        db.using_database(database or "default")
        if name not in self.tables:
            self.tables[name] = table = Table(short, shards=1)
            for partition, rows in (("a", 10), ("b", 20)):
                table.collection.create_partition(partition)
                table.insert(rows, partition)
            table.fill(1, 40)
        return self.tables[name]

    def prepare(self) -> None:
        db.create_database("shop")
        for name in ("fast", "spare"):
            utility.create_resource_group(name)
        utility.transfer_node("__default_resource_group", "fast", 1)
        self.table("shop/twice").collection.load(_resource_groups=["fast"], timeout=TIMEOUT)
        for name in ("twice", "unwanted"):
            self.table(name).load(2)
        self.table("partly").collection.load(["a"], timeout=TIMEOUT)
        for name in ("trimmed", "damaged", "dropped"):
            self.table(name).load()
        Partition(self.table("trimmed").collection, "b").release(timeout=TIMEOUT)
        self.table("twice").insert(5)  # these stay unflushed
        dropped = self.tables.pop("dropped")
        stale = self.keys.prefix(f"{LOADS}{dropped.id}".encode())
        dropped.collection.drop()
        ((key, record),) = stale.items()
        wait_for("Milvus to release what it dropped", 30, lambda: not self.keys.prefix(key))
        self.put(key, record)

    def put(self, key: bytes, value: bytes) -> None:
        self.keys.keys.Put(rpc.PutRequest(key=key, value=value), timeout=10)

    def loaded(self, name: str) -> View | None:
        table = self.table(name)
        names = sorted(it.name for it in table.collection.partitions)
        states = {it: utility.load_state(table.name, [it]).name for it in names}
        if set(states.values()) == {"NotLoad"}:
            return None
        (rows,) = table.collection.query("", output_fields=["count(*)"], timeout=5)
        replicas = table.collection.get_replicas().groups
        served = sorted(f"{it.resource_group}: {len(it.shards)} shard" for it in replicas)
        return {"partitions": states, "rows": rows["count(*)"], "replicas": served}

    def view(self) -> View:
        groups = map(utility.describe_resource_group, utility.list_resource_groups())
        sizes = {it.name: f"{it.num_available_node} of {it.capacity}" for it in groups}
        return {"resource groups": sizes} | {name: self.loaded(name) for name in self.tables}

    def expect(self, step: str, wanted: View) -> None:
        """Errors and a load that is under way are waited for; other rows never are."""

        def is_same() -> bool:
            self.milvus.check()
            try:
                self.found["last seen"] = seen = self.view()
            except (MilvusException, grpc.RpcError) as error:
                self.found["last seen"] = str(error)
                return False
            for name in self.tables:
                now, then = seen[name], wanted[name]
                if isinstance(now, dict) and not (
                    isinstance(then, dict) and now["rows"] == then["rows"]
                ):
                    raise Failed(f"{step}: {name} is {now}, expected {then}")
            return seen == wanted

        self.found["expected"] = wanted
        self.scene.timed(f"the same is loaded {step}", 120, is_same)
        del self.found["last seen"], self.found["expected"]

    def until_reported(self, words: str) -> None:
        wait_for(f"`health` to say {words!r}", 60, lambda: words in health(self.group))

    def restart_members(self, listen: bool) -> None:
        """One by one, under the running Milvus, which keeps the coordinator that it has."""
        holder = self.scene.inside.sessions("querycoord")["querycoord"]["ServerID"]
        self.group.coordinator = self.milvus.foreign = listen
        for member in MEMBERS:
            self.group.terminate(member)
            self.group.start_member(member)
            self.group.caught_up(member)
        self.until_reported(HANDOVER)
        until = time.monotonic() + 3  # the leader looks every second
        while time.monotonic() < until:
            if self.scene.inside.sessions("querycoord")["querycoord"]["ServerID"] != holder:
                raise Failed("the query coordinator of a running Milvus was replaced")
            time.sleep(0.1)

    def stop_milvus(self) -> None:
        connections.remove_connection("default")
        self.milvus.stop()
        until_gone(self.group, HANDOVER)

    def start_milvus(self, query_nodes: int) -> None:
        self.milvus.start(query_nodes)
        self.scene.connect(self.milvus)

    def change_leader(self) -> None:
        killed = self.group.kill_leader()
        self.group.start_member(killed)
        self.group.caught_up(killed)

    def move_in(self) -> None:
        """A query node comes late, and the leader is killed while loads wait for it."""
        self.found["under Milvus' own"] = before = self.view()
        self.restart_members(listen=True)
        self.expect("beside Milvus' own", before)
        self.stop_milvus()
        self.put(f"{LOADS}{self.tables['damaged'].id}".encode(), b"\xff\xff")
        self.until_reported("shop/twice has not been loaded again yet")
        self.change_leader()
        self.start_milvus(query_nodes=2)
        self.until_reported("has 1 of the 2 query nodes")
        wait_for("a load that has its nodes", 60, self.table("shop/twice").readable)
        self.found["health"] = self.scene.says("health").splitlines()
        self.table("unwanted").collection.release(timeout=TIMEOUT)
        self.change_leader()
        restart(self.milvus, 3)
        self.expect("under ours", before | {"unwanted": None, "damaged": None})
        self.until_reported("cannot be decoded")
        self.table("damaged").load()
        until_gone(self.group, WAITING)
        wait_for("the records to go", 30, lambda: not self.keys.prefix(b"by-dev/meta/qu"))
        self.add_partitions("c")

    def add_partitions(self, partition: str) -> None:
        """Only a collection that was loaded as a whole loads a new partition by itself."""
        for name, is_whole in (("trimmed", True), ("partly", False)):
            self.table(name).collection.create_partition(partition)
            state = utility.load_state(name, [partition]).name
            if (state != "NotLoad") != is_whole:
                raise Failed(f"the new partition {partition} of {name} is {state}")
        utility.wait_for_loading_complete("trimmed", [partition], timeout=TIMEOUT)

    def stay_released(self) -> None:
        self.table("damaged").collection.release(timeout=TIMEOUT)
        before = self.view()
        self.change_leader()
        self.expect("under the next leader", before)

    def move_back(self) -> None:
        before = self.view()
        self.restart_members(listen=False)
        self.stop_milvus()
        self.start_milvus(query_nodes=3)
        self.expect("under Milvus' own again", before)
        self.table("twice").load(2)  # as a program does at each start
        self.add_partitions("d")

    def move_in_under_running_nodes(self) -> None:
        """What was changed under Milvus' own coordinator counts, not what we had before."""
        self.table("shop/twice").collection.release(timeout=TIMEOUT)
        self.table("unwanted").collection.load(_resource_groups=["fast"], timeout=TIMEOUT)
        utility.drop_resource_group("spare")
        before = self.view()
        self.restart_members(listen=True)
        self.milvus.kill("coordinators")
        until_gone(self.group, HANDOVER)
        self.milvus.start_coordinators()
        self.expect("under ours again", before)
        self.table("twice").insert(5)
        self.table("twice").check()


def run(group: Quorate, standalone: bool, data: Path, found: dict[str, object]) -> None:
    if standalone:
        in_one_process(group, data, found)
    else:
        Adoption(group, data, found).run()
