"""Stands in for Milvus, with the real etcdctl."""

import subprocess
from collections.abc import Callable, Sequence

from harness.paths import ETCDCTL
from hosts import Site

FIRST_KEY = "by-dev/meta/session/id"  # the first that every Milvus writes
ROOT_LOGIN = "--user=root:open-sesame-now"


class EtcdClient:
    """It resolves the names of the site, so certificates are checked against them."""

    def __init__(self, site: Site, endpoints: Sequence[str], flags: Sequence[str] = ()) -> None:
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        self.command = ["unshare", "--mount", "sh", "-c", script, str(site.names)]
        self.command += [str(ETCDCTL), f"--endpoints={','.join(endpoints)}", *flags]

    def call(self, *words: str) -> subprocess.CompletedProcess[str]:
        command, env = [*self.command, *words], {"PATH": "/usr/bin:/bin"}
        return subprocess.run(command, env=env, capture_output=True, text=True, timeout=60)

    def begin(self) -> None:
        done = self.call("put", FIRST_KEY, "1")
        assert done.returncode == 0, done.stderr

    def enable_auth(self) -> None:
        for words in (["user", "add", ROOT_LOGIN.removeprefix("--user=")], ["auth", "enable"]):
            done = self.call(*words)
            assert done.returncode == 0, done.stderr

    def has_begun(self) -> bool:
        done = self.call("get", FIRST_KEY, "--print-value-only")
        assert done.returncode == 0, done.stderr
        return done.stdout == "1\n"

    def begins_only_after(self, consent: Callable[[], object]) -> None:
        assert "quorate milvus new" in self.call("put", FIRST_KEY, "1").stderr
        assert not self.has_begun()
        consent()
        self.begin()
