"""An etcd with a login and two tenants, and what must hold wherever they have moved."""

import subprocess
from contextlib import closing
from pathlib import Path

from harness.checks import require
from harness.etcd_server import PROGRAMS, Source
from harness.groups import Group
from moving.scene import Scene, populate
from wire import Connection

# Surrounding spaces are a part of a password in etcd.
PASSWORDS = {"root": "open sesame", "by-dev": " grüne Tür ", "other": "barley"}
TENANTS = {"by-dev": "other/", "other": "by-dev/"}  # with the prefix that each must not see


def ask(store: Group, user: str, *arguments: str, password: str = "") -> tuple[bool, str]:
    """Whether etcdctl succeeds, and what it prints."""
    flags = [f"--endpoints={store.endpoint(1)}", "--dial-timeout=10s", "--command-timeout=30s"]
    flags += [f"--user={user}:{password or PASSWORDS[user]}"] if user else []
    flags += store.identity.flags() if store.identity else []
    programs = store.programs if isinstance(store, Source) else PROGRAMS["3.5"]
    command = [str(programs / "etcdctl"), *flags, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
    return done.returncode == 0, done.stderr if done.returncode else done.stdout


def as_root(store: Group, *arguments: str) -> str:
    succeeded, said = ask(store, "root", *arguments)
    require(succeeded, f"etcdctl {' '.join(arguments)}: {said}")
    return said


class Secured(Source):
    def writable(self, endpoints: str = "") -> bool:
        del endpoints
        return ask(self, "root", "get", "health")[0]


def password_file(scene: Scene, user: str) -> Path:
    file = scene.data / f"{user}.password"
    file.write_text(PASSWORDS[user] + "\n")
    return file


def login_of(scene: Scene, user: str) -> tuple[str | Path, ...]:
    return "--from-user", user, "--from-password-file", password_file(scene, user)


def secure(scene: Scene, version: str = "3.5") -> tuple[str | Path, ...]:
    """Replaces the scene's etcd; the flags for its root."""
    scene.etcd.stop()
    scene.etcd = etcd = Secured(scene.processes, scene.data / f"etcd-{version}", version=version)
    etcd.flags.append("--bcrypt-cost=4")
    populate(etcd)
    for user, password in PASSWORDS.items():
        etcd.ctl("user", "add", f"{user}:{password}")
    for user in TENANTS:
        etcd.ctl("role", "add", user)
        etcd.ctl("role", "grant-permission", user, "readwrite", f"{user}/", "--prefix")
        etcd.ctl("user", "grant-role", user, user)
    etcd.ctl("auth", "enable")
    return login_of(scene, "root")


def rooted(store: Group) -> closing[Connection]:
    connection = Connection(store.endpoint(1))
    answer = connection.call("Authenticate", name="root", password=PASSWORDS["root"])
    connection.metadata.append(("token", answer.token))
    return closing(connection)


def apart(store: Group) -> None:
    require("name is empty" in ask(store, "", "get", "by-dev/")[1], "no login is demanded")
    for user, foreign in TENANTS.items():
        succeeded, said = ask(store, user, "put", f"{user}/own", "1")
        require(succeeded, f"{user} cannot write its own keys: {said}")
        _, said = ask(store, user, "get", foreign, "--prefix", "--keys-only")
        require("permission denied" in said, f"{user} reads {foreign}: {said[:200]}")
