"""Installs etcdctl and the stores into one folder: `install.py FOLDER`."""

from pathlib import Path

from harness.installers import install
from harness.programs import etcd, minio, seaweedfs

if __name__ == "__main__":
    install(Path(__file__), etcd, minio, seaweedfs)
