"""What the suites with real programs share. tests/e2e/README.md describes it."""

import sys

from harness.omission import announce

# Here, because an older Python cannot even parse the other modules.
if sys.hexversion < 0x030F0000:
    sys.exit(announce("these tests need Python 3.15 or later", sys.stderr))
