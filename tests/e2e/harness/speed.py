"""Whether a suite fails for being slow. Times mean something only on an idle machine, so
the long suites have them reported and not judged. Deadlines against hangs always hold."""

import os

IS_JUDGED = os.environ.get("LAB_JUDGE_SPEED") != "0"
