"""The command line: `cargo xtask etcd TEST`. Prints a summary in JSON."""

import argparse
import importlib
import shutil
from pathlib import Path

from harness.options import positive, seeds
from harness.processes import Processes
from harness.runner import conclude
from moving import CASES
from outages import ROWS
from reference import PACKAGED, VERSIONS

TMPFS = Path("/dev/shm")
MOVING = {"takeover": "moving.takeover", "import": "moving.large", "import-faults": "moving.faults"}
MOVING |= {"volumes": "moving.volumes", "takeover-large": "moving.takeover_large"}
ACCESS = {"auth": "access.beside", "tenants": "access.tenants", "auth-speed": "access.speed"}
MOVING |= {"move-tenants": "moving.tenants"}
MOVING |= {"damage": "damage"}
MODULES = MOVING | {"outages": "outages.table"}
MODULES |= ACCESS
OF_BOTH = ("compare", "streams", "replay", "bench", "figures", "robustness")
# Answers do not depend on the disk, and `outages` and `robustness` decide how long a sync takes.
IN_MEMORY = ("auth", "damage", "tenants", "compare", "outages", "robustness")


def arguments() -> argparse.Namespace:
    versions = f"LAB_ETCD selects the etcd: {', '.join(VERSIONS)}. The default is {PACKAGED}."
    parser = argparse.ArgumentParser(prog="cargo xtask etcd", epilog=versions)
    tests = parser.add_subparsers(dest="test", required=True)

    def test(name: str, text: str) -> argparse.ArgumentParser:
        made = tests.add_parser(name, help=text, description=text)
        made.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the logs there")
        if name not in (*OF_BOTH, *ACCESS, *MOVING):
            made.add_argument("--only", choices=["quorate", "etcd"], help="leave the other out")
        return made

    flag = test("compare", "random calls get the same answers and events as from etcd").add_argument
    flag("--seeds", type=seeds, default=[1], help="such as 1-100; 0 is the fixed cases alone")
    flag("--calls", type=positive, default=2000, help="for each seed")
    flag("--jobs", type=positive, default=3, help="seeds that run at the same time")
    flag("--plant", action="store_true", help="also put in faults, all of which must be found")
    flag = test("auth", "nothing is allowed that etcd 3.5.36 or 3.7.4 denies").add_argument
    flag("--seeds", type=seeds, default=[1], help="such as 1-10; 0 is etcdctl alone")
    flag("--calls", type=positive, default=5000, help="for each seed")
    flag("--plant", action="store_true", help="also put in faults, all of which must be found")
    test("tenants", "a user of one prefix finds no other key at any port")
    flag = test("auth-speed", "puts with a login keep 90 percent of their rate").add_argument
    flag("--rounds", type=positive, default=9, help="of two seconds for each side and load")
    flag = test("crowd", "heavy clients cost no election, little memory and no delay").add_argument
    flag("--keys", type=positive, default=300_000, help="the loads shrink in proportion")
    flag("--load", default="", help="only the loads with this in their name")
    flag = test("scale", "memory and times at two sizes").add_argument
    flag("--keys", type=positive, default=1_000_000, help="the larger size; the other is a tenth")
    flag = test("sessions", "Milvus' leases and locks while members fail").add_argument
    flag("--seconds", type=positive, default=600)
    flag = test("bench", "`quorate bench --against-etcd` measures both stores").add_argument
    flag("--all", action="store_true", help="every row instead of three")
    flag = test("figures", "what `cargo xtask figures` measures and publishes").add_argument
    flag("--archive", action="store_true", help="the program is that of the release archive")
    flag("--trial", action="store_true", help="measure for moments only, and change no file")
    test("streams", "renewals, periodic progress and a stalled read")
    test("patroni", "Patroni and PostgreSQL go through a switchover")
    test("kubernetes", "a Kubernetes API server streams a list")
    flag = test("takeover", "`standalone` takes over a stopped or killed etcd").add_argument
    flag("--seeds", type=seeds, default=seeds("1-20"), help="each has one stop and one kill")
    flag = test("volumes", "`standalone` on a damaged, tuned or restarted etcd").add_argument
    flag("case", nargs="*", metavar="CASE", help="such as login; each also runs on etcd 3.4")
    flag = test("takeover-large", "time and memory of a take-over, beside a release").add_argument
    flag("--old", type=Path, required=True, metavar="BINARY", help="the last release")
    flag("--keys", type=positive, default=1_000_000)
    flag("--rounds", type=positive, default=3)
    flag("--directory", type=Path, help="etcd's, which is written if it is missing, and kept")
    flag = test("damage", "damaged directories of etcd 3.4 to 3.7 are judged rightly").add_argument
    flag("--directories", type=positive, default=1000, help="with drawn damage, beside 57 others")
    flag("--seed", type=positive, default=1, help="of the histories and the damage")
    flag = test("replay", "etcd's log is replayed exactly, and etcd restores that").add_argument
    flag("--seeds", type=seeds, default=seeds("1-10"), help="each also runs on etcd 3.4")
    flag("--calls", type=positive, default=1000, help="for each seed")
    flag = test("import", "time and memory of a large import, and the way back").add_argument
    flag("--keys", type=positive, default=1_000_000, help="the larger size; the other is a tenth")
    flag = test("import-faults", "imports with bad input, and with failures half-way").add_argument
    flag("case", nargs="*", metavar="CASE", help=f"of {', '.join(CASES)}")
    flag("--seeds", type=seeds, default=seeds("1-20"), help="of the case `kills`")
    test("move-tenants", "an etcd with a login moves in and back under two running tenants")
    flag = test("outages", "a connected majority writes under faults that last").add_argument
    flag("--rows", nargs="+", choices=ROWS, default=ROWS, metavar="ROW", help=", ".join(ROWS))
    flag("--rounds", type=positive, default=3, help="of each row on each store")
    flag = test("robustness", "etcd's robustness tests judge groups under faults").add_argument
    flag("--rounds", type=positive, default=60, help="that must have a verdict")
    flag("--seed", type=positive, help="of the first round, and counted up; random by default")
    flag("--jobs", type=positive, default=2, help="rounds that run at the same time")
    flag("--old", type=Path, nargs="+", default=[], metavar="BINARY", help="releases to mix in")
    flag("--plant", action="store_true", help="also falsify answers, which must be caught")
    options = parser.parse_args()
    if options.keep and options.keep.exists():
        parser.error(f"{options.keep} exists already")
    return options


def main() -> None:
    options = arguments()

    def test(processes: Processes, data: Path, found: dict[str, object]) -> None:
        # Not at the top: gRPC is slow to load, and this process starts anew in its own network.
        found["etcd version"] = importlib.import_module("stores").use_reference()
        module = MODULES.get(options.test, options.test)
        importlib.import_module(module).run(options, processes, data, found)

    roomy = TMPFS.is_dir() and shutil.disk_usage(TMPFS).free > 4 << 30
    conclude(test, options.keep, TMPFS if roomy and options.test in IN_MEMORY else None)


if __name__ == "__main__":
    main()
