"""An etcd with a login and two tenants moves in and back, under their running Go clients."""

from collections import Counter
from pathlib import Path

from harness.checks import require
from harness.command_line import Typed
from harness.etcd_server import PROGRAMS
from harness.groups import Group
from harness.paths import TOOLS
from harness.relay import Relay
from harness.waiting import wait_for
from moving.logins import PASSWORDS, TENANTS, apart, as_root, password_file, rooted, secure
from moving.scene import Scene, staged
from stores import etcd_version, note
from wire import prefix

DENIALS = {"denied-get": 10, "denied-put": 10, "denied-watch": 10}
WORK = {"put": 20, "event": 20, "renewed": 1}


class Client:
    """It exits once it gets at a foreign key, or loses its lease, watch or rights."""

    def __init__(self, scene: Scene, name: str, address: Relay, user: str = "") -> None:
        self.user = user
        arguments = (address.endpoint, user, PASSWORDS.get(user, ""), TENANTS.get(user, "by-dev/"))
        self.process = scene.processes.start(name, [TOOLS / "tenant/usr/bin/tenant", *arguments])

    def lines(self) -> list[list[str]]:
        self.process.check()
        return [line.split() for line in self.process.log.read_text().split("\n")[:-1]]

    def counts(self) -> Counter[str]:
        return Counter(line[0] for line in self.lines())

    def keys(self, *kinds: str) -> set[tuple[int, str]]:
        return {(int(line[1]), line[2]) for line in self.lines() if line[0] in kinds}

    def has_lost_nothing(self, store: Group) -> None:
        own, acknowledged = f"{self.user}/", self.keys("put")
        with rooted(store) as connection:
            stored = connection.call("Range", **prefix(own.encode())).kvs
        lost = acknowledged - {(it.mod_revision, it.key.decode()) for it in stored}
        require(not lost, f"acknowledged puts are lost: {sorted(lost)[:5]}")
        require(any(it.lease and it.key.endswith(b"/session") for it in stored), "no session")
        wait_for("the watch", 30, lambda: acknowledged <= self.keys("event", "listed"))
        foreign = [key for _, key in self.keys("event", "listed") if not key.startswith(own)]
        require(not foreign, f"{self.user} was sent {foreign[:5]}")


def go_on(clients: list[Client], store: Group) -> None:
    """Each does more of everything, and this store is the only one that runs."""
    goals = {it: it.counts() + Counter(DENIALS | WORK if it.user else DENIALS) for it in clients}
    wait_for("the clients to go on", 60, lambda: all(it.counts() >= goals[it] for it in clients))
    for client in clients:
        if client.user:
            client.has_lost_nothing(store)
    apart(store)


def grants(store: Group) -> list[str]:
    return [as_root(store, kind, "get", name) for kind in ("user", "role") for name in TENANTS]


def learns_of_a_revocation(scene: Scene, address: Relay) -> None:
    """Go's client would close the channel without an error if only the watch were cancelled."""
    group, may = scene.group, ("role", "grant-permission", "carla", "--prefix")
    as_root(group, "role", "add", "carla")
    as_root(group, *may, "readwrite", "carla/")
    as_root(group, "user", "add", "carla:secret")
    as_root(group, "user", "grant-role", "carla", "carla")
    arguments = (address.endpoint, "carla", "secret", "by-dev/")
    log = scene.processes.start("carla", [TOOLS / "tenant/usr/bin/tenant", *arguments]).log
    wait_for("her first event", 30, lambda: "\nevent " in log.read_text())
    as_root(group, *may, "write", "carla/")
    wait_for("her exit", 30, lambda: "\nfault " in log.read_text())
    said = log.read_text().partition("\nfault ")[2]
    require("its own watch ended" in said and "permission denied" in said, said)
    as_root(group, "user", "delete", "carla")
    as_root(group, "role", "delete", "carla")


def there_and_back(scene: Scene, version: str) -> dict[str, Counter[str]]:
    root = secure(scene, version)
    etcd, group, address = scene.etcd, scene.group, Relay(scene.etcd.endpoints)
    before = grants(etcd)
    clients = [Client(scene, user or "anonymous", address, user) for user in (*TENANTS, "")]
    go_on(clients, etcd)

    scene.copy(*root).succeeds()
    address.targets = group.endpoints
    # Its calls reach the group before the login does, and wait there for the opening.
    clients.append(Client(scene, "early", address))
    wait_for("the early client", 30, lambda: address.connections(group.endpoints))
    scene.switch(*root, "--yes").succeeds("login: on")
    etcd.stop()
    go_on(clients, group)
    learns_of_a_revocation(scene, address)

    token, file = scene.data / "token", scene.data / "back.db"
    files = ("--password-file", password_file(scene, "root"), "--token-out", token)
    Typed(group, "user", "login", "root", *files).succeeds()
    group.variables["QUORATE_TOKEN_FILE"] = str(token)
    Typed(group, "user", "add", "prometheus", "--role", "metrics").succeeds()
    freeze = scene.typed("freeze")
    freeze.succeeds("warning: .*prometheus")
    freeze.expect("by-dev" not in freeze.said().partition("Warning")[2], "it warns of a tenant")
    as_root(group, "snapshot", "save", str(file))
    etcd.restore(file)
    address.targets = etcd.endpoints
    group.stop()
    go_on(clients, etcd)
    require(grants(etcd) == before, "the grants have changed")
    return {it.process.name: it.counts() for it in clients}


def test_tenants_move_in_and_back(work: Path, found: dict[str, object]) -> None:
    for version, programs in PROGRAMS.items():
        name = f"etcd {etcd_version(programs)}"
        note(name)
        with staged(work, version) as scene:
            found[name] = there_and_back(scene, version)
