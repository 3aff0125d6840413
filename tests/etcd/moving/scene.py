"""An etcd with keys, an empty group of three, and what every import must leave behind."""

import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from filling import fill, key
from harness.checks import Failed, require
from harness.command_line import Typed
from harness.etcd_server import Source
from harness.groups import Group, Identity, Quorate
from harness.processes import Processes
from moving.judge import EVERYTHING, same
from moving.writes import Writes
from wire import Connection, Message, Refused

KEYS = 500
COUNTER = b"by-dev/meta/session/id"  # makes it the root of a Milvus
GUARD = b"by-dev/config/dataCoord.enableGarbageCollection"
JUMP = range(10**9, 10**9 + 10)


def call(store: Group, method: str, **fields: object) -> Message:
    """On a new connection, which knows nothing of earlier restarts."""
    with closing(Connection(store.endpoint(min(store.members)))) as connection:
        return connection.call(method, **fields)


def populate(etcd: Source, keys: int = KEYS) -> None:
    etcd.start()
    with closing(Connection(etcd.endpoint(1), 120)) as connection:
        connection.call("Put", key=COUNTER, value=b"1")
        fill(connection, range(keys))
        for lease in (7, 8):  # one has no key
            connection.call("LeaseGrant", ID=lease, TTL=1000 * lease)
        connection.call("Put", key=key(0), lease=7)


class Scene:
    def __init__(self, processes: Processes, data: Path, seed: int) -> None:
        self.processes, self.data, self.seed = processes, data, seed
        self.found = dict[str, object]()
        self.etcd = Source(processes, data / "etcd")
        self.group = Quorate(processes, data / "group", False)
        self.group.start()

    def new_group(self) -> None:
        self.group.check()
        self.group.stop()
        shutil.rmtree(self.group.data)
        self.group.start()

    def writes(self, keys: int = KEYS, history: int = 1000) -> Writes:
        return Writes(self.etcd.endpoint(1), self.seed, keys, history)

    def typed(self, *arguments: str | Path) -> Typed:
        return Typed(self.group, "etcd", *arguments)

    def copy(self, *flags: str | Path, source: str = "") -> Typed:
        return self.typed("import", "--from", source or self.etcd.endpoints, *flags)

    def switch(self, *flags: str | Path, source: str = "", stops: bool = True) -> Typed:
        stop = ["--stop-command", self.etcd.stop_command()] if stops else []
        return self.typed("switch", "--from", source or self.etcd.endpoints, *stop, *flags)

    def alarms(self) -> list[int]:
        return [it.alarm for it in call(self.etcd, "Alarm").alarms]

    @contextmanager
    def untouched(self) -> Iterator[None]:
        def look() -> object:
            return call(self.etcd, "HashKV").hash, self.alarms()

        before = look()
        yield
        require(look() == before, "etcd was changed")

    def usable(self) -> None:
        require(not self.alarms(), "etcd still has an alarm")
        call(self.etcd, "Put", key=key(1), value=b"still usable")

    def empty(self) -> None:
        require(not self.group.reports("importing"), "the group is importing")
        require(not call(self.group, "Range", **EVERYTHING).count, "the group has keys")
        require(not call(self.group, "LeaseLeases").leases, "the group has leases")

    def closed(self) -> None:
        """No client may take a part of the keys for all of them."""
        is_told = self.group.reports("importing") or self.group.reports("switching")
        require(is_told, "`health` does not mention the import")
        for member in self.group.members:
            with closing(Connection(self.group.endpoint(member), 0.15)) as connection:
                try:
                    connection.call("Range", key=COUNTER)
                except Refused as error:
                    waited = ("DEADLINE_EXCEEDED", "CANCELLED", "UNAVAILABLE")
                    require(error.status.code in waited, str(error))
                else:
                    raise Failed(f"member {member} answers during the import")

    def equal(self) -> None:
        for member in self.group.members:
            self.found |= same(self.etcd.endpoint(1), self.group.endpoint(member))

    def revive(self) -> None:
        """Starts etcd after a switch, to be the judge. It must still be frozen."""
        self.etcd.stop()
        self.etcd.start()
        try:
            call(self.etcd, "Put", key=b"by mistake")
        except Refused:
            return
        raise Failed("the old etcd takes writes after the switch")

    def moved(self) -> None:
        self.revive()
        self.equal()
        revision = call(self.group, "Put", key=key(1)).header.revision
        require(revision - 1 == self.found["revision"], f"the next write has revision {revision}")

    def guarded(self) -> bool:
        return [it.value for it in call(self.group, "Range", key=GUARD).kvs] == [b"false"]

    def restored(self) -> None:
        """The group has etcd's keys, and treats them as ones that may be old."""
        require(self.guarded(), "Milvus' garbage collection is not off")
        Typed(self.group, "milvus", "allow-cleanup").succeeds()
        self.etcd.start()
        self.found |= same(self.etcd.endpoints, self.group.endpoint(1), JUMP)

    def finish(self) -> None:
        self.copy().succeeds()
        self.switch().succeeds()
        self.moved()


def encrypt(scene: Scene) -> tuple[str, ...]:
    """Restarts etcd with TLS; the flags that reach it then, first those for its CA."""
    etcd, certs, url = scene.etcd, scene.data / "certs", f"https://{scene.etcd.endpoints}"
    etcd.end()
    for arguments in (["init"], ["member", "--host", "127.0.0.1"], ["client", "mover"]):
        scene.group.order("cert", *arguments, "--dir", str(certs))
    etcd.flags += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
    etcd.flags += [f"--cert-file={certs}/member.pem", f"--key-file={certs}/member.key"]
    etcd.flags += [f"--trusted-ca-file={certs}/ca.pem", "--client-cert-auth"]
    etcd.identity = own = Identity(f"{certs}/ca.pem", f"{certs}/mover.pem", f"{certs}/mover.key")
    etcd.start()
    return "--from-cacert", own.ca, "--from-cert", own.cert, "--from-key", own.key


@contextmanager
def staged(data: Path, name: str, seed: int = 1) -> Iterator[Scene]:
    with Processes(data / "logs" / name) as processes:
        scene = Scene(processes, data / name, seed)
        yield scene
        scene.group.check()
    shutil.rmtree(scene.data)
