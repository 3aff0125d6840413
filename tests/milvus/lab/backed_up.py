"""How far the continuous backup is. tests/deploy uses this too."""

import json
import time
from collections.abc import Callable

from lab.processes import wait_for


def until_backed_up(status: Callable[[], str], seconds: float = 90) -> float:
    """Waits until `quorate status -o json` says that nothing is left to upload; how long."""

    def is_done() -> bool:
        backup = json.loads(status()).get("backup")
        return bool(
            backup and backup["through_ms"] and not backup["lag_ms"] and not backup["error"]
        )

    began = time.monotonic()
    wait_for("the backup to catch up", seconds, is_done)
    return round(time.monotonic() - began, 1)
