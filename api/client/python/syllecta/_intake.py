"""How the client finishes started work before it starts more. The clients for Go and TypeScript have the same rule and numbers."""

import functools
import time
from collections.abc import Callable

from ._errors import SyllectaError, Unavailable, is_verdict
from ._line import Budget, Line
from ._operation import Operation
from ._reserve import Reserve

MAX_CLAIMS_UNDER_WAY = 512  # enough for a full batch in flight, and for the next one
# About four log entries. A save counts as at least MIN_SAVE_BYTES and at most MAX_SAVE_BYTES, so 32 to 1,024 saves are under way.
MAX_SAVE_BYTES_UNDER_WAY = 1 << 20
MIN_SAVE_BYTES = 1 << 10
MAX_SAVE_BYTES = 32 << 10
RESERVE_CLAIMS = 32
RESERVE_SAVE_BYTES = 3 * MAX_SAVE_BYTES
MIN_SHEDDING_TIMEOUT_SECONDS = 15.0  # the default timeout; a shorter one must not make a burst look like lasting overload


class Intake:
    """Limits the claims and the saves that are under way, including their retries.

    Further ones wait in order of arrival, and no claim begins while a save waits. Held locks are not limited, because nested calls
    would deadlock. The wait does not count toward an operation's timeout while those ahead of it succeed, so a burst can outlast
    the timeout.

    Two rules protect the operations that the cluster would serve at once. A scope with only a few of them uses a small reserve of
    slots, so it does not wait for other scopes. And a shed claim is still sent if its caller would run the work anyway: see _give_up.

    An intake belongs to one reactor, and runs in its thread. So it needs no mutex, and a forked process begins with free slots.
    """

    def __init__(self, send: Callable[[Operation], None]) -> None:
        self._send = send
        self._claims = Line(MAX_CLAIMS_UNDER_WAY, RESERVE_CLAIMS)
        self._saves = Line(MAX_SAVE_BYTES_UNDER_WAY, RESERVE_SAVE_BYTES)
        # This line moves whenever the cluster decides an operation of any line, or rejects an attempt with busy.
        self._last_chances = Line(MAX_CLAIMS_UNDER_WAY, reserve=0)
        self._reserve = Reserve()
        self._peak = 0  # the most claims that have waited since their line was last empty
        self._shedding = False  # lasting overload has been seen since the line of claims was last empty

    @property
    def _responded_at(self) -> float:
        return self._last_chances.moved_at

    def note_response(self) -> None:
        """Notes that the cluster is not down."""
        self._last_chances.moved_at = time.monotonic()

    def enter(self, operation: Operation) -> bool:
        """Returns True if the operation has got its slot. Otherwise the intake later passes it to send, or fails it."""
        if operation.kind != b"save":
            return self._enter(self._claims, operation)
        operation.weight = min(max(len(operation.body), MIN_SAVE_BYTES), MAX_SAVE_BYTES)
        operation.work_scope = operation.scope
        return self._enter(self._saves, operation)

    def _enter(self, line: Line, operation: Operation) -> bool:
        if not line.first() and self._is_open(line):
            self._give_slot(line, line.regular, operation)
            return True
        if self._reserve.admits(line, operation):
            self._give_slot(line, line.reserve, operation)
            return True

        shedding_timeout = max(operation.timeout, MIN_SHEDDING_TIMEOUT_SECONDS)
        if line is self._claims and not operation.nested:
            self._shed_claims(shedding_timeout)
        if line is self._last_chances:
            self._shed_older_than(line, shedding_timeout)
        line.add(operation)
        self._reserve.unfinished.add(operation.work_scope, 1)
        self._watch(line, operation)
        return False

    def _is_open(self, line: Line) -> bool:
        behind_saves = line is self._claims and bool(self._saves.waiting)
        return line.regular.free > 0 and not behind_saves

    def _give_slot(self, line: Line, budget: Budget, operation: Operation) -> None:
        budget.free -= operation.weight
        self._reserve.under_way.add(operation.scope, 1)
        operation.needs_slot = False
        operation.free_slot = functools.partial(self._leave, line, budget)

    def _leave(self, line: Line, budget: Budget, operation: Operation) -> None:
        budget.free += operation.weight
        self._reserve.under_way.add(operation.scope, -1)
        error = operation.error
        served = error is None or isinstance(error, SyllectaError) and is_verdict(error)
        busy = isinstance(error, Unavailable) and error.code == "busy"
        if served or busy:
            self._reserve.is_open = True
        if busy and budget is self._claims.reserve:
            operation.tried_reserve = True
        if served:
            self.note_response()
        if not (self._claims.first() or self._saves.waiting or self._last_chances.first()):
            return

        # If shed claims kept starting work, the line of saves would never empty, and no other claim could begin.
        if self._reserve.unfinished:
            operation.instead_of_lock = operation.shed
        # Only these operations are ahead of the waiting ones. The success of others must not keep a stuck line from timing out.
        was_in_line = budget in (self._claims.regular, self._saves.regular)
        if was_in_line and busy:
            self._shedding = True  # the overload has outlasted all retries
        if was_in_line and served:
            line.moved_at = self._responded_at
            self._claims.moved_at = self._responded_at
        self._advance()

    def _advance(self) -> None:
        """Gives the free slots to the waiting operations."""
        for line in self._saves, self._claims, self._last_chances:
            while self._is_open(line) and (operation := line.first()):
                self._admit(line, line.regular, operation)
            while line.by_scope and (operation := self._reserve.next_in(line)):
                self._admit(line, line.reserve, operation)
        if not self._claims.waiting:
            self._shedding = False
            self._peak = 0

    def _admit(self, line: Line, budget: Budget, operation: Operation) -> None:
        if error := line.check(operation):
            self._give_up(line, operation, error)
        else:
            self._remove(line, operation)
            self._give_slot(line, budget, operation)
            self._send(operation)

    def _remove(self, line: Line, operation: Operation) -> None:
        line.remove(operation)
        self._reserve.unfinished.add(operation.work_scope, -1)

    def _give_up(self, line: Line, operation: Operation, error: Unavailable) -> None:
        """Fails a waiting operation, unless it is a claim whose caller would then run the work unprotected.

        Only the cluster knows whether that work has run before, so such a claim gets a last chance. But if the cluster has
        responded to no operation since the claim arrived, it is probably down, and the claim fails without further delay.
        """
        arrived_at = line.queue_of(operation)[operation]
        self._remove(line, operation)
        deadline = self._responded_at + operation.timeout
        would_run = not operation.unwanted and operation.fails_open is not None and operation.fails_open(error)
        cluster_responds = self._responded_at > arrived_at and time.monotonic() < deadline
        if line is self._claims and would_run and cluster_responds:
            operation.shed = error
            operation.deadline = deadline
            if self._enter(self._last_chances, operation):
                self._send(operation)
        else:
            operation.fail(error)

    def _watch(self, line: Line, operation: Operation) -> None:
        operation.timer = operation.reactor.call_at(operation.deadline, functools.partial(self._on_deadline, line, operation))

    def _on_deadline(self, line: Line, operation: Operation) -> None:
        if error := line.check(operation):
            self._give_up(line, operation, error)
            self._advance()
        else:
            self._watch(line, operation)

    def _shed_claims(self, timeout: float) -> None:
        """Is called when a claim arrives. If the line still grows when a claim has waited for twice the timeout, the load is no burst.

        From then on, claims wait for only a third of the timeout, so that the line is gone soon after the overload.
        """
        grows = len(self._claims.waiting) > self._peak
        self._peak = max(self._peak, len(self._claims.waiting))
        if grows and self._claims.longest_wait() > 2 * timeout:
            self._shedding = True
        if self._shedding:
            self._shed_older_than(self._claims, timeout / 3)

    def _shed_older_than(self, line: Line, limit: float) -> None:
        while line.longest_wait() > limit:
            self._give_up(line, next(iter(line.waiting)), _busy())


def _busy() -> Unavailable:
    """Has the form of the cluster's own busy, so that a program handles both alike."""
    error = Unavailable("this client starts jobs faster than the cluster completes them; the claim was not sent")
    error.code = "busy"
    error.status = 503
    error.retry_after = 1.0
    return error
