"""Runs an ASGI application under a lock, and ends the lock as its response demands."""

import asyncio
import contextlib
import sys
from collections.abc import Awaitable, Callable

from . import _response
from ._failure import GATEWAY_STATUSES, leaves_doubt
from ._failure_rule import FailureRule
from ._handler import Handler, is_timeout, note_exception
from ._lock import AsCurrent, Lock, Renewing
from ._request import Message, Receive, Request, RequestBody, Send
from ._steps import run_async

DJANGO_PART_BYTES = 64 << 10  # Django sends a finished body in parts of this size, and need not name its length
ORPHAN_STREAM_SECONDS = 2.0  # how long a stream may go on for the record alone
ASKS_AGAIN = (307, 308, 401, 407, 408, 421, 425, 426, 429)

_watchers: set[asyncio.Task[None]] = set()  # the loop keeps no task alive


class Recorder:
    """Holds a response back until it is saved. A stream and a large body pass at once, and only their end waits."""

    def __init__(self, lock: Lock, request_body: RequestBody, send: Send, failures: FailureRule) -> None:
        self._lock, self._request_body, self._send = lock, request_body, send
        self._failures = failures
        self._handler = Handler()
        self._start: Message = {}
        self._headers: dict[str, bytes] = {}
        self._body: bytearray | None = bytearray()  # None if it cannot be kept whole
        self._recording = asyncio.Lock()
        self._sending = asyncio.Event()
        self._ended = asyncio.Event()
        self._timed_out = False

    async def run(self, app: Callable[[Request, Receive, Send], Awaitable[None]], request: Request) -> None:
        with contextlib.ExitStack() as renewing:
            renewing.enter_context(Renewing(self._lock))
            try:
                with AsCurrent(self._lock), self._handler.running():
                    try:
                        await app(request, self._receive, self._record_in_turn)
                    except Exception:
                        note_exception()
                        await self._break_off()
                        raise
                    await self._break_off()
            finally:
                # If the handler's response never comes, nobody knows what it did. So the lease lasts while it works, and then expires.
                if (self._timed_out or not self._ended.is_set()) and self._handler.works():
                    watcher = asyncio.create_task(self._handler.wait())
                    _watchers.add(watcher)
                    watcher.add_done_callback(_watchers.discard)
                    handed_over = renewing.pop_all()
                    watcher.add_done_callback(lambda _: handed_over.close())

    async def _receive(self) -> Message:
        message = await self._request_body.receive()
        if message["type"] == "http.request" or self._request_body.cut_off:
            return message
        # Frameworks cancel a view or a stream when its client has gone. But that client will retry, and needs this response.
        await self._sending.wait()
        if self._body is not None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(ORPHAN_STREAM_SECONDS):
                    await self._ended.wait()
        self._body = None  # a middleware may close a cancelled stream as if it were whole
        return message

    async def _record_in_turn(self, message: Message) -> None:
        async with self._recording:  # a timeout may respond while the handler's response is being saved
            await self._record(message)

    async def _record(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            return self._begin(message)
        if not self._start:  # early hints
            return await self._send(message)
        more = message.get("more_body", False)
        if message["type"] != "http.response.body":
            self._body = None
        elif self._body is not None:
            part = message.get("body", b"")
            self._body += part
            fits = len(self._body) <= _response.MAX_BODY_BYTES
            if not self._sending.is_set():
                if fits and more and ("content-length" in self._headers or len(part) == DJANGO_PART_BYTES):
                    return
                message = {**message, "body": bytes(self._body)}
            if not fits:
                self._body = None
        if not more:
            await self._end(self._start["status"], self._headers, self._whole_body())
        if not self._sending.is_set():
            self._sending.set()
            await self._send(self._start)
        await self._send(message)

    def _begin(self, start: Message) -> None:
        if self._timed_out or not self._sending.is_set():  # the handler's response follows a timeout's, or the other way round
            self._body = bytearray()
            self._sending.clear()
            self._ended.clear()
        self._start = {**start, "headers": list(start.get("headers", ()))}
        self._headers = _response.join_headers(self._start["headers"])
        self._note_timeout(start["status"], self._headers)
        if _stands_for_a_crash(start["status"], sys.exception()):
            note_exception()

    def _note_timeout(self, status: int, headers: dict[str, bytes]) -> None:
        """sys.exception is what the sender of the response is handling, because its frames are on this stack."""
        self._timed_out = not self._saves(status, headers) and (is_timeout(sys.exception()) or self._handler.works())

    def _whole_body(self) -> bytes | None:
        length = self._headers.get("content-length", b"")
        if self._body is None or (int(length) > len(self._body) if length.isdigit() else self._handler.broke_off()):
            return None
        return bytes(self._body)

    async def _break_off(self) -> None:
        """Ends the lock if the handler left its response unfinished. If nothing was sent, the server responds with 500."""
        async with self._recording:
            if self._sending.is_set():
                await self._end(self._start["status"], self._headers, None)
            else:
                self._note_timeout(500, {})
                await self._end(500, {}, None)

    def _saves(self, status: int, headers: dict[str, bytes]) -> bool:
        if status >= 500:
            return self._failures.keep_server_errors
        # A complaint about half a body must not become the response to the retry, which has the same fingerprint.
        return not (status in ASKS_AGAIN or status == 409 and "retry-after" in headers or status >= 400 and self._request_body.cut_off)

    async def _end(self, status: int, headers: dict[str, bytes], body: bytes | None) -> None:
        if self._ended.is_set():
            return
        try:
            if self._saves(status, headers):
                await self._save(status, headers, body)
            elif self._frees_key(status):
                await run_async(self._lock._release_or_warn())
        finally:
            self._ended.set()

    def _frees_key(self, status: int) -> bool:
        if self._timed_out or self._lock.lost.is_set():  # interrupted work stays listed as lapsed
            return False
        return not self._failures.counts_as_crash(status, raised=self._handler.raised)

    async def _save(self, status: int, headers: dict[str, bytes], body: bytes | None) -> None:
        try:
            if status < 400:
                await self._request_body.read_unread()
        finally:  # also if a timeout cancels the reading
            whole = self._request_body.whole
            await run_async(_response.save(self._lock, status, headers, body, whole))


def _stands_for_a_crash(status: int, error: BaseException | None) -> bool:
    """Whether the response is what a framework has made of an uncaught exception, or of a failure of network or time."""
    if error is None or status < 500 and status != 408:
        return status in GATEWAY_STATUSES
    # Starlette sends its 500 before it raises the exception again. An HTTPException is a response of the handler.
    return status in GATEWAY_STATUSES or status == 500 and not hasattr(error, "status_code") or leaves_doubt(error, None)
