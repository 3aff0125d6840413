"""The addresses of a cluster, from the ranges for documentation and benchmarks."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Addresses:
    """`node` and `pods` take a number. `flags` are for `ip address add`."""

    gateway: str
    node: str
    length: int
    pods: str
    services: str
    api_service: str
    flags: str = ""


def in_url(address: str) -> str:
    return f"[{address}]" if ":" in address else address


IPV4 = Addresses("192.0.2.1", "192.0.2.{}", 24, "198.18.{}.0/24", "198.19.0.0/16", "198.19.0.1")
IPV6 = Addresses(
    gateway="2001:db8::1",
    node="2001:db8::{}",
    length=64,
    pods="2001:db8:{}::/64",
    services="2001:db8:ff::/112",
    api_service="2001:db8:ff::1",
    flags="nodad",
)
