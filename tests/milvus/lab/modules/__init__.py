"""Milvus 2.6 and 3.0, as far as their Go modules go: they have no whole server."""

import argparse
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness.milvus_pkg import PKG_TAGS, install_pkg
from harness.options import seeds
from harness.paths import TOOLS
from harness.programs import install_minio
from lab.backup import Case, programs, run_each

COMMANDS = ["migrate-woodpecker", "protos"]


def add_commands(plain: Callable[[str, str], argparse.ArgumentParser]) -> None:
    log = plain("migrate-woodpecker", "lets Woodpecker write through a switch and five elections")
    protos = plain("protos", "decodes drawn values that the protos of Milvus 2.6 and 3.0 made")
    for either in (log, protos):
        either.add_argument("--seeds", type=seeds, default=[1], help="such as 1-20 or 3,5,8-10")


def install(options: argparse.Namespace) -> None:
    """To be called while there is still a network."""
    if options.command == "protos":
        install_pkg(TOOLS)
    else:
        install_minio()
        programs.install_woodpecker()


def run(options: argparse.Namespace, data: Path, found: dict[str, object]) -> None:
    # Only now: they need packages that are not installed where help is read.
    from lab.modules import files, protos, writers

    cases = dict[str, Case]()
    for seed in options.seeds:
        if options.command == "protos":
            cases |= {f"{it}-seed-{seed}": partial(protos.play, it, seed) for it in PKG_TAGS}
            cases |= {f"{it}-{seed}": partial(files.play, it, seed) for it in files.DUMPS}
        else:
            cases[f"seed-{seed}"] = partial(writers.play, seed)
    run_each(cases, list(cases), data, found)
