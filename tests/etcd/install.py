"""Installs what the tests beside a real etcd need, into one folder: `install.py FOLDER [TEST]`.

Some tests need more, which is installed only when they are named.
"""

import sys
from pathlib import Path

from lab.network import LeftOut
from lab.tools import NotInstalled, conda_forge, debian, install, pip, run

# Debian 12 has etcd 3.4, and 13 a 3.5 without the later fixes to watches.
SUITE, ETCD = "sid", "3.5.30"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
POSTGRESQL = "postgresql==18.6"
KUBERNETES = "kubernetes-server==1.34.3"
PATRONI = [
    "patroni==4.1.5",
    "PyYAML==6.0.5",
    "click==8.5.1",
    "dnspython==2.9.2",
    "prettytable==3.19.0",
    "psutil==7.2.2",
    "psycopg2-binary==2.9.13",
    "python-dateutil==4.0.0",
    "python-etcd==0.4.5",
    "tzdata==2026.6",
    "urllib3==2.8.1",
    "wcwidth==0.9.6",
    "ydiff==1.4.2",
]


def mirror() -> str:
    """Where this machine gets Debian from."""
    listed = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)")
    for address in listed.split():
        if address.rstrip("/").endswith("/debian"):
            return address
    raise NotInstalled("none of apt's sources is a mirror of Debian")


def etcd(folder: Path, suite: str = SUITE, version: str = ETCD) -> None:
    packages = [f"{name}={version}-*" for name in ("etcd-client", "etcd-server")]
    try:
        debian(folder, *packages, source=f"deb [signed-by={KEYRING}] {mirror()} {suite} main")
        run(folder / "usr/bin/etcd", "--version")  # it was built for a newer C library
    except NotInstalled as error:
        raise LeftOut(f"no etcd {version} from Debian {suite}: {error}") from error


def old_etcd(folder: Path) -> None:
    etcd(folder, "bookworm", "3.4.23")


def patroni(folder: Path) -> None:
    conda_forge(folder, POSTGRESQL)
    run(sys.executable, "-m", "venv", folder / "python")
    pip(folder / "python/bin/python", "install", *PATRONI)


def kubernetes(folder: Path) -> None:
    conda_forge(folder, KUBERNETES)


if __name__ == "__main__":
    more = {"patroni": patroni, "kubernetes": kubernetes}
    more |= dict.fromkeys(["import", "import-faults", "replay"], old_etcd)
    named = [part for test, part in more.items() if test in sys.argv[2:]]
    install(Path(__file__), etcd, *named)
