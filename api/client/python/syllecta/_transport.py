"""Takes the operations of one client to its servers."""

import asyncio
import hashlib
import weakref
from collections.abc import Sequence
from typing import Protocol

from ._batcher import Batcher
from ._operation import Operation, Reply
from ._reactor import Reactor, reactor
from ._reports import Report, Reports
from ._servers import Servers
from ._steps import run


class StandIn(Protocol):
    """What syllecta.testing puts in place of the network."""

    def submit(self, operation: Operation, /) -> bool:
        """Returns False if the operation is for a real server."""

    def skip(self, owner: str, scope: str, key: str, left: float, /) -> float | None:
        """Returns how many seconds of a wait have passed without sleeping, or None for a real server."""

    def explain_wait(self, scope: str, key: str, /) -> str | None:
        """Says what to do about a wait that has ended early, or returns None."""


class Transport:
    stand_in: StandIn | None = None  # of one client, or of all

    def __init__(self, servers: Sequence[str], api_key: str, ca_file: str | None, timeout: float) -> None:
        self.timeout = timeout
        self._servers = Servers(servers, api_key, ca_file)
        self._origins, self._node = self._servers.origins, self._servers.node
        # Clients for which this is equal see the same records.
        self.tenant = hashlib.sha256(repr((api_key, sorted(self._origins))).encode()).digest()
        self._batchers: dict[Reactor, Batcher] = {}
        self._reports: dict[Reactor, Reports] = {}
        weakref.finalize(self, self._servers.close_idle)

    def close(self) -> None:
        self._servers.close_idle()

    def call(self, method: str, path: str, fields: dict[str, object]) -> Reply:
        return run(Operation(self, method, path, fields).reply())

    def report(self, report: Report, delay: float) -> None:
        """Queues what no caller waits for."""
        owner = reactor()
        (self._reports.get(owner) or self._reports.setdefault(owner, Reports(owner))).add(report, delay)

    def pending_reports(self) -> list[Report]:
        return [report for reports in list(self._reports.values()) for report in reports.pending()]

    def submit(self, operation: Operation, loop: asyncio.AbstractEventLoop | None) -> None:
        """Ends the operation later, in the thread of its reactor. All requests of a client pass here."""
        if self.stand_in and self.stand_in.submit(operation):
            return
        owner = operation.reactor
        (self._batchers.get(owner) or self._batchers.setdefault(owner, Batcher(owner, self._servers))).add(operation, loop)
