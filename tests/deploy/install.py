"""Installs what the tests of docs/sample need, into one folder: `install.py FOLDER`."""

from pathlib import Path

from lab.tools import debian, install

# From Debian 13 on, promtool is a package of its own.
PROMETHEUS = "?or(?exact-name(prometheus),?exact-name(promtool))"


def programs(folder: Path) -> None:
    debian(folder, PROMETHEUS, "systemd", "libsystemd-shared", "iproute2", "libbpf1", "libmnl0")


if __name__ == "__main__":
    install(Path(__file__), programs)
