"""An HTTP response as a record, in the form that the middleware of every language reads."""

import base64
import contextlib
import json
import re
import zlib
from collections.abc import Iterable, Iterator

from . import _json
from ._claim import Record
from ._errors import SyllectaError, is_verdict
from ._lock import Lock
from ._reactor import log
from ._steps import Steps

MAX_BODY_BYTES = 256 << 10
MAX_HEADERS, MAX_HEADERS_BYTES = 62, 8000  # the API's limits, less the room for _FORM and _REQUEST
MAX_DECODED_BYTES = 16 << 20
WITHOUT_BODY = (204, 304)

_FORM = "syllecta-body"
_REQUEST = "syllecta-request"
_BYTES = "syllecta-bytes"
_NEVER_SAVED = {
    *("set-cookie", "authorization", "ratelimit", "date", "content-length", "idempotent-replayed"),
    *("connection", "keep-alive", "proxy-authenticate", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade"),
}
_NEVER_SAVED_PREFIXES = (
    *("ratelimit-", "x-ratelimit-", "x-rate-limit-"),  # a replay would report an outdated limit
    "syllecta-",  # the record's own headers, also those that only another client writes
)


def join_headers(lines: Iterable[tuple[bytes, bytes]]) -> dict[str, bytes]:
    headers: dict[str, bytes] = {}
    for raw_name, value in lines:
        name = raw_name.decode("latin-1").lower()
        headers[name] = headers[name] + b", " + value if name in headers else value
    return headers


def save(lock: Lock, status: int, headers: dict[str, bytes], body: bytes | None, request_hash: str) -> Steps[None]:
    """Saves as much as the cluster accepts. It only logs a failure: the handler has run, so its response must be sent."""
    of_connection = {name.strip() for name in headers.get("connection", b"").decode("latin-1").lower().split(",")}
    saved = _saved_headers({name: value for name, value in headers.items() if _is_replayed(name) and name not in of_connection})
    if request_hash:
        saved[_REQUEST] = request_hash
    forms = _forms(body)

    def save_next(_: SyllectaError | None = None) -> Steps[None]:
        # The cluster judges what is JSON, and a plan can lower the limit of a body.
        form, value = next(forms)
        return lock._complete(value, status=status, headers={**saved, _FORM: form}, instead=None if form == "omitted" else save_next)

    try:
        yield from save_next()
    except SyllectaError as error:
        prospect = "a retry does not get this response" if is_verdict(error) else "the client keeps retrying"
        log.error("cannot save a response in scope %s; %s: %s", lock.scope, prospect, error)


def _is_replayed(name: str) -> bool:
    return name not in _NEVER_SAVED and not name.startswith(_NEVER_SAVED_PREFIXES)


def _saved_headers(headers: dict[str, bytes]) -> dict[str, str]:
    """Returns as many headers as a record has room for, and the exact bytes of those that are not ASCII."""
    texts = {name: value.decode(errors="replace") for name, value in headers.items()}
    exact = {name: f"{name}={base64.b64encode(value).decode()}" for name, value in headers.items() if not value.isascii()}
    while True:
        saved = {**texts, _BYTES: ", ".join(exact.values())} if exact else texts
        if len(saved) <= MAX_HEADERS and len(_json.encode(saved).encode()) <= MAX_HEADERS_BYTES:
            return saved
        if spare := [name for name in exact if texts[name].encode() == headers[name]]:  # a replay writes UTF-8 without them
            del exact[max(spare, key=lambda name: len(exact[name]))]
        else:
            largest = max(texts, key=lambda name: (name not in ("content-type", "content-encoding", "location"), len(name + texts[name])))
            del texts[largest]
            exact.pop(largest, None)


def request_of(record: Record) -> str:
    """Returns the hash of the whole request that the record responds to, if it has one."""
    return str(record.headers.get(_REQUEST, ""))


def load(record: Record, accept_encoding: str) -> tuple[dict[str, str], bytes | None]:
    """Returns the headers, and the body unless it was not kept or cannot be decoded.

    Bytes of a header that are not UTF-8 are surrogate escapes.
    """
    body: bytes | None
    headers = {name.lower(): value if isinstance(value, str) else ", ".join(value) for name, value in record.headers.items()}
    for name, _, exact in (item.strip().partition("=") for item in headers.get(_BYTES, "").split(",")):
        if exact and name in headers:
            with contextlib.suppress(ValueError):  # the saved text is the next best
                headers[name] = base64.b64decode(exact, validate=True).decode(errors="surrogateescape")
    match headers.get(_FORM):
        case "omitted":
            body = None
        case "text":
            body = record.body.encode()
        case "base64":
            body = base64.b64decode(record.body)
        case "json+newline":
            body = record.json.encode() + b"\n"
        case "json":
            body = record.json.encode()
        case None:  # a person has completed the record
            body = record.json.encode()
            headers.setdefault("content-type", "application/json")
        case form:
            raise ValueError(f"{_FORM} is {form!r}, which this version does not support")
    codings = [coding for coding in map(_coding, headers.get("content-encoding", "").split(",")) if coding not in ("", "identity")]
    if body and not all(_accepts(accept_encoding, coding) for coding in codings):
        del headers["content-encoding"]
        for coding in reversed(codings):
            body = body and _decode(body, coding)
    return {name: value for name, value in headers.items() if _is_replayed(name)}, body


def _coding(item: str) -> str:
    name = item.partition(";")[0].strip().lower()
    return "gzip" if name == "x-gzip" else name


def _accepts(accept_encoding: str, coding: str) -> bool:
    accepted = {_coding(item): not re.search(r";\s*q\s*=\s*0(\.0*)?\s*$", item, re.I) for item in accept_encoding.split(",")}
    return accepted.get(coding, accepted.get("*", False))


def _decode(body: bytes, coding: str) -> bytes | None:
    """Returns None for a coding that zlib lacks, and for a body that is broken or grows too large."""
    # Some servers send deflate without zlib's frame.
    for window_bits in {"gzip": [16 + zlib.MAX_WBITS], "deflate": [zlib.MAX_WBITS, -zlib.MAX_WBITS]}.get(coding, []):
        decoded, rest = bytearray(), body
        while rest:  # gzip may have several members
            stream = zlib.decompressobj(window_bits)
            try:
                decoded += stream.decompress(rest, MAX_DECODED_BYTES + 1 - len(decoded))
            except zlib.error:
                break
            if not stream.eof or len(decoded) > MAX_DECODED_BYTES:
                break
            rest = stream.unused_data
        if not rest:
            return bytes(decoded)
    return None


def _forms(body: bytes | None) -> Iterator[tuple[str, object]]:
    """Yields the ways to save a body, the most readable one first."""
    if body is not None:
        try:
            text = body.decode()
        except UnicodeDecodeError:
            pass
        else:
            line = text.removesuffix("\n")
            if line == line.strip() and _is_json(line):
                yield "json" if line == text else "json+newline", _json.Raw(line)
            if len((string := _json.encode(text)).encode()) <= MAX_BODY_BYTES:
                yield "text", string
        yield "base64", base64.b64encode(body).decode()  # the cluster counts its decoded size
    yield "omitted", None


def _is_json(text: str) -> bool:
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return False
    return True
