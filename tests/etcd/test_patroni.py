"""Two PostgreSQL servers under an unchanged Patroni, which speaks etcd's JSON gateway."""

import argparse
import json
import os
import subprocess
from contextlib import closing
from pathlib import Path

from harness.checks import Failed
from harness.groups import Group
from harness.paths import TOOLS
from harness.processes import Command, Process, Processes
from harness.waiting import wait_for
from stores import on_each
from wire import Connection, Message

POSTGRESQL, PATRONI = TOOLS / "patroni/usr/bin", TOOLS / "patroni/python/bin"
PORTS = {"one": 5432, "two": 5433}
# PostgreSQL refuses to run as root, and would outlive a Patroni that is killed.
APART = "unshare --map-user=nobody --ipc --pid --mount-proc --kill-child"


def settings(group: Group, name: str) -> dict[str, object]:
    api, database = f"127.0.0.1:{PORTS[name] + 3000}", f"127.0.0.1:{PORTS[name]}"
    users = {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}}
    return {
        "scope": "lab",
        "name": name,
        "etcd3": {"hosts": group.endpoints},
        "restapi": {"listen": api, "connect_address": api},
        "watchdog": {"mode": "off"},
        "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 5}},
        "postgresql": {
            "listen": database,
            "connect_address": database,
            "bin_dir": str(POSTGRESQL),
            "data_dir": str(group.data / name),
            "pgpass": str(group.data / f"{name}.pgpass"),
            "authentication": users,
            "basebackup": {"checkpoint": "fast"},
            "pg_hba": [f"host {it} all 127.0.0.1/32 trust" for it in ("all", "replication")],
            "parameters": {"unix_socket_directories": "", "dynamic_shared_memory_type": "mmap"},
        },
    }


def output(*command: str | Path, check: bool = True) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
    if check and done.returncode != 0:
        raise Failed(f"{command}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def sql(name: str, statement: str, check: bool = True) -> str:
    address = f"postgresql://postgres@127.0.0.1:{PORTS[name]}/postgres"
    return output(POSTGRESQL / "psql", "-XAt", "-c", statement, address, check=check)


class Cluster:
    def __init__(self, group: Group) -> None:
        self.group, self.nodes = group, dict[str, Process]()

    def start(self, name: str) -> None:
        file = self.group.data / f"{name}.yaml"
        file.write_text(json.dumps(settings(self.group, name)))
        command: Command = [*APART.split(), PATRONI / "patroni", file]
        env = {"PATH": os.defpath, "LANG": "C.UTF-8"}
        self.nodes[name] = self.group.processes.start(
            f"{self.group.data.name}-{name}", command, env
        )

    def until(self, name: str, query: str, expected: str) -> None:
        try:
            wait_for(f"`{query}` at {name}", 60, lambda: sql(name, query, check=False) == expected)
        except Failed as error:
            raise Failed(f"{error}:\n{self.nodes[name].tail()}") from error

    def control(self, line: str) -> str:
        return output(PATRONI / "patronictl", "-c", self.group.data / "one.yaml", *line.split())

    def leader_key(self) -> Message:
        with closing(Connection(self.group.endpoint(1))) as connection:
            return connection.call("Range", key=b"/service/lab/leader").kvs

    def replicates(self, primary: str, replica: str) -> None:
        """PostgreSQL, Patroni and the store agree on who leads, and a write arrives."""
        self.until(primary, "select pg_is_in_recovery()", "f")
        sql(primary, f"create table from_{primary} as select 42")
        self.until(replica, f"select *, pg_is_in_recovery() from from_{primary}", "42|t")

        def is_listed() -> bool:
            rows = json.loads(self.control("list --format json"))
            listed = {it["Member"]: (it["Role"], it["State"]) for it in rows}
            return listed == {primary: ("Leader", "running"), replica: ("Replica", "streaming")}

        wait_for(f"patronictl to list {primary} as the leader", 60, is_listed)
        if [it.value.decode() for it in self.leader_key() if it.lease] != [primary]:
            raise Failed(f"{primary} does not hold the leader key with a lease")


def switchover(group: Group) -> str:
    cluster = Cluster(group)
    cluster.start("one")
    cluster.until("one", "select pg_is_in_recovery()", "f")
    cluster.start("two")
    cluster.replicates("one", "two")
    said = cluster.control("switchover --leader one --candidate two --force")
    if "Successfully switched over" not in said:
        raise Failed(said)
    cluster.replicates("two", "one")
    for node in cluster.nodes.values():
        node.check()
        node.kill()
        # Patroni gets by without its watch, by reading everything again, and only logs it.
        lines = node.log.read_text().splitlines()
        if errors := [it for it in lines if "ERROR" in it and "watch" in it.lower()]:
            raise Failed(f"{node.name}: {errors[0]}")
    return next(line for line in said.splitlines() if "Successfully" in line)


def test_a_switchover(
    options: argparse.Namespace, processes: Processes, work: Path, found: dict[str, object]
) -> None:
    for program in (PATRONI / "patroni", POSTGRESQL / "postgres"):
        found[f"{program.name} version"] = output(program, "--version").split()[-1]
    found |= on_each(options.only, processes, work, switchover)
