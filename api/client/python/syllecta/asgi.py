"""The header Idempotency-Key (draft-ietf-httpapi-idempotency-key-header) for FastAPI, Starlette and Django, on asyncio."""

import asyncio
import hashlib
import inspect
import math
import re
import sys
from collections.abc import Awaitable, Callable, MutableMapping
from contextvars import ContextVar
from http import HTTPStatus
from typing import Any, Unpack
from urllib.parse import quote

from . import _json, _response
from ._claim import Options, Owner, Record, check
from ._client import Syllecta
from ._errors import FingerprintMismatch, InProgress, OutcomeUnknown, SyllectaError, Unavailable, UsageLimit
from ._lock import Lock, log
from ._threads import in_thread

__all__ = ["IdempotencyMiddleware"]

Request = MutableMapping[str, Any]  # ASGI calls it scope, which is a record's word here
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

DRAFT_URL = "https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/"
MAX_KEY_BYTES = 255
FINGERPRINT_BYTES = 1 << 20
DJANGO_PART_BYTES = 64 << 10  # Django sends a finished body in parts of this size, and need not name its length

_QUOTED_KEY = re.compile(rb'"((?:[^"\\]|\\["\\])*)"')
_at_most_once: ContextVar["_Recorder | None"] = ContextVar("syllecta.at_most_once", default=None)  # of the running request


class IdempotencyMiddleware:
    """Runs the handler of a POST or PATCH once for each Idempotency-Key, and replays its response.

    principal gets the ASGI scope and names the customer, so that a saved response reaches no other. It may be async.
    required responds with 400 to a request without a key.
    wait is how long a repeated request waits for the first, before it gets 409.
    keep_server_errors saves 5xx, too. Choose it if a failed handler may have charged.
    fail_open runs the handler unprotected when the cluster cannot be reached, or the plan's limit is used up.
    fingerprint gets the ASGI scope and the first MiB of the body, and returns what is equal for equal requests.
    docs_url is the type of the problems.
    """

    def __init__(
        self,
        app: Callable[[Any, Any, Any], Awaitable[None]],
        client: Syllecta,
        *,
        scope: str,
        principal: Callable[[Request], str | Awaitable[str]],
        required: bool = False,
        wait: float = 0,
        keep_server_errors: bool = False,
        fail_open: bool = False,
        fingerprint: Callable[[Request, bytes], str | bytes] | None = None,
        docs_url: str = DRAFT_URL,
        **options: Unpack[Options],
    ) -> None:
        check(scope, options)
        if not callable(principal):
            raise TypeError("principal must be a function that names the customer of a request")
        self.app = app
        self._client, self._scope, self._principal, self._options = client, scope, principal, options
        self._required, self._wait, self._keep_server_errors, self._fail_open = required, wait, keep_server_errors, fail_open
        self._fingerprint, self._docs_url = fingerprint or _describe, docs_url
        if django := sys.modules.get("django.core.signals"):  # Django makes a 500 of an exception before it gets here
            django.got_request_exception.connect(_note_exception)

    async def __call__(self, request: Request, receive: Receive, send: Send) -> None:
        if request["type"] != "http" or request["method"] not in ("POST", "PATCH"):
            return await self.app(request, receive, send)
        lines = [value for name, value in request["headers"] if name.lower() == b"idempotency-key"]
        if not lines and not self._required:
            return await self.app(request, receive, send)
        if len(lines) != 1 or not (key := _unquote(lines[0])):
            return await self._problem(send, 400, f"send one header Idempotency-Key with 1 to {MAX_KEY_BYTES} printable ASCII characters")
        record_key = await self._record_key(request, key)
        body = _RequestBody(receive)
        if (head := await body.peek()) is None:
            return None
        fingerprint = _hash(self._fingerprint(request, head))
        owner = Owner(self._client._transport, self._scope, record_key, fingerprint, self._options, self._wait)
        try:
            found = await owner.wait_async()
        except FingerprintMismatch:
            return await self._problem(send, 422, "this Idempotency-Key was used for another request; use a new key")
        except InProgress as error:
            return await self._problem(send, 409, "a request with this Idempotency-Key is still running; try again later", error)
        except OutcomeUnknown as error:
            return await self._problem(send, 409, "a request with this Idempotency-Key began, and its outcome is unknown", error)
        except SyllectaError as error:
            log.warning("cannot claim a key in scope %s: %s", self._scope, error)
            outage = isinstance(error, Unavailable | UsageLimit) or error.status >= 500
            if not (outage and self._fail_open):  # a wrong API key must not turn the protection off
                return await self._problem(send, 503, "cannot check the Idempotency-Key, so nothing was done; try again later", error)
            found = None
        if found is None:
            await self.app(request, body.receive, send)
        elif isinstance(found, Record):
            headers, saved = _response.load(found)
            await _respond(send, found.status, {**headers, "idempotent-replayed": "true"}, saved)
        else:
            await self._run(found, request, body.receive, send)

    async def _record_key(self, request: Request, key: str) -> str:
        principal = self._principal(request)
        if inspect.isawaitable(principal):
            principal = await principal
        if not isinstance(principal, str):
            raise TypeError(f"principal must return a str, not {type(principal).__name__}")
        if not principal:
            raise ValueError("principal returned an empty str; authenticate before the idempotency middleware")
        return _hash(principal)[:32] + ":" + key

    async def _run(self, lock: Lock, request: Request, receive: Receive, send: Send) -> None:
        recorder = _Recorder(lock, receive, send, self._keep_server_errors)
        with lock._renewing(), lock._as_current():
            previous = _at_most_once.set(recorder if self._options.get("at_most_once") else None)
            try:
                await self.app(request, recorder.receive, recorder.send)
            except Exception:
                _note_exception()
                await recorder.break_off()
                raise
            finally:
                _at_most_once.reset(previous)
            await recorder.break_off()

    async def _problem(self, send: Send, status: int, detail: str, retry: SyllectaError | None = None) -> None:
        headers = {"content-type": "application/problem+json"}
        if retry:
            headers["retry-after"] = str(max(math.ceil(retry.retry_after), 1))
        problem = _json.join({"type": self._docs_url, "title": HTTPStatus(status).phrase, "status": status, "detail": detail})
        await _respond(send, status, headers, problem)


class _RequestBody:
    """Reads the beginning of a body for the fingerprint, and gives the handler all of it."""

    def __init__(self, receive: Receive) -> None:
        self._receive = receive
        self._peeked: Message | None = None

    async def peek(self) -> bytes | None:
        """Returns None if the client has gone."""
        head, more = bytearray(), True
        while more and len(head) < FINGERPRINT_BYTES:
            message = await self._receive()
            if message["type"] == "http.disconnect":
                return None
            head += message.get("body", b"")
            more = message.get("more_body", False)
        self._peeked = {"type": "http.request", "body": bytes(head), "more_body": more}
        return bytes(head[:FINGERPRINT_BYTES])

    async def receive(self) -> Message:
        peeked, self._peeked = self._peeked, None
        return peeked or await self._receive()


class _Recorder:
    """Holds a response back until it is saved. A stream and a large body pass, and are saved without the body."""

    def __init__(self, lock: Lock, receive: Receive, send: Send, keep_server_errors: bool) -> None:
        self._lock, self._receive, self._send, self._keep_server_errors = lock, receive, send, keep_server_errors
        self._start: Message = {}
        self._headers: dict[str, bytes] = {}
        self._body = bytearray()
        self._has_request = self._cut_off = self._ended = False
        self.interrupted = False
        self.sending = asyncio.Event()

    async def receive(self) -> Message:
        message = await self._receive()
        if message["type"] == "http.request":
            self._has_request = not message.get("more_body")
        elif self._has_request:
            # Django cancels a view when its client has gone. But that client will retry, and needs this view's response.
            await self.sending.wait()
        else:
            self._cut_off = True
        return message

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._start = {**message, "headers": list(message.get("headers", ()))}
            self._headers = _response.join_headers(self._start["headers"])
            return
        if not self._start:  # early hints
            return await self._send(message)
        more, whole = message.get("more_body", False), None
        if message["type"] == "http.response.body" and not self.sending.is_set():
            part = message.get("body", b"")
            self._body += part
            fits = len(self._body) <= _response.MAX_BODY_BYTES
            if fits and more and ("content-length" in self._headers or len(part) == DJANGO_PART_BYTES):
                return
            message = {**message, "body": bytes(self._body)}
            whole = message["body"] if fits else None
        if not more:
            await self._end(self._start["status"], self._headers, whole)
        if not self.sending.is_set():
            self.sending.set()
            await self._send(self._start)
        await self._send(message)

    async def break_off(self) -> None:
        """Ends the lock if the handler left its response unfinished. If nothing was sent, the server responds with 500."""
        if self.sending.is_set():
            await self._end(self._start["status"], self._headers, None)
        else:
            await self._end(500, {}, None)

    async def _end(self, status: int, headers: dict[str, bytes], body: bytes | None) -> None:
        if self._ended:
            return
        self._ended = True
        # A complaint about half a body must not become the response to the retry, which has the same fingerprint.
        invites_retry = status in (408, 425, 429) or self._cut_off and 400 <= status < 500
        if not invites_retry and (status < 500 or self._keep_server_errors):
            await in_thread(lambda: _response.save(self._lock, status, headers, body))
        elif not (self.interrupted or self._lock.lost.is_set()):  # interrupted work stays listed as lapsed
            await in_thread(self._lock._release_or_warn)


def _note_exception(**_: object) -> None:
    """Under at_most_once, an exception is like the death of the process: the lease expires."""
    if recorder := _at_most_once.get():
        recorder.interrupted = True


def _unquote(line: bytes) -> str:
    """Returns the key from an RFC 9651 string or a bare key, and "" if it is not valid."""
    if line.startswith(b'"'):
        quoted = _QUOTED_KEY.fullmatch(line)
        line = re.sub(rb"\\(.)", rb"\1", quoted[1]) if quoted else b""
    return line.decode() if len(line) <= MAX_KEY_BYTES and re.fullmatch(b"[ -~]+", line) else ""


def _hash(text: str | bytes) -> str:
    return hashlib.sha256(text.encode() if isinstance(text, str) else text).hexdigest()


def _describe(request: Request, body: bytes) -> bytes:
    path = request.get("raw_path") or quote(request["path"]).encode()
    content_type = _response.join_headers(request["headers"]).get("content-type", b"")
    return b"\n".join([request["method"].encode(), path, request["query_string"], content_type, body])


async def _respond(send: Send, status: int, headers: dict[str, str], body: bytes) -> None:
    if status in (204, 304):
        body = b""
    else:
        headers = {**headers, "content-length": str(len(body))}
    lines = [(name.encode(), value.encode()) for name, value in headers.items()]
    await send({"type": "http.response.start", "status": status, "headers": lines})
    await send({"type": "http.response.body", "body": body})
