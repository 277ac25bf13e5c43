"""What once does with a lock or a record: reconcile, run the function, and save or replay what came of it."""

import asyncio
import contextlib
import enum
import functools
import inspect
import sys
import warnings
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, NoReturn

from . import _outcome, _value
from ._claim import Record
from ._errors import Final, LockLost, OutcomeUnknown, SyllectaError
from ._failure import leaves_doubt
from ._lock import Lock
from ._reactor import log
from ._steps import Steps, run, run_async


class Finding(enum.Enum):
    NOTHING_HAPPENED = enum.auto()
    DONE = enum.auto()


NOTHING_HAPPENED = Finding.NOTHING_HAPPENED
"""What reconcile returns if no earlier attempt had its effect, and none still can. Then the function runs."""
DONE = Finding.DONE
"""What reconcile returns if an earlier attempt had its effect, and the result is None."""


@dataclass(frozen=True)
class Once:
    function: Callable[..., Any]
    at_most_once: bool
    reconcile: Callable[..., object] | None
    encoder: Callable[[Any], object] | None
    decoder: Callable[[Any], object] | None

    def run(self, found: Lock | Record, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Does the work or replays its result. SystemExit and KeyboardInterrupt report nothing, like the death of the process."""
        if isinstance(found, Record):
            return self._replay(found)
        outer = sys.exception()
        try:
            with found._renewing(), found._as_current():
                value: object = NOTHING_HAPPENED
                if self.reconcile and found.takeover is not False:
                    value = _checked(found, self.reconcile(*args, **kwargs))
                if value is NOTHING_HAPPENED:
                    value = self.function(*args, **kwargs)
                save = self._saver(found, value)
        except Exception as error:
            run(self._fail(found, error, outer))
            raise
        return run(save())

    async def run_async(self, found: Lock | Record, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        if isinstance(found, Record):
            return self._replay(found)
        outer = sys.exception()
        try:
            async with found._renewing_or_cancelling():
                with found._as_current():
                    value: object = NOTHING_HAPPENED
                    if self.reconcile and found.takeover is not False:
                        value = self.reconcile(*args, **kwargs)
                        value = _checked(found, await value if inspect.isawaitable(value) else value)
                    if value is NOTHING_HAPPENED:
                        value = await self.function(*args, **kwargs)
                    save = self._saver(found, value)
        except (Exception, asyncio.CancelledError) as error:
            await run_async(self._fail(found, error, outer))
            raise
        return await run_async(save())

    def _fail(self, lock: Lock, error: BaseException, outer: BaseException | None) -> Steps[None]:
        if isinstance(error, Final):
            try:
                yield from _outcome.save_final(lock._complete, error)
            except LockLost:
                raise
            except SyllectaError as cause:
                raise OutcomeUnknown(f"the function failed, but its failure cannot be saved: {cause}") from error
        elif self.reconcile:
            yield from lock._lapse_or_warn(in_flight=leaves_doubt(error, outer))
        elif not (lock.lost.is_set() or self.at_most_once and leaves_doubt(error, outer)):  # interrupted work stays listed as lapsed
            yield from lock._release_or_warn()

    def _saver(self, lock: Lock, value: object) -> Callable[[], Steps[Any]]:
        """Encodes while the lease is renewed. The returned function makes the steps that save, and return the result."""
        if inspect.iscoroutine(value):  # its work has not begun, so the record must not say that it is done
            return functools.partial(_raise_unknown, TypeError("it is a coroutine; use an async def that awaits it"), value)
        try:
            saved = _value.dump(self.encoder(value) if self.encoder else value)
        except Exception as error:
            return functools.partial(self._save, lock, value, error, value)
        result = saved.value
        if self.decoder:
            try:
                result = self.decoder(result)
            except Exception as error:  # the record is good, and a mended decoder can read it
                result = value
                saved.losses.add(f"its decoder raises {type(error).__name__}, which later callers get")
        return functools.partial(self._save, lock, value, saved, result)

    def _save(self, lock: Lock, value: object, saved: _value.Saved | Exception, result: object) -> Steps[Any]:
        try:
            if isinstance(saved, _value.Saved):
                try:
                    yield from lock._complete(saved.body, headers=saved.headers)
                except SyllectaError as error:
                    if not _outcome.is_refusal(error):
                        raise
                    saved = error
                else:
                    self._warn_of(saved.losses)
                    return result
            yield from _outcome.save_not_kept(lock._complete, lock.scope, saved)
        except LockLost:
            raise
        except SyllectaError as cause:
            _raise_unknown(cause, value)
        return value

    def _replay(self, record: Record) -> Any:
        _outcome.raise_if_failed(record)
        value, losses = _value.load(record.body, record.headers)
        self._warn_of(losses)
        return self.decoder(value) if self.decoder else value

    def _warn_of(self, losses: Iterable[str]) -> None:
        for loss in sorted(losses):
            warn(f"the result of {name_of(self.function)} does not come back as it was: {loss}")


def _checked(lock: Lock, found: object) -> object:
    # None is what a forgotten return gives, and what most lookups give if they find nothing. Neither meaning is safe to guess.
    # False most likely means "nothing happened". Saved as the result, it would keep the work from ever running.
    if found is None or found is False or inspect.isawaitable(found):
        raise TypeError(f"reconcile must return the result, DONE or NOTHING_HAPPENED, not {type(found).__name__}")
    if found is NOTHING_HAPPENED:
        lock._check()
    return None if found is DONE else found


def _raise_unknown(cause: Exception, value: object) -> NoReturn:
    """The lock stays: a release would invite the next caller to repeat the work at once."""
    error = OutcomeUnknown(f"the function ran, but its result cannot be saved: {cause}")
    error.value = value
    raise error from cause


def name_of(function: Callable[..., Any]) -> str:
    """Returns a name that all closures of one def share."""
    function = inspect.unwrap(function)
    if isinstance(function, functools.partial):
        return name_of(function.func)
    name = f"{getattr(function, '__module__', '')}.{getattr(function, '__qualname__', type(function).__qualname__)}"
    return f"{name}:{function.__code__.co_firstlineno}" if name.endswith("<lambda>") else name


def warn(message: str, stacklevel: int = 1) -> None:
    """Points at a mistake in the program, and never raises."""
    try:
        warnings.warn(message, RuntimeWarning, stacklevel=stacklevel + 1)
    except Exception:  # python -W error
        with contextlib.suppress(Exception):
            log.warning("%s", message)
