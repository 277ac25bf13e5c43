"""The body of an ASGI request, on its way to the handler."""

import asyncio
import contextlib
import functools
import math
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any
from urllib.parse import quote

from ._canonical import HEAD_BYTES, Canonical, is_sorted
from ._reactor import reactor
from ._response import join_headers

Request = MutableMapping[str, Any]  # ASGI calls it scope, which is a record's word here
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

MAX_UNREAD_BYTES, MAX_UNREAD_SECONDS = 64 << 20, 5.0  # of a body that the handler has left
MAX_INLINE_BYTES = 16 << 10  # sorting more would hold up the event loop


class RequestBody:
    """Reads the beginning of a body for the fingerprint, gives the handler all of it, and hashes what passes."""

    def __init__(self, request: Request, receive: Receive) -> None:
        self._receive = receive
        self._content_type = join_headers(request["headers"]).get("content-type", b"")
        path = request.get("raw_path") or quote(request["path"]).encode()
        self._line: tuple[bytes, bytes, bytes] = request["method"].encode(), path, request["query_string"]
        self._peeked: Message | None = None
        self._canonical: Canonical | None = None
        self._reading = asyncio.Lock()  # a framework may listen for the disconnect while read_rest reads
        self._ended = False
        self.cut_off = False

    async def peek(self, canonical: bool) -> bytes | None:
        """Returns the first MiB, or None if the client has gone. Without canonical, opening and whole stay empty."""
        head = bytearray()
        wanted = HEAD_BYTES + 1 if canonical and is_sorted(self._content_type) else HEAD_BYTES
        while not self._ended and len(head) < wanted:
            head += (await self._read()).get("body", b"")
            if self.cut_off:
                return None
        body = bytes(head)
        self._peeked = {"type": "http.request", "body": body, "more_body": not self._ended}
        if canonical:
            begin = functools.partial(Canonical, *self._line, self._content_type, body)
            self._canonical = begin() if len(body) <= MAX_INLINE_BYTES else await asyncio.wrap_future(reactor().computing.submit(begin))
        return body[:HEAD_BYTES]

    def describe(self, head: bytes) -> bytes:
        """Returns what the default fingerprint is the hash of."""
        return b"\n".join([*self._line, self._content_type, head])

    @property
    def opening(self) -> str:
        return self._canonical.opening if self._canonical else ""

    @property
    def whole(self) -> str:
        """Is empty until the body has ended."""
        return self._canonical.whole() if self._canonical and self._ended else ""

    async def receive(self) -> Message:
        peeked, self._peeked = self._peeked, None
        if peeked:
            return peeked
        async with self._reading:
            return await self._read()

    async def read_rest(self, max_bytes: float = math.inf) -> None:
        """Hashes the rest of the body, and drops it."""
        while self._wants_more() and max_bytes > 0:
            async with self._reading:
                if self._wants_more():
                    max_bytes -= len((await self._read()).get("body", b""))

    async def read_unread(self) -> None:
        """Is read_rest for a response that waits."""
        with contextlib.suppress(Exception):  # the handler has run, so neither the time limit nor a size limit may lose its response
            async with asyncio.timeout(MAX_UNREAD_SECONDS):
                await self.read_rest(MAX_UNREAD_BYTES)

    def _wants_more(self) -> bool:
        return self._canonical is not None and not (self._ended or self.cut_off)

    async def _read(self) -> Message:
        message = await self._receive()
        if message["type"] == "http.request":
            self._ended = not message.get("more_body")
            if self._canonical:
                self._canonical.update(message.get("body", b""))
        elif not self._ended:
            self.cut_off = True
        return message
