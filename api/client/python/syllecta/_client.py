"""The client: once, lock and claim."""

import asyncio
import contextlib
import functools
import inspect
import json
import math
import os
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from typing import Any, Self, TypeVar, Unpack, cast

from . import _json
from ._claim import Claim, Key, Options, Owner, Record, check
from ._errors import AlreadyCompleted, Final, LockLost, OutcomeUnknown, SyllectaError
from ._lock import Lock
from ._threads import in_thread
from ._transport import Transport

F = TypeVar("F", bound=Callable[..., Any])

MAX_CAUSES = 16  # of an exception: they can form a circle


class Syllecta:
    """A client of one cluster. Threads, event loops and forked processes can share it.

    The defaults come from SYLLECTA_SERVER (URLs, separated by commas), SYLLECTA_API_KEY and SYLLECTA_CA_FILE.
    timeout limits a request with all its retries.
    """

    def __init__(
        self, servers: str | Sequence[str] | None = None, *, api_key: str | None = None, ca_file: str | None = None, timeout: float = 15
    ) -> None:
        servers = os.environ.get("SYLLECTA_SERVER") if servers is None else servers
        api_key = (os.environ.get("SYLLECTA_API_KEY", "") if api_key is None else api_key).strip()
        if not servers:
            raise ValueError("set SYLLECTA_SERVER or pass servers; `syllecta dev` prints the value")
        if not re.fullmatch("[!-~]+", api_key):  # http.client would put a malformed key into its exception
            raise ValueError("set SYLLECTA_API_KEY or pass api_key, one word of ASCII; `syllecta dev` prints the value")
        if not timeout > 0:
            raise ValueError("timeout must be more than 0 seconds")
        urls = servers.strip(", ").split(",") if isinstance(servers, str) else servers
        self._transport = Transport(urls, api_key, ca_file or os.environ.get("SYLLECTA_CA_FILE"), timeout)

    def once(
        self,
        scope: str,
        *,
        key: Callable[..., Key],
        fingerprint: Callable[..., str] | None = None,
        wait: float = 30,
        **options: Unpack[Options],
    ) -> Callable[[F], F]:
        """Decorates a def or an async def, so that it runs once for each key. key and fingerprint get its arguments.

        Every caller gets the result as it comes back from JSON, the first one, too. A caller waits up to wait seconds for
        the holder, and then gets InProgress. An exception releases the key, unless it is Final.
        """
        check(scope, options)
        if not callable(key) or not (fingerprint is None or callable(fingerprint)):
            raise TypeError("key and fingerprint must be functions of the arguments, such as lambda order: order.id")
        at_most_once = options.get("at_most_once", False)

        def owner(*args: Any, **kwargs: Any) -> Owner:
            return Owner(self._transport, scope, key(*args, **kwargs), fingerprint(*args, **kwargs) if fingerprint else "", options, wait)

        def decorate(function: F) -> F:
            if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
                raise TypeError("once cannot save what a generator yields; return a list")

            def call(*args: Any, **kwargs: Any) -> Any:
                return _run(owner(*args, **kwargs).wait(), lambda: function(*args, **kwargs), at_most_once)

            async def acall(*args: Any, **kwargs: Any) -> Any:
                found = await owner(*args, **kwargs).wait_async()
                return await _run_async(found, lambda: function(*args, **kwargs), at_most_once)

            return cast(F, functools.update_wrapper(acall if inspect.iscoroutinefunction(function) else call, function))

        return decorate

    def lock(self, scope: str, key: Key, *, wait: float = math.inf, **options: Unpack[Options]) -> "LockContext":
        """Holds a lock during a with or an async with, and renews its lease. Raises InProgress after wait seconds.

        A lost lease sets lock.lost and cancels an async block. The with statement then raises LockLost.
        """
        return LockContext(lambda: Owner(self._transport, scope, key, "", options, wait))

    def claim(self, scope: str, key: Key, *, fingerprint: str = "", **options: Unpack[Options]) -> Claim:
        """Asks once, and starts nothing in the background."""
        return Owner(self._transport, scope, key, fingerprint, options).claim()

    async def aclaim(self, scope: str, key: Key, *, fingerprint: str = "", **options: Unpack[Options]) -> Claim:
        """claim, for coroutines."""
        return await Owner(self._transport, scope, key, fingerprint, options).aclaim()

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class LockContext:
    """What Syllecta.lock returns. It serves one with statement, since it has to remember that statement's lock."""

    def __init__(self, owner: Callable[[], Owner]) -> None:
        self._unused = [owner]

    def __enter__(self) -> Lock:
        self._holding = _holding(_lock_of(self._owner().wait()))
        return self._holding.__enter__()

    def __exit__(self, *exception: Any) -> None:
        self._holding.__exit__(*exception)

    async def __aenter__(self) -> Lock:
        self._holding_async = _holding_async(_lock_of(await self._owner().wait_async()))
        return await self._holding_async.__aenter__()

    async def __aexit__(self, *exception: Any) -> None:
        await self._holding_async.__aexit__(*exception)

    def _owner(self) -> Owner:
        if not self._unused:
            raise RuntimeError("call lock() anew for each with statement")
        return self._unused.pop()()


def _lock_of(found: Lock | Record) -> Lock:
    if isinstance(found, Record):
        raise AlreadyCompleted("the record has a result, so it cannot be locked; claim returns the result")
    return found


@contextlib.contextmanager
def _holding(lock: Lock) -> Iterator[Lock]:
    try:
        with lock._renewing():
            yield lock
            lock._check()
    finally:
        lock._release_or_warn()


@contextlib.asynccontextmanager
async def _holding_async(lock: Lock) -> AsyncIterator[Lock]:
    try:
        async with lock._renewing_or_cancelling():
            yield lock
            lock._check()
    finally:
        await in_thread(lock._release_or_warn)


def _run(found: Lock | Record, work: Callable[[], object], at_most_once: bool) -> Any:
    """Does the work or replays its result. SystemExit and KeyboardInterrupt report nothing, like the death of the process."""
    if isinstance(found, Record):
        return _replay(found)
    try:
        with found._renewing(), found._as_current():
            value = work()
    except Exception as error:
        _fail(found, error, at_most_once)
        raise
    return _save(found, value)


async def _run_async(found: Lock | Record, work: Callable[[], Awaitable[object]], at_most_once: bool) -> Any:
    if isinstance(found, Record):
        return _replay(found)
    try:
        async with found._renewing_or_cancelling():
            with found._as_current():
                value = await work()
    except asyncio.CancelledError:
        if not at_most_once:  # the function may have been cancelled after its effect
            await in_thread(found._release_or_warn)
        raise
    except Exception as error:
        await in_thread(functools.partial(_fail, found, error, at_most_once))
        raise
    return await in_thread(lambda: _save(found, value))


def _fail(lock: Lock, error: Exception, at_most_once: bool) -> None:
    if isinstance(error, Final):
        try:
            lock.complete({"error": str(error)}, status=500)
        except LockLost:
            raise
        except (SyllectaError, ValueError) as cause:
            raise OutcomeUnknown(f"the function failed, but its failure cannot be saved: {cause}") from error
    elif not (lock.lost.is_set() or at_most_once and _timed_out(error)):  # interrupted work stays listed as lapsed
        lock._release_or_warn()


def _timed_out(error: BaseException | None, depth: int = 0) -> bool:
    """Goes by the names of classes, because the timeouts of requests, httpx and others are no TimeoutError. SDKs wrap them, too."""
    if error is None or depth == MAX_CAUSES:
        return False
    return any("Timeout" in kind.__name__ for kind in type(error).__mro__) or _timed_out(error.__cause__ or error.__context__, depth + 1)


def _save(lock: Lock, value: object) -> Any:
    try:
        encoded = _json.encode(value)
        value = json.loads(encoded)
        lock.complete(encoded)
    except LockLost:
        raise
    except (SyllectaError, TypeError, ValueError) as cause:
        # The work is done, so the lock stays: a release would invite the next caller to repeat it at once.
        error = OutcomeUnknown(f"the function ran, but its result cannot be saved: {cause}")
        error.value = value
        raise error from cause
    return value


def _replay(record: Record) -> Any:
    body = record.body
    if record.status >= 400:
        raise Final(body["error"] if isinstance(body, dict) and "error" in body else f"status {record.status}: {record.json}")
    return body
