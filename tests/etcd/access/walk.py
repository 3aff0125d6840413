"""One seed: drawn callers make drawn calls, which also change who may do what."""

from access.calls import ETCD, GATEWAY, Call, call, tenant
from access.draw import FOLDERS, ROLES, USERS, Draw
from access.judge import Known, is_refusal
from access.trio import CHANGES_OF_ACCESS, PROBE, Login, Trio
from access.watches import Watch
from compare.pair import EVERYTHING, Diverged
from wire import prefix

# Whatever hashes a password or copies the store is rare.
WEIGHTS = (
    dict.fromkeys(ETCD, 10)
    | {"Range": 110, "Put": 160, "DeleteRange": 50, "Txn": 200, "Watch": 40, "LeaseGrant": 25}
    | {"LeaseTimeToLive": 25, "LeaseKeepAlive": 20, "RoleGrantPermission": 50, "UserGrantRole": 25}
    | {"RoleRevokePermission": 20, "UserAdd": 5, "RoleDelete": 3, "AuthEnable": 3}
    | dict.fromkeys(("Authenticate", "UserChangePassword", "UserDelete", "AuthDisable"), 2)
    | dict.fromkeys(("Snapshot", "Defragment"), 2)
)
ANONYMOUS = Login("anonymous")
FORGED = Login("forged", tokens=["root." + "0" * 64] * 3, is_outdated=True)
# Beyond 12, etcd's sort no longer keeps the order of ranges with the same start.
PERMISSIONS_MAX = 10


class Walk:
    def __init__(self, trio: Trio, seed: int) -> None:
        self.trio, self.judge, self.draw = trio, trio.judge, Draw(seed)
        self.is_enabled = False
        self.logins, self.outdated = dict[str, Login](), list[Login]()
        self.watches = list[Watch]()

    def begin(self) -> None:
        steps = [*tenant("root", self.draw.password()), *(call("RoleAdd", name=it) for it in ROLES)]
        for user, role, folder in zip(USERS, ROLES, FOLDERS, strict=False):
            steps.append(call("UserAdd", name=user, password=self.draw.password()))
            steps.append(call("UserGrantRole", user=user, role=role))
            steps.append(
                call("RoleGrantPermission", name=role, perm=prefix(folder) | {"permType": 2})
            )
        for asked in steps:
            self.send(asked)

    def step(self) -> None:
        draw = self.draw
        if not self.is_enabled and draw.chance(4):
            self.enable()
        draw.folder = draw.choice(FOLDERS)
        (name,) = draw.choices(list(WEIGHTS), list(WEIGHTS.values()))
        asked = self.aim(draw.request(name))._replace(as_json=name in GATEWAY and draw.chance(12))
        self.send(asked, self.caller(name))
        if len(self.watches) > 3 or (self.watches and draw.chance(1)):
            self.watches.pop(0).finish(self.trio, False)

    def end(self) -> None:
        while self.watches:
            self.watches.pop().finish(self.trio, False)
        self.send(call("Range", **EVERYTHING))

    def enable(self) -> None:
        if "root" not in self.logins:
            self.send(call("UserAdd", name="root", password=self.draw.password()))
        self.send(call("UserGrantRole", user="root", role="root"))
        self.send(call("AuthEnable"))

    def caller(self, name: str) -> Login:
        draw, users = self.draw, [it for it in self.logins.values() if it.name != "root"]
        if draw.chance(60 if name in CHANGES_OF_ACCESS else 8 if WEIGHTS[name] > 10 else 25):
            return self.trio.root
        if draw.chance(12) or not users:
            return draw.choice([ANONYMOUS, ANONYMOUS, FORGED, *self.outdated[-2:]])
        return draw.choice(users)

    def aim(self, asked: Call) -> Call:
        """Points a request at what exists, and sees to it that it will not wait."""
        draw, trio, request = self.draw, self.trio, asked.request
        match asked.name:
            case "Range" if draw.chance(15):
                request.revision = trio.look(PROBE).header.revision + 1 - draw.randrange(20)
            case "Compact":
                # etcd mishandles a compaction at a revision that changed a key twice.
                self.end()
                request.revision = trio.ask(call("Put", key=b"z"))[0].header.revision
            case "Lock" | "Campaign":
                trio.ask(call("DeleteRange", **prefix(request.name + b"/")))
            case "Observe":
                trio.ask(call("Put", key=request.name + b"/"))
            case "Proclaim" | "Resign":
                # Nothing ties the key to the name, so it may be anybody's.
                key, name = draw.key() or b"a", draw.choice(FOLDERS) + b"lock"
                leader = {"name": name, "key": key, "rev": 1, "lease": 1}
                for it in trio.look(call("Range", key=key)).kvs:
                    leader |= {"rev": it.create_revision, "lease": it.lease or 1}
                return call(asked.name, leader=leader)
            case "Authenticate" | "UserChangePassword" if request.name in self.logins:
                if draw.chance(60 if asked.name == "Authenticate" else 20):
                    request.password = self.logins[request.name].password
            case "RoleRevokePermission" if draw.chance(80):
                if held := getattr(trio.look(call("RoleGet", role=request.role)), "perm", None):
                    chosen = draw.choice(held)
                    request.key, request.range_end = chosen.key, chosen.range_end
        return asked

    def send(self, asked: Call, who: Login | None = None) -> None:
        who = who or self.trio.root
        answers, streams = self.trio.start(asked, who)
        if asked.name == "Alarm" and asked.request.action == asked.request.ACTIVATE:
            self.trio.ask(call("Alarm", action="DEACTIVATE", alarm="NOSPACE"))
        if asked.name == "Campaign" and is_refusal(answers[0]):
            self.match_leftover(asked)
        if any(map(is_refusal, answers)):
            return
        if asked.name == "Watch":
            self.watches.append(Watch(asked, who, streams))
        elif asked.name in CHANGES_OF_ACCESS:
            self.follow(asked)
            for watch in [it for it in self.watches if it.is_revoked(self.trio)]:
                self.watches.remove(watch)
                watch.finish(self.trio, True)

    def match_leftover(self, campaign: Call) -> None:
        if self.trio.look(call("Range", **prefix(campaign.request.name + b"/"))).kvs:
            self.judge.known[Known.CAMPAIGN] += 1
            self.trio.ask(campaign)

    def follow(self, asked: Call) -> None:
        """Does what clients do after such a change."""
        request = asked.request
        match asked.name:
            case "AuthDisable":
                self.is_enabled = False
            case "AuthEnable" if not self.is_enabled:
                self.is_enabled = True
                for login in list(self.logins.values()):
                    self.retire(login.name)
                    self.admit(login.name, login.password)
            case "UserAdd" if not request.options.no_password:
                self.admit(request.name, request.password)
            case "UserChangePassword" if request.name in self.logins:
                self.retire(request.name)
                self.admit(request.name, request.password)
            case "UserDelete" if request.name in self.logins:
                self.retire(request.name)
            case "RoleGrantPermission":
                self.tidy(asked)

    def admit(self, name: str, password: str) -> None:
        self.logins[name] = Login(name, password)
        self.trio.root = self.logins.get("root", self.trio.root)
        if self.is_enabled:
            self.log_in(self.logins[name])

    def retire(self, name: str) -> None:
        login = self.logins.pop(name)
        login.is_outdated = True
        if any(login.tokens):
            self.outdated.append(login)

    def log_in(self, login: Login) -> None:
        asked = call("Authenticate", name=login.name, password=login.password)
        answers = self.trio.ask(asked, ANONYMOUS)
        if any(map(is_refusal, answers)):
            raise Diverged(str(asked))
        login.tokens = [it.token for it in answers]

    def tidy(self, granted: Call) -> None:
        role, new = granted.request.name, granted.request.perm
        held = [(it.key, it.range_end) for it in self.trio.look(call("RoleGet", role=role)).perm]
        if len(set(held)) < len(held):
            self.judge.known[Known.SECOND_GRANT] += 1
            self.send(call("RoleRevokePermission", role=role, key=new.key, range_end=new.range_end))
        elif len(held) > PERMISSIONS_MAX:
            key, end = self.draw.choice(held)
            self.send(call("RoleRevokePermission", role=role, key=key, range_end=end))
