"""Runs pytest in a network namespace: the samples listen on all interfaces, at fixed ports."""

import sys
from pathlib import Path

import pytest

from lab import network

if __name__ == "__main__":
    network.enter()
    sys.exit(pytest.main([str(Path(__file__).parent), *sys.argv[1:]]))
