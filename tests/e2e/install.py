"""Installs what the tests of the harness need, into one folder: `install.py FOLDER`."""

from pathlib import Path

from harness.installers import install
from harness.programs import etcd

if __name__ == "__main__":
    install(Path(__file__), etcd)
