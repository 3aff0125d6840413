"""`etcdctl user`, `role` and `auth` print the same for Quorate as for etcd 3.5."""

import re
import subprocess

from access.judge import Judge, Known
from harness.groups import Group
from harness.paths import TOOLS

# Whoever asks for a password reads `typed`.
SCRIPT = """
    auth status; user list; role list; auth enable; auth disable; user get anna; role get one
    user add root:secret; user add root:other; user add anna --interactive=false
    user add ben --new-user-password=second; user add cert --no-password; role add one
    role add one; role add two; role grant-permission one readwrite a/ --prefix
    role grant-permission one read b; role grant-permission one write c e
    role grant-permission two read x --from-key; role grant-permission two read z a
    role grant-permission none read a; user grant-role anna two; user grant-role anna one
    user grant-role anna none; user grant-role none one; role get one; role get two -w json
    user get anna; user get anna --detail; user list; role list -w fields
    --user=anna:typed put z 0; auth enable; user list; get a/1; ROOT auth status
    ROOT role get root; ROOT user get root --detail; ROOT user delete root; ROOT role delete root
    ROOT user revoke-role root root; --user=anna:wrong get a/1; --user=none:typed get a/1
    ANNA put a/1 v; ANNA get a/ --prefix; ANNA put b v; ANNA put c v --prev-kv
    ANNA user get anna --detail; ANNA user get ben; ANNA role list; ANNA auth disable
    ANNA user passwd anna --interactive=false; ANNA watch c; ANNA lock b/lock true
    ANNA lock a/lock true; ROOT user passwd ben --interactive=false; --user=ben:second get a/1
    --user=ben:typed user get ben; ROOT role revoke-permission one a/ --prefix
    ROOT role revoke-permission one q; ANNA get a/1; ROOT user revoke-role anna one
    ROOT user revoke-role anna one; ROOT role delete two; ROOT user get anna -w json
    ROOT user delete anna; ROOT auth disable; auth status; get a/1; user delete root; user list
"""
LINES = [it.strip() for it in re.split("[;\n]", SCRIPT.strip())]
LOGINS = {"ROOT": "--user=root:secret", "ANNA": "--user=anna:typed"}
# The client's log has times and addresses; ids and terms are each store's own.
OWN = r'(?m)^\{"level".*\n|"(cluster_id|member_id|raft_term|ClusterID|MemberID|RaftTerm)" ?: ?\d+'


def typed(version: str, store: Group, line: str) -> str:
    command = [str(TOOLS / f"etcd-{version}/usr/bin/etcdctl"), f"--endpoints={store.endpoints}"]
    command += ["--dial-timeout=30s", "--command-timeout=30s"]
    command += [LOGINS.get(word, word) for word in line.split()]
    done = subprocess.run(
        command, input="typed\n", capture_output=True, text=True, timeout=90, check=False
    )
    return f"exit code {done.returncode}: {re.sub(OWN, '', done.stdout + done.stderr)!r}"


def compare(version: str, stores: list[Group], judge: Judge) -> None:
    judge.place = f"etcdctl {version}"
    for line in LINES:
        theirs, newest, ours = (typed(version, it, line) for it in stores)
        judge.seen["etcdctl succeeded" if "exit code 0" in theirs else "etcdctl failed"] += 1
        if ours == newest != theirs and "Role root" in theirs:
            judge.known[Known.ROOT_ROLE] += 1
        elif ours != theirs:
            judge.differs(f"etcdctl {line}", f"\n  etcd: {theirs}\n  Quorate: {ours}")
