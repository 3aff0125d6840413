"""A command that waits for a slow member does not blame another address."""

from pathlib import Path

import pytest

from harness.command_line import Typed
from harness.processes import Processes
from harness.relay import Relay
from harness.tls import Secured


class WithoutLocalhost(Secured):
    numbers, hosts = (1,), "127.0.0.1"


@pytest.mark.parametrize("order", ["localhost:7420,{}", "{},localhost:7420"])
def test_a_name_that_the_certificate_lacks_is_no_reason_to_wait(
    private_network: None, processes: Processes, work: Path, order: str
) -> None:
    group = WithoutLocalhost(processes, work / "group")
    group.start()
    Typed(group, "member", "list", "--coordinators=localhost:7420").fails("CERTIFICATE_UNTRUSTED")
    slow = Relay("127.0.0.1:7420", allowance=0)
    typed = Typed(group, "member", "list", f"--coordinators={order.format(slow.endpoint)}")
    typed.says("still waiting")
    slow.released.set()
    typed.succeeds(f"no answer yet from {slow.endpoint}")
    assert "CERTIFICATE" not in typed.said()
