"""Which etcd the tests run beside: the version that LAB_ETCD names."""

import os
import sys

PACKAGED, NEWEST = "3.5.16", "3.7.4"
VERSIONS = (PACKAGED, "3.5.36", NEWEST)
BUILT = VERSIONS[1:]
VERSION = os.environ.get("LAB_ETCD") or PACKAGED
if VERSION not in VERSIONS:
    sys.exit(f"error: LAB_ETCD is `{VERSION}`, but must be one of {', '.join(VERSIONS)}")
FOLDER = "etcd" if VERSION == PACKAGED else f"etcd-{VERSION}"
