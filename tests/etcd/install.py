"""Installs what the tests beside a real etcd need, into one folder: `install.py FOLDER [FILE...]`.

Some files need more, which is installed only when they are named. Debian's etcd is always
installed; another version is built when LAB_ETCD names it.
"""

import sys
from functools import partial
from pathlib import Path

from harness import programs
from harness.checks import Failed
from harness.go import go_build, sources
from harness.installers import (
    Part,
    conda_forge,
    debian_source,
    install,
    is_named,
    make_alone,
    pip,
    run,
)
from harness.omission import LeftOut
from reference import BUILT, PACKAGED, VERSION

MODULE = Path(__file__).absolute().parent / "versions" / VERSION
CHECKER = Path(__file__).absolute().parent / "robustness/checker"
TENANT = Path(__file__).absolute().parent / "moving/tenant/main.go"
TENANT_MODULE = MODULE.with_name("3.5.36")
GO_PACKAGES = {"etcd": "server", "etcdctl": "etcdctl", "etcdutl": "etcdutl"}
POSTGRESQL = "postgresql==18.6"
PATRONI = [
    "patroni==4.1.6",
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
    "wcwidth==0.9.7",
    "ydiff==1.4.2",  # the last that Patroni allows
]


def etcd(folder: Path, suite: str = "trixie", version: str = PACKAGED) -> None:
    try:
        programs.etcd(folder, debian_source(suite), version)
        run(folder / "usr/bin/etcd", "--version")  # it may need a newer C library
    except Failed as error:
        raise LeftOut(f"no etcd {version} from Debian {suite}: {error}") from error


def old_etcd(folder: Path) -> None:
    etcd(folder, "bookworm", "3.4.23")


def built_etcd(version: str, folder: Path) -> None:
    print(f"building etcd {version}, which takes minutes the first time", file=sys.stderr)
    for program, package in GO_PACKAGES.items():
        go_build(folder, MODULE.with_name(version), program, f"go.etcd.io/etcd/{package}/v3")


def checker(folder: Path) -> None:
    print("building etcd's robustness tests, which takes minutes the first time", file=sys.stderr)
    go_build(folder, CHECKER, "checker", ".")


def tenant(folder: Path) -> None:
    go_build(folder, TENANT_MODULE, "tenant", str(TENANT))


def build(name: str, part: Part, module: Path) -> None:
    """Unlike the other parts, it is made again only when its module changed."""
    make_alone(Path(sys.argv[1]).absolute() / name, part, sources(module))


def patroni(folder: Path) -> None:
    conda_forge(folder, POSTGRESQL)
    run(sys.executable, "-m", "venv", folder / "python")
    pip(folder / "python/bin/python", "install", *PATRONI)


if __name__ == "__main__":
    moves = ("test_import", "test_move_tenants", "test_replay", "test_volumes", "test_damage")
    more: dict[Part, tuple[str, ...]] = {
        patroni: ("test_patroni",),
        programs.kubernetes: ("test_kubernetes",),
        old_etcd: moves,
    }
    install(Path(__file__), etcd, *(part for part, files in more.items() if is_named(*files)))
    for version in BUILT:
        if version == VERSION or is_named("test_auth.py", "test_damage"):
            build(f"etcd-{version}", partial(built_etcd, version), MODULE.with_name(version))
    if is_named("test_move_tenants"):
        made_from = sources(TENANT_MODULE) + TENANT.read_text()
        make_alone(Path(sys.argv[1]).absolute() / "tenant", tenant, made_from)
    if is_named("test_robustness"):
        build("checker", checker, CHECKER)
