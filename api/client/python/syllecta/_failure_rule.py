"""What a handler's failure means for its key."""

import contextlib
from collections.abc import Iterable

from ._reactor import log

REQUEST_TIMEOUT = 408
SERVER_ERRORS = range(500, 600)


class FailureRule:
    """Holds the options of one middleware. With at_most_once, only a failure that the program has named frees the key."""

    def __init__(self, scope: str, *, at_most_once: bool, keep_server_errors: bool, release_statuses: Iterable[int] | None) -> None:
        self.keep_server_errors = keep_server_errors
        self._scope = scope
        self._at_most_once = at_most_once
        self._release_statuses = None if release_statuses is None else self._checked(release_statuses)
        self._warned = False

    def _checked(self, release_statuses: Iterable[int]) -> list[int]:
        if isinstance(release_statuses, str | bytes) or not isinstance(release_statuses, Iterable):
            raise TypeError("release_statuses must be a list of statuses, such as [] or [503]")
        statuses = list(release_statuses)
        for status in statuses:
            if status != REQUEST_TIMEOUT and status not in SERVER_ERRORS:
                raise ValueError(f"release_statuses contains {status!r}; each status must be 408, or 500 to 599")
            if self.keep_server_errors and status in SERVER_ERRORS:
                raise ValueError(f"release_statuses contains {status}, but keep_server_errors saves every 5xx")
        if not self._at_most_once:
            raise ValueError("release_statuses requires at_most_once")
        return statuses

    def counts_as_crash(self, status: int, *, raised: bool) -> bool:
        """Decides about a response that is not saved. raised says that it may be what the framework has made of an exception."""
        if not self._at_most_once:
            return False
        is_failure = status == REQUEST_TIMEOUT or status >= SERVER_ERRORS.start
        if is_failure and self._release_statuses is not None:
            return status not in self._release_statuses
        if is_failure and not raised:  # programs without a list rely on this guess
            self._warn_of_guess(status)
        return raised

    def _warn_of_guess(self, status: int) -> None:
        if self._warned:
            return
        self._warned = True
        advice = "set release_statuses to the statuses that guarantee that nothing happened, or to an empty list"
        with contextlib.suppress(Exception):  # of a handler or a filter
            log.warning("released a protected key after status %d in scope %s, so the work may run twice; %s", status, self._scope, advice)
