"""Unpacks a minimal Debian 12, and its etcd beside it: `install.py FOLDER`."""

from pathlib import Path

from harness import programs
from harness.installers import debian, debian_source, install


def system(folder: Path) -> None:
    """Only the packages that every Debian has. The second one keeps the rest of Perl out."""
    debian(folder, "?essential", "usr-is-merged", source=debian_source("bookworm"), complete=True)


def etcd(folder: Path) -> None:
    programs.etcd(folder, debian_source("bookworm"))


if __name__ == "__main__":
    install(Path(__file__), system, etcd)
