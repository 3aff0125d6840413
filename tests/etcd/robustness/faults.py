"""The faults that a plan names, and whether they leave a majority that must be able to write."""

import itertools
import random
import signal
from contextlib import ExitStack

from harness.hosted_groups import HostedQuorate
from harness.links import Link, between
from stores import note


class Faults(ExitStack):
    """They last until the `with` ends."""

    def __init__(self, group: HostedQuorate, leader: int, chance: random.Random) -> None:
        super().__init__()
        self.group, self.leader, self.chance = group, leader, chance
        self.everybody = sorted(group.members)
        self.paused, self.unsound, self.bad_links = set[int](), set[int](), set[Link]()

    def leave_majority(self, voters: set[int], size: int) -> bool:
        """Whether more than half of `size` voters are sound and reach each other."""
        choices = itertools.combinations(voters - self.unsound, size // 2 + 1)
        return any(not between(it, it) & self.bad_links for it in choices)

    def awake(self) -> list[int]:
        return sorted(set(self.group.members) - self.paused)

    def victim(self) -> list[int]:
        """Mostly the leader; nobody if all are down."""
        awake = self.awake()
        if self.leader in awake and self.chance.random() < 0.7:
            return [self.leader]
        return self.chance.sample(awake, min(1, len(awake)))

    def followers(self) -> list[int]:
        others = [it for it in self.everybody if it != self.leader]
        return self.chance.sample(others, len(others))

    def harm(self, what: str, members: list[int]) -> list[int]:
        note(f"{what}: {members}")
        self.unsound.update(members)
        return members

    def cut(self, links: set[Link], only_calls: bool = False) -> None:
        note(f"cut {'calls' if only_calls else 'packets'}: {sorted(links)}")
        self.bad_links |= links
        self.enter_context(self.group.network.cut(links, only_calls))

    def kill(self, members: list[int] | None = None) -> None:
        for member in self.harm("killed", members or self.victim()):
            self.group.kill(member)
            self.callback(self.group.start_member, member)

    def lose_majority(self) -> None:
        self.kill(self.chance.sample(self.everybody, len(self.everybody) // 2 + 1))

    def stop(self) -> None:
        for member in self.harm("stopped", self.victim()):
            self.group.terminate(member)
            self.callback(self.group.start_member, member)

    def pause(self) -> None:
        for member in self.harm("paused", self.victim()):
            self.paused.add(member)
            self.group.members[member].signal(signal.SIGSTOP)
            self.callback(self.paused.remove, member)
            self.callback(self.group.members[member].signal, signal.SIGCONT)

    def transfer(self) -> None:
        for member in [it for it in self.followers() if it not in self.unsound]:
            note(f"transfer to {member}")
            self.group.order("member", "transfer-leader", "--to", str(member))
            self.leader = member

    def isolate(self) -> None:
        self.cut(between(self.victim(), self.everybody))

    def split(self) -> None:
        self.cut(between(self.everybody, self.everybody))

    def one_way(self) -> None:
        victim, end = self.victim(), self.chance.randrange(2)
        links = {it for it in between(victim, self.everybody) if it[end] in victim}
        self.cut(links, only_calls=self.chance.random() < 0.7)

    def cut_link(self) -> None:
        self.cut(between([self.leader], self.followers()[:1]))

    def minority(self) -> None:
        self.cut(between([self.leader], self.followers()[1:]))

    def star(self) -> None:
        """Everybody reaches only one follower."""
        rim = [self.leader, *self.followers()[1:]]
        self.cut(between(rim, rim))

    def delay(self) -> None:
        members = self.chance.choice([self.victim(), self.everybody])
        round_trip_ms = self.chance.choice([60, 120, 240])
        note(f"round trips of {round_trip_ms} ms: {members}")
        links = between(members, self.everybody)
        self.enter_context(self.group.network.shaped(links, round_trip_ms / 2000))

    def thin(self) -> None:
        kbit = self.chance.choice([100, 300, 1000])
        links = between(self.harm(f"{kbit} kbit/s", self.victim()), self.everybody)
        self.enter_context(self.group.network.shaped(links, kbit=kbit))

    def slow_disks(self) -> None:
        sync_s = self.chance.choice([0.15, 0.3, 1])
        members = self.chance.choice([self.victim(), self.followers(), self.everybody])
        for member in self.harm(f"syncs of {sync_s} s", members):
            self.group.disks[member].sync_s = sync_s
            self.callback(setattr, self.group.disks[member], "sync_s", 0)

    def hang_disk(self, members: list[int] | None = None) -> None:
        for member in self.harm("hung disks", members or self.victim()):
            self.group.disks[member].working.clear()
            self.callback(self.group.disks[member].working.set)

    def hang_all_disks(self) -> None:
        self.hang_disk(self.everybody)

    def cut_and_hang(self) -> None:
        self.cut_link()
        self.hang_disk([self.leader])
