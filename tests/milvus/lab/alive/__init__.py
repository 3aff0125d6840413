"""What Quorate knows of Milvus' processes, and what it does when one dies."""

import argparse
from collections.abc import Callable
from pathlib import Path

from harness.options import positive, seeds

# Here, since the command line lists them where pymilvus is not installed.
COMMANDS = [
    "kills",
    "survivors",
    "roles",
    "failovers",
    "suspects",
    "shutdowns",
    "alarms",
    "ordinary",
]
SIDES = {
    "etcd": "etcd 3.5",
    "quorate": "Quorate as etcd",
    "both": "Quorate as etcd and query coordinator",
}
# By default a proxy looks up a node's session once in 200 ms. Calls that a kill interrupts retry
# together, so only one of them in each round learns that the session is gone.
CHECK_INTERVAL = "grpc.client.minSessionCheckInterval"
PARTS = ["contents", "ends"]
FAILOVERS = ["coordinators", "proxy", "datanode", "standalone", "cluster"]


def add_commands(plain: Callable[[str, str], argparse.ArgumentParser]) -> None:
    flag = plain("kills", "kills query nodes under a client, on etcd and on Quorate").add_argument
    flag("--kills", type=positive, default=10, help="in each arrangement")
    flag("--turn", type=positive, default=5, help="kills before the next arrangement has its turn")
    flag("--rate", type=positive, help="calls a second, instead of one after the other")
    flag("--tuned", action="store_true", help=f"Milvus has {CHECK_INTERVAL}: 0")
    flag("--only", choices=SIDES, action="append", help="this arrangement; may be repeated")
    flag("--picture", type=Path, metavar="FILE", help="draws the result as an SVG")
    flag = plain("survivors", "makes living query nodes look dead").add_argument
    about = "who is the query coordinator"
    flag("--coordinator", choices=["quorate", "milvus"], default="milvus", help=about)
    flag = plain("roles", "kills each role, and checks what Quorate says of Milvus").add_argument
    flag("--only", choices=PARTS, help="this part")
    flag("--seed", type=int, default=1, help="draws the operations of `contents`")
    flag("--steps", type=positive, default=25, help="how many")
    flag = plain("failovers", "times the outage after a kill of each role").add_argument
    flag("--of", nargs="+", choices=FAILOVERS, default=FAILOVERS, help="what is killed")
    flag("--kills", type=positive, default=3, help="of each on Quorate; etcd gets one")
    flag("--only", choices=["etcd", "quorate"], help="this store")
    flag = plain("suspects", "makes living processes of every role look dead").add_argument
    flag("--hardest", action="store_true", help="only the hardest combinations")
    flag("--only", default="", metavar="TEXT", help="cases whose title has this text")
    flag("--direct", action="store_true", help="without a load balancer, and without its cases")
    plain("shutdowns", "times SIGTERM of each role, with and without revocation")
    flag = plain("alarms", "holds `health --milvus` against a client under faults").add_argument
    flag("--seed", type=int, default=1, help="draws the faults")
    flag("--faults", type=seeds, default="1-30", help="which of them, such as 1-30 or 3,5")
    flag("--revoke", action="store_true", help="with milvus.revoke_dead_processes")
    flag = plain("ordinary", "uses Milvus; `health --milvus` must raise no alarm").add_argument
    flag("--seed", type=int, default=1, help="draws the steps")
    flag("--seconds", type=positive, default=900, help="at least so long")
