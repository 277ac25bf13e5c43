"""The servers of a client, and the operations that it asks of them."""

import asyncio
import functools
import hashlib
import math
import ssl
import time
import weakref
from collections.abc import Sequence
from typing import Any
from urllib.parse import urlencode, urlsplit

from . import _json
from ._batcher import Batcher
from ._call import origin_of
from ._node import Node, Origin
from ._reactor import Reactor, Timer, reactor
from ._steps import Step, Steps, run

MAX_BATCHED_BYTES = 16 << 10

_KINDS = {
    ("POST", "/v1/record"): b"claim",
    ("PUT", "/v1/record"): b"save",
    ("POST", "/v1/record/renew"): b"renew",
    ("POST", "/v1/record/release"): b"release",
}

Reply = tuple[dict[str, Any], float]
"""A response's fields, with "record" as JSON text, and the time before the successful attempt was sent."""


class Transport:
    def __init__(self, servers: Sequence[str], api_key: str, ca_file: str | None, timeout: float) -> None:
        self.timeout = timeout
        self._servers = [server.strip().rstrip("/") for server in servers]
        self._origins = [origin_of(urlsplit(server)) for server in self._servers]
        self._api_key = api_key
        # Clients for which this is equal see the same records.
        self.tenant = hashlib.sha256(repr((api_key, sorted(self._origins))).encode()).digest()
        self._preferred = 0
        self._nodes: dict[tuple[Reactor, Origin], Node] = {}  # by reactor: a forked worker must not read its parent's responses
        self._batchers: dict[Reactor, Batcher] = {}
        weakref.finalize(self, _close_idle, self._nodes)
        self._tls = functools.cache(lambda: ssl.create_default_context(cafile=ca_file or None))
        if ca_file:
            try:
                self._tls()
            except OSError as error:
                raise ValueError(f"ca_file or SYLLECTA_CA_FILE: cannot read certificates from {ca_file}: {error}") from error

    def close(self) -> None:
        _close_idle(self._nodes)

    def call(self, method: str, path: str, fields: dict[str, object]) -> Reply:
        return run(Operation(self, method, path, fields).reply())

    def _node(self, owner: Reactor, origin: Origin) -> Node:
        key = owner, origin
        return self._nodes.get(key) or self._nodes.setdefault(key, Node(*key, self._tls))


class Operation(Step):
    """One caller's request, which is repeated as far as that is safe. The server may hold the response back for hold seconds."""

    error: Exception | None = None  # the latest one, while the operation goes on
    timer = Timer()  # for its deadline, while it is in a queue
    tried = under_way = False
    failing_since = math.inf

    def __init__(
        self, transport: Transport, method: str, path: str, fields: dict[str, object], *, timeout: float = math.inf, hold: float = 0
    ) -> None:
        self.reactor, self.transport, self.method = reactor(), transport, method
        self.path, self.body = (path + "?" + urlencode(fields), b"") if method == "GET" else (path, _json.join(fields))
        self.kind = _KINDS.get((method, path), b"")
        # Repeated, these would hit the lock or the result of a caller that came in between.
        self.repeatable = method != "DELETE" and (method != "PUT" or "token" in fields)
        self.alone = bool(hold) or not (self.kind and self.repeatable) or len(self.body) > MAX_BATCHED_BYTES
        now = time.monotonic()
        self.hold_until = now + hold if hold else 0
        self.deadline = now + hold + min(timeout, transport.timeout)

    def reply(self) -> Steps[Reply]:
        yield self
        if self.error:
            raise self.error
        return self._reply

    def begin(self, loop: asyncio.AbstractEventLoop | None) -> None:
        batchers = self.transport._batchers
        (batchers.get(self.reactor) or batchers.setdefault(self.reactor, Batcher(self.reactor))).add(self, loop)

    def succeed(self, fields: dict[str, Any], sent: float) -> None:
        self._reply, self.error = (fields, sent), None
        self.end()

    def fail(self, error: Exception) -> None:
        self.error = error
        self.end()


def _close_idle(nodes: dict[tuple[Reactor, Origin], Node]) -> None:
    for node in list(nodes.values()):
        node.close_idle()
