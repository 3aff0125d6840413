"""Probes and metrics. No proxy is asked, whatever the environment says."""

import re
from contextlib import closing
from http.client import HTTPConnection, HTTPSConnection
from ssl import SSLContext
from urllib.parse import urlsplit

from harness.checks import Failed


def get(url: str, timeout: float = 10, context: SSLContext | None = None, source: str = "") -> str:
    """The page, which must be answered with success. `source` is the address that asks."""
    scheme, address, path, query, _ = urlsplit(url)
    own = (source, 0) if source else None
    connection = (
        HTTPSConnection(address, timeout=timeout, source_address=own, context=context)
        if scheme == "https"
        else HTTPConnection(address, timeout=timeout, source_address=own)
    )
    try:
        with closing(connection):
            connection.request("GET", f"{path}?{query}" if query else path)
            answer = connection.getresponse()
            if not 200 <= answer.status < 400:
                raise Failed(f"{url}: {answer.status} {answer.reason}")
            return answer.read().decode()
    except OSError as error:
        raise Failed(f"{url}: {error}") from error


def probe(url: str, timeout: float = 10, context: SSLContext | None = None) -> str | None:
    """The page, or None while it is not answered with success."""
    try:
        return get(url, timeout, context)
    except Failed:
        return None


def metric(url: str, name: str, context: SSLContext | None = None, source: str = "") -> float:
    """Summed over its labels; 0 if the server has not counted any yet."""
    page = get(f"{url}/metrics", 30, context, source)
    return sum(map(float, re.findall(rf"^{name}\b.* (\S+)$", page, re.M)))
