"""The slots and the queues of the intake."""

import math
import time
from collections import OrderedDict

from ._errors import Unavailable
from ._operation import Operation


class Budget:
    """How much more weight may be under way. The last operation that was admitted can make it negative."""

    def __init__(self, free: int) -> None:
        self.free = free


class Line:
    """The state of one kind of operation. Each waits in either waiting or nested, and also in a queue of by_scope."""

    def __init__(self, capacity: int, reserve: int) -> None:
        self.regular = Budget(capacity)
        self.reserve = Budget(reserve)
        self.waiting: OrderedDict[Operation, float] = OrderedDict()  # with the time of arrival
        self.nested: OrderedDict[Operation, float] = OrderedDict()  # the claims of running work go first, and are never shed
        # No queue is empty. Operations that the reserve treats differently have separate queues, so that they do not block each other.
        self.by_scope: dict[tuple[str, bool, bool], OrderedDict[Operation, None]] = {}
        self.moved_at = -math.inf  # when an operation that this line waits for last succeeded

    def first(self) -> Operation | None:
        return next(iter(self.nested or self.waiting), None)

    def longest_wait(self) -> float:
        now = time.monotonic()
        return now - next(iter(self.waiting.values()), now)

    def queue_of(self, operation: Operation) -> OrderedDict[Operation, float]:
        return self.nested if operation.nested else self.waiting

    def add(self, operation: Operation) -> None:
        self.queue_of(operation)[operation] = time.monotonic()
        key = operation.scope, operation.nested, operation.tried_reserve
        self.by_scope.setdefault(key, OrderedDict())[operation] = None

    def remove(self, operation: Operation) -> None:
        operation.timer.cancel()
        operation.waited += time.monotonic() - self.queue_of(operation).pop(operation)
        key = operation.scope, operation.nested, operation.tried_reserve
        del self.by_scope[key][operation]
        if not self.by_scope[key]:
            del self.by_scope[key]

    def check(self, operation: Operation) -> Unavailable | None:
        """Brings the deadline of a waiting operation up to date. Returns an error if the operation must not be sent any more."""
        if operation.unwanted and operation.kind == b"claim":
            return Unavailable("the caller stopped waiting")
        now = time.monotonic()
        operation.deadline = max(operation.deadline, self.moved_at + operation.timeout)
        if now < operation.deadline or operation.extend_after_standstill(now):
            return None
        return Unavailable("cannot get a response from the cluster: timed out behind earlier requests, none of which succeeded")
