"""Runs one fault with the program and package of 0.2.0, seed after seed, until the judge objects.

    LAB_QUORATE=PROGRAM PYTHONPATH=PACKAGE:... python as_released.py FOLDER KIND COUNT FAULT

The last line is the judge's objection. That release has no list of garbage, so no file is deleted.
"""

import asyncio
import dataclasses
import math
import sys
from pathlib import Path
from random import Random
from unittest.mock import patch

import quorate
from quorate.v1 import collection_pb2 as pb

import tenant_faults
import tenant_seeds
from service import CONFIG, Service

SEEDS = range(1, 11)


class Operator(quorate.Operator):
    """Changes names as its users had to: by putting the whole collection again."""

    def __init__(self, client: quorate.Client) -> None:
        super().__init__(client)
        self.client = client
        self.aliases: dict[str, str | int] = {}

    async def rename(self, collection: str | int, name: str) -> None:
        spec = (await self.describe(collection)).spec
        spec.name = name
        await self.put(spec)

    async def set_alias(self, alias: str, collection: str | int) -> None:
        specs = []
        if alias in self.aliases:
            specs.append((await self.describe(self.aliases[alias])).spec)
            specs[0].aliases.remove(alias)
        specs.append((await self.describe(collection)).spec)
        specs[-1].aliases.append(alias)
        self.aliases[alias] = collection
        await self.put(*specs)

    async def put(self, *specs: pb.CollectionSpec) -> None:
        request = pb.PutCatalogRequest(changes=[pb.CatalogChange(collection=it) for it in specs])
        await self.client.call(request, pb.PutCatalogResponse)


class NothingFound(Exception):
    pass


async def end(service: Service, random: Random) -> None:
    """In place of the last checks of a run, which need a newer group."""
    service.supervisor.check_events()
    raise NothingFound


def main(folder: str, kind: str, count: str, fault: str) -> None:
    config = dataclasses.replace(CONFIG, keep_files_seconds=math.inf)
    chosen = [getattr(tenant_faults, fault), end]
    if fault == "drain":  # else the hand-offs that stop with it would be found first
        patch("health.UNEXPLAINED_SECONDS", math.inf).start()
    for seed in SEEDS:
        (work := Path(folder, str(seed))).mkdir()
        try:
            asyncio.run(tenant_seeds.run(work, seed, kind, int(count), chosen, config))
        except NothingFound:
            continue
        except AssertionError as error:
            print(f"{type(error).__name__} in seed {seed}: {str(error)[:400]!r}")
            return
    print("nothing was found")


if __name__ == "__main__":
    with patch("quorate.Operator", Operator):
        main(*sys.argv[1:])
