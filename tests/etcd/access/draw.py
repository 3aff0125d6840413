"""Random requests on few keys, so that they often meet the edges of permissions."""

import random

from access.calls import Call, call
from wire import Fields, prefix

USERS = ("anna", "ben", "Zoë b.", "worker")
# Two are called like Quorate's own roles, which must give them nothing.
ROLES = ("one", "two", "read", "administer")
FOLDERS = (b"a/", b"b/", b"c/")
ENDINGS = (b"", b"1", b"1\0", b"2", b"3", b"lock/", b"\xff")
EDGES = (b"\0", b"a", b"a0", b"b0", b"c0", b"\xff")
LEASES = (1, 2, 3, 4)


class Draw(random.Random):
    folder = FOLDERS[0]  # most keys of one request lie in it, or few would be allowed

    def chance(self, percent: float) -> bool:
        return self.random() * 100 < percent

    def key(self) -> bytes:
        if self.chance(5):
            return self.choice((b"", *EDGES))
        return (self.folder if self.chance(92) else self.choice(FOLDERS)) + self.choice(ENDINGS)

    def keys(self) -> Fields:
        first, last = sorted((self.key(), self.key() + self.choice((b"", b"5", b"5"))))
        whole = prefix(self.folder)["range_end"]
        ranges = [(first, b""), (self.folder, whole), (first, last), (first, whole)]
        ranges += [(first, self.choice(EDGES)), (first, b"\0"), (last, first), (b"\0", b"\0")]
        ((key, end),) = self.choices(ranges, (35, 25, 20, 8, 4, 4, 2, 2))
        return {"key": key, "range_end": end}

    def user(self) -> str:
        return self.choice(("root", "root", "") if self.chance(10) else USERS)

    def role(self) -> str:
        return self.choice(("root", "root", "") if self.chance(7) else ROLES)

    def password(self) -> str:
        return self.randbytes(8).hex() + self.choice(("", "", " ", ":ä"))

    def permission(self) -> Fields:
        keys = prefix(self.folder) if self.chance(30) else self.keys()
        return {"permType": self.choice((0, 1, 2, 2)), **keys}

    def range(self) -> Fields:
        return self.keys() | {it: self.chance(15) for it in ("count_only", "serializable")}

    def put(self) -> Fields:
        fields: Fields = {"key": self.key(), "prev_kv": self.chance(30)}
        fields |= {"ignore_value": True} if self.chance(5) else {"value": self.randbytes(2)}
        if self.chance(30):
            fields |= {"ignore_lease": True} if self.chance(20) else {"lease": self.choice(LEASES)}
        return fields

    def delete(self) -> Fields:
        return self.keys() | {"prev_kv": self.chance(40)}

    def txn(self, depth: int = 0) -> Fields:
        compares = [self.keys() | {"result": self.randrange(4), "version": 1}]
        return {
            "compare": compares if self.chance(50) else [],
            "success": [self.step(depth) for _ in range(self.randrange(3))],
            "failure": [self.step(depth) for _ in range(self.randrange(2))],
        }

    def step(self, depth: int) -> Fields:
        if depth < 3 and self.chance(25):
            return {"request_txn": self.txn(depth + 1)}
        if self.chance(40):
            # etcd crashes if it has to keep something of a key that the transaction deletes.
            return {"request_put": self.put() | {"ignore_value": False, "ignore_lease": False}}
        if self.chance(35):
            return {"request_delete_range": self.delete()}
        return {"request_range": self.range()}

    def request(self, name: str) -> Call:
        """Of the calls that need to know nothing of the state."""
        lease = self.choice(LEASES)
        fields: Fields
        match name:
            case "Range" | "RangeStream":
                fields = self.range()
            case "Put":
                fields = self.put()
            case "DeleteRange":
                fields = self.delete()
            case "Txn":
                fields = self.txn()
            case "Watch":
                fields = {"create_request": self.delete()}
            case "LeaseGrant":
                fields = {"ID": lease, "TTL": 86400}
            case "LeaseRevoke" | "LeaseKeepAlive":
                fields = {"ID": lease}
            case "LeaseTimeToLive":
                fields = {"ID": lease, "keys": self.chance(60)}
            case "Lock" | "Campaign":
                fields = {"name": self.folder + b"lock", "lease": lease}
            case "Leader" | "Observe":
                fields = {"name": self.folder + b"lock"}
            case "Unlock":
                fields = {"key": self.key() or b"a"}
            case "Alarm":
                fields = {"action": self.randrange(3), "alarm": "NOSPACE"}
            case "MoveLeader":
                fields = {"targetID": 99}
            case _:
                fields = self.about_users(name)
        return call(name, **fields)

    def about_users(self, name: str) -> Fields:
        user, role = self.user(), self.role()
        login = {"name": user, "password": self.password()}
        without = {"name": user, "options": {"no_password": True}}
        requests: dict[str, Fields] = {
            "UserAdd": without if user != "root" and self.chance(10) else login,
            "UserGrantRole": {"user": user, "role": role},
            "UserRevokeRole": {"name": user, "role": role},
            "RoleAdd": {"name": role},
            "RoleGrantPermission": {"name": role, "perm": self.permission()},
            "RoleRevokePermission": {"role": role, **self.keys()},
            **dict.fromkeys(("Authenticate", "UserChangePassword"), login),
            **dict.fromkeys(("UserGet", "UserDelete"), {"name": user}),
            **dict.fromkeys(("RoleGet", "RoleDelete"), {"role": role}),
        }
        return requests.get(name, {})
