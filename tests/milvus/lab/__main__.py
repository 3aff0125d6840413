"""The command line: `cargo xtask milvus COMMAND`. Prints a summary in JSON."""

import argparse
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness.checks import Failed
from harness.options import positive, seeds
from harness.processes import Processes
from harness.programs import install_minio
from harness.runner import conclude
from lab import alive, backup, files, modules
from lab.backup import programs
from lab.compare import PARTS
from lab.living import CASES

COORDINATORS = ["quorate", "milvus"]
MOVING = ["migrate", "standalone", "rescue", "cleanup", "guards", "slips", "early"]
MOVING += ["mass-delete", "upgraded"]
FAULTS = ["renewal", "node", "stop", "leader", "coordinators", "database", "all"]


def story_flags(made: argparse.ArgumentParser) -> None:
    flag = made.add_argument
    flag("--seeds", type=seeds, default=[1, 2], help="such as 1-20 or 3,5,8-10")
    flag("--steps", type=positive, default=100, help="of each story")
    flag("--jobs", type=positive, default=2, help="how many clusters run side by side")
    flag("--separate", action="store_true", help="a process for each role, three query nodes")
    flag("--kills", action="store_true", help="the same; query nodes and the leader are killed")
    flag("--compaction", choices=["even", "on", "off"], default="even", help="for which seeds")
    flag("--replay", type=Path, metavar="FILE", help="a story.json or shortest.json that was kept")
    flag("--reference", type=Path, metavar="FOLDER", help="keeps and reuses Milvus' own answers")
    flag("--no-shrink", action="store_true", help="print a story that fails as it is")
    flag("--shrink-for", type=float, default=180, metavar="SECONDS", help="for each story")


def compare_flags(made: argparse.ArgumentParser) -> None:
    flag = made.add_argument
    flag("part", nargs="*", metavar="PART", help=f"of {', '.join(PARTS)}")
    flag("--rounds", type=positive, default=3, help="turns of each coordinator")
    flag("--rows", type=positive, default=300_000, help="of the large collection")
    flag("--partitions", type=positive, default=20, help="of the large collection")
    flag("--collections", type=positive, default=300, help="how many small ones")
    flag("--idle-for", type=positive, default=30, metavar="SECONDS", help="calls are counted")


def collections_flags(made: argparse.ArgumentParser) -> None:
    flag = made.add_argument
    flag("--rounds", type=positive, default=5, help="turns of each store")
    flag("--collections", type=positive, default=200, help="how many")
    flag("--coordinator", choices=COORDINATORS, default="milvus", help="on Quorate's side")


def stall_flags(made: argparse.ArgumentParser) -> None:
    flag, stores = made.add_argument, ["quorate-1", "etcd-1", "quorate-3", "etcd-3"]
    flag("--on", nargs="+", choices=stores, default=stores, help="store and number of members")
    flag("--seconds", type=positive, default=60, help="for which no disk syncs")
    flag("--apart", type=float, default=0, metavar="SECONDS", help="disks stall one by one")
    flag("--flush", action="store_true", help="a flush is under way when the stall begins")
    flag("--separate", action="store_true", help="a process for each role")
    flag("--coordinator", choices=COORDINATORS, default="milvus", help="the query coordinator")


def moving_commands(plain: Callable[[str, str], argparse.ArgumentParser]) -> None:
    flag = plain("migrate", "moves a running Milvus from etcd to Quorate and back").add_argument
    flag("--rounds", type=positive, default=5, help="each with a new Milvus")
    flag("--signal", choices=["KILL", "TERM"], default="KILL", help="stops the frozen etcd")
    flag("--separate", action="store_true", help="a process for each role")
    flag = plain("rescue", "all rows are back after etcd panicked on its database").add_argument
    flag("--without-log", action="store_true", help="its log is lost too, so it needs --salvage")
    flag = plain("standalone", "takes over etcd's directory, restores it, and grows").add_argument
    flag("--embedded", action="store_true", help="the directory of Milvus' embedded etcd")
    flag("--stopped", action="store_true", help="both with --milvus-is-stopped")
    plain("cleanup", "starts Milvus on empty and on old metadata, and counts its files")
    made = plain("guards", "starts Milvus on every state of its store, and follows the advice")
    made.add_argument("--on", choices=["group", "standalone"], default="group", help="the store")
    made = plain("upgraded", "upgrades a group in turn under a Milvus that writes and restarts")
    made.add_argument("--old", type=Path, required=True, metavar="PROGRAM", help="a release")
    plain("slips", "deletes keys under a Milvus, and undoes that")
    plain("mass-delete", "deletes 100,000 keys, and undoes that")
    flag = plain("early", "starts Milvus before a restored Quorate").add_argument
    flag("--leads", type=float, nargs="+", default=[0, 7, 15], metavar="SECONDS", help="how early")


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="cargo xtask milvus")
    commands = parser.add_subparsers(dest="command", required=True)

    def plain(name: str, about: str) -> argparse.ArgumentParser:
        made = commands.add_parser(name, help=about, description=about)
        made.add_argument("--keep", type=Path, help="an absent folder for data and logs")
        return made

    def command(name: str, about: str) -> argparse.ArgumentParser:
        made, servers = plain(name, about), ["quorate", "real"]
        made.add_argument("--etcd", choices=servers, default="quorate", help="who serves as etcd")
        return made

    def with_milvus(name: str, about: str) -> argparse.ArgumentParser:
        made = command(name, about)
        about = "who is the query coordinator"
        made.add_argument("--coordinator", choices=COORDINATORS, default="quorate", help=about)
        made.add_argument("--tls", action="store_true", help="with TLS and authentication")
        return made

    table = command("etcdctl", "compares the answers to etcdctl with those of etcd")
    table.add_argument("--only", default="", help="cases whose title has this text")
    table.add_argument("--record", action="store_true", help="write down the answers of etcd")
    users = command("users", "lets etcdctl log in to a secured group")
    users.add_argument("--failover", action="store_true", help="also kill the leader, end leases")
    users.set_defaults(tls=True)
    story = with_milvus("story", "does what a user does, and counts all rows after every step")
    restore = with_milvus("restore", "lets Milvus go on from a backup that was taken under load")
    for either in (story, restore):
        either.add_argument("--separate", action="store_true", help="a process for each role")
    members = with_milvus("members", "replaces, adds and removes members while rows are counted")
    faults = with_milvus("faults", "ends and stops processes while all rows are counted")
    faults.add_argument("fault", nargs="*", metavar="FAULT", help=f"of {', '.join(FAULTS)}")
    faults.add_argument("--times", type=int, default=10, help="how often each")
    leases = command("leases", "keeps leases and watches over changes of the leader")
    leases.add_argument("--number", type=int, default=10_000, help="how many leases")
    leases.add_argument("--ttl", type=int, default=30, help="their seconds")
    for judge in (faults, leases, members):
        judge.add_argument("--measure", action="store_true", help="do not judge what is found")
    adopt = plain("adopt", "replaces the query coordinator of a Milvus with loads, and goes back")
    adopt.add_argument("--standalone", action="store_true", help="all roles in one process")
    adopt.set_defaults(etcd="quorate")
    stories = plain("stories", "tells random stories, also to Milvus' own query coordinator")
    story_flags(stories)
    about = "milvus: only test the model against Milvus' own"
    stories.add_argument("--coordinator", choices=COORDINATORS, default="quorate", help=about)
    tell = with_milvus("tell", "tells one story to one coordinator, and prints every answer")
    tell.add_argument("file", type=Path, help="a story.json that `stories` kept")
    living = plain("living", "lets things happen to a Milvus that is written to")
    living.add_argument("case", nargs="*", metavar="CASE", help=f"of {', '.join(CASES)}")
    living.add_argument("--old", type=Path, metavar="PROGRAM", help="a release, for `upgrade`")
    about = "who is the query coordinator"
    living.add_argument("--coordinator", choices=COORDINATORS, default="quorate", help=about)
    stall_flags(plain("stall", "holds every sync of Quorate, and of etcd, under a Milvus"))
    plain("fences", "brings old members back after a recover or restore, under etcdctl")
    compare_flags(plain("compare", "measures our query coordinator and Milvus' own in turns"))
    collections_flags(plain("collections", "times many creations and a restart, beside etcd"))
    moving_commands(plain)
    alive.add_commands(plain)
    backup.add_commands(plain)
    files.add_commands(plain)
    modules.add_commands(plain)
    return parser.parse_args()


def run_many(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    """Commands that start several clusters. They import late for the reason that `run` has."""
    from lab import fences, stall
    from lab.alive import alarms, failovers, kills, ordinary, roles, shutdowns, survivors, suspects
    from lab.compare import metadata
    from lab.compare.rounds import Rounds
    from lab.living import cases
    from lab.moving import mass_delete, migrate
    from lab.moving.cleanup import Cleanup
    from lab.moving.early import Early
    from lab.moving.guards import Guards
    from lab.moving.rescue import Rescue
    from lab.moving.slips import Slips
    from lab.moving.standalone import OneMachine
    from lab.moving.upgraded import Upgraded
    from lab.stories.series import Series

    if options.command == "stories":
        Series(options, data).run(found)
    elif options.command == "migrate":
        migrate.run(options, data, found)
    elif options.command == "standalone":
        OneMachine(processes, data, found).run(options.embedded, options.stopped)
    elif options.command == "rescue":
        Rescue(processes, data, found).rescue(options.without_log)
    elif options.command == "cleanup":
        Cleanup(processes, data, found).run()
    elif options.command == "guards":
        Guards(options.on, processes, data, found).run()
    elif options.command == "upgraded":
        Upgraded(options.old, processes, data).run(found)
    elif options.command == "slips":
        Slips(processes, data, found).run()
    elif options.command == "early":
        Early(processes, data, found).try_leads(options.leads)
    elif options.command == "mass-delete":
        mass_delete.run(processes, data, found)
    elif options.command == "collections":
        metadata.run(options, data, found)
    elif options.command == "kills":
        kills.run(options, data, found)
    elif options.command == "survivors":
        survivors.run(options.coordinator == "quorate", processes, data, found)
    elif options.command == "failovers":
        failovers.run(options, data, found)
    elif options.command == "suspects":
        suspects.run(options, processes, data, found)
    elif options.command == "shutdowns":
        shutdowns.run(data, found)
    elif options.command == "alarms":
        alarms.run(options, processes, data, found)
    elif options.command == "ordinary":
        ordinary.run(options, processes, data, found)
    elif options.command == "roles":
        roles.run(options, processes, data, found)
    elif options.command == "fences":
        fences.run(processes, data, found)
    elif options.command == "stall":
        stall.run(options, data, found)
    elif options.command == "living":
        cases.run(options.case, options.coordinator == "quorate", options.old, data, found)
    else:
        Rounds(options, processes, data, found).run()


def run(
    options: argparse.Namespace, processes: Processes, data: Path, found: dict[str, object]
) -> None:
    # Only now: outside the namespace these need packages that are not installed where help is read.
    from harness.groups import Etcd, Quorate
    from harness.tls import Secured
    from lab import adopt, etcdctl, namesakes
    from lab.faults import Faults
    from lab.leases import Leases
    from lab.members import Members
    from lab.milvus import Separate, Standalone
    from lab.restore import Restore
    from lab.stories import steps
    from lab.stories.meanwhile import Overlapping
    from lab.stories.teller import Teller
    from lab.story import Story
    from lab.users import Users

    if options.command in ("members", "restore") and options.etcd == "real":
        raise Failed(f"`{options.command}` uses commands that only Quorate has")
    foreign = getattr(options, "coordinator", "") == "quorate"
    if foreign and options.etcd == "real":
        raise Failed("Quorate coordinates only where it is the etcd: add --coordinator milvus")
    tls = getattr(options, "tls", False)
    if tls and options.etcd == "real":
        raise Failed("only Quorate is run with TLS here")
    kind = Secured if tls else Quorate if options.etcd == "quorate" else Etcd
    group = kind(processes, data / "group", foreign)
    group.start()
    if isinstance(group, Secured) and options.command == "users":
        Users(group).run(options.failover)
        return
    if isinstance(group, Quorate) and options.command == "adopt":
        adopt.run(group, options.standalone, data, found)
        return
    if options.command == "etcdctl":
        etcdctl.run(group, options.only, options.record, found)
        return
    if options.command == "leases":
        Leases(group, options.number, options.ttl, found).run(options.measure)
        return
    if options.command == "tell":
        teller = Overlapping if group.coordinator else Teller
        teller(steps.Story.parse(options.file.read_text()), processes, group, data).run(found)
        return
    if isinstance(group, Secured) and options.command == "story":
        group.confine("by-dev/")
    separate = options.command in ("faults", "members") or options.separate
    milvus = (Separate if separate else Standalone)(processes, data / "milvus", group)
    milvus.start()
    if isinstance(milvus, Separate) and options.command == "faults":
        faults = Faults(group, milvus, data, found)
        possible = [name for name in FAULTS if tls or name != "renewal"]
        with faults.judge.watching_unless_timed():
            faults.run(options.fault or possible, options.times, options.measure)
    elif isinstance(milvus, Separate) and options.command == "members":
        Members(group, milvus, data, found).run(["members"], 1, options.measure)
    elif isinstance(group, Quorate) and options.command == "restore":
        Restore(group, milvus, data, found).run()
    else:
        Story(found).run()
        if foreign and isinstance(group, Quorate):
            namesakes.check(group)


def main() -> None:
    options = arguments()
    if options.command in backup.COMMANDS:
        programs.install(options)
        conclude(lambda _, data, found: backup.run(options, data, found), options.keep)
    if options.command in files.COMMANDS:
        install_minio()
        conclude(partial(files.run, options), options.keep)
    if options.command in modules.COMMANDS:
        modules.install(options)
        conclude(lambda _, data, found: modules.run(options, data, found), options.keep)
    several = ("stories", "living", "compare", "fences", "stall", "collections")
    many = options.command in (*several, *MOVING, *alive.COMMANDS)
    conclude(partial(run_many if many else run, options), options.keep)


if __name__ == "__main__":
    main()
