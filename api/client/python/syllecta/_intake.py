"""How the client finishes started work before it starts more. The clients for Go and TypeScript have the same rule and numbers."""

import functools
import math
import time
from collections import OrderedDict
from collections.abc import Callable

from ._errors import SyllectaError, Unavailable, is_verdict
from ._operation import Operation

MAX_CLAIMS_UNDER_WAY = 512  # enough for a full batch in flight, and for the next one
# About four log entries. A save counts as at least MIN_SAVE_BYTES and at most MAX_SAVE_BYTES, so 32 to 1,024 saves are under way.
MAX_SAVE_BYTES_UNDER_WAY = 1 << 20
MIN_SAVE_BYTES = 1 << 10
MAX_SAVE_BYTES = 32 << 10
MIN_SHEDDING_TIMEOUT_SECONDS = 15.0  # the default timeout; a shorter one must not make a burst look like lasting overload


class _Line:
    """The state of one kind of operation."""

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.used = 0
        self.waiting: OrderedDict[Operation, float] = OrderedDict()  # with the time of arrival
        self.nested: OrderedDict[Operation, float] = OrderedDict()  # the claims of running work go first, and are never shed
        self.moved_at = -math.inf  # when an operation that this line waits for last succeeded

    def first(self) -> Operation | None:
        return next(iter(self.nested or self.waiting), None)

    def queue_of(self, operation: Operation) -> OrderedDict[Operation, float]:
        return self.nested if operation.nested else self.waiting

    def remove(self, operation: Operation) -> None:
        operation.timer.cancel()
        operation.waited = time.monotonic() - self.queue_of(operation).pop(operation)

    def check(self, operation: Operation) -> Unavailable | None:
        """Brings the deadline of a waiting operation up to date. Returns an error if the operation must not be sent any more."""
        if operation.unwanted and operation.kind == b"claim":
            return Unavailable("the caller stopped waiting")
        now = time.monotonic()
        operation.deadline = max(operation.deadline, self.moved_at + operation.timeout)
        if now < operation.deadline or operation.extend_after_standstill(now):
            return None
        return Unavailable("cannot get a response from the cluster: timed out behind earlier requests, none of which succeeded")


class Intake:
    """Limits the claims and the saves that are under way, including their retries.

    Further ones wait in order of arrival, and no claim begins while a save waits. Held locks are not limited, because nested calls
    would deadlock. The wait does not count toward an operation's timeout while those ahead of it succeed, so a burst can outlast
    the timeout.

    An intake belongs to one reactor, and runs in its thread. So it needs no mutex, and a forked process begins with free slots.
    """

    def __init__(self, send: Callable[[Operation], None]) -> None:
        self._send = send
        self._claims = _Line(MAX_CLAIMS_UNDER_WAY)
        self._saves = _Line(MAX_SAVE_BYTES_UNDER_WAY)
        self._peak = 0  # the most claims that have waited since their line was last empty
        self._shedding = False  # lasting overload has been seen since the line of claims was last empty

    def enter(self, operation: Operation) -> bool:
        """Returns True if the operation has got its slot. Otherwise the intake later passes it to send, or fails it."""
        line = self._saves if operation.kind == b"save" else self._claims
        if not line.first() and self._is_open(line):
            self._give_slot(line, operation)
            return True
        if line is self._claims and not operation.nested:
            self._shed_claims(max(operation.timeout, MIN_SHEDDING_TIMEOUT_SECONDS))
        line.queue_of(operation)[operation] = time.monotonic()
        self._watch(line, operation)
        return False

    def _is_open(self, line: _Line) -> bool:
        behind_saves = line is self._claims and bool(self._saves.waiting)
        return line.used < line.capacity and not behind_saves

    def _give_slot(self, line: _Line, operation: Operation) -> None:
        weight = 1 if line is self._claims else min(max(len(operation.body), MIN_SAVE_BYTES), MAX_SAVE_BYTES)
        line.used += weight
        operation.needs_slot = False
        operation.free_slot = functools.partial(self._leave, line, weight)

    def _leave(self, line: _Line, weight: int, error: Exception | None) -> None:
        line.used -= weight
        if not (self._claims.first() or self._saves.first()):
            return
        if isinstance(error, Unavailable) and error.code == "busy":
            self._shedding = True  # the overload has outlasted all retries
        if error is None or isinstance(error, SyllectaError) and is_verdict(error):
            line.moved_at = time.monotonic()
            self._claims.moved_at = line.moved_at
        self._advance()

    def _advance(self) -> None:
        """Gives the free slots to the waiting operations."""
        for line in self._saves, self._claims:
            while self._is_open(line) and (operation := line.first()):
                line.remove(operation)
                if error := line.check(operation):
                    operation.fail(error)
                else:
                    self._give_slot(line, operation)
                    self._send(operation)
        if not self._claims.waiting:
            self._shedding = False
            self._peak = 0

    def _watch(self, line: _Line, operation: Operation) -> None:
        operation.timer = operation.reactor.call_at(operation.deadline, functools.partial(self._on_deadline, line, operation))

    def _on_deadline(self, line: _Line, operation: Operation) -> None:
        if error := line.check(operation):
            line.remove(operation)
            operation.fail(error)
            self._advance()
        else:
            self._watch(line, operation)

    def _shed_claims(self, timeout: float) -> None:
        """Is called when a claim arrives. If the line still grows when a claim has waited for twice the timeout, the load is no burst.

        From then on, claims wait for only a third of the timeout, so that the line is gone soon after the overload.
        """
        grows = len(self._claims.waiting) > self._peak
        self._peak = max(self._peak, len(self._claims.waiting))
        if not grows and not self._shedding:
            return
        while self._claims.waiting:
            oldest, arrived_at = next(iter(self._claims.waiting.items()))
            limit = timeout / 3 if self._shedding else 2 * timeout
            if time.monotonic() - arrived_at <= limit:
                return
            self._shedding = True
            self._claims.remove(oldest)
            oldest.fail(_busy())


def _busy() -> Unavailable:
    """Has the form of the cluster's own busy, so that a program handles both alike."""
    error = Unavailable("this client starts jobs faster than the cluster completes them; the claim was not sent")
    error.code = "busy"
    error.status = 503
    error.retry_after = 1.0
    return error
