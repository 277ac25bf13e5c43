"""JSON whose parts keep their bytes: json.loads and json.dumps would round numbers and drop whitespace."""

import json
import re
from collections.abc import Callable
from typing import Any

# Numbers stay strings, because int refuses more than 4300 digits.
_SCANNER = json.JSONDecoder(parse_int=str, parse_float=str)
_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))
_ITEM = re.compile(r"\s*[\[,]\s*(?={)")
_CLOSE = re.compile(r"\s*}")
_NAME = re.compile(r'\s*[{,]\s*"((?:[^"\\]|\\.)*)"\s*:\s*')


class Raw(str):
    """JSON text, which encode leaves as it is."""


_WRITERS: dict[type, Callable[[Any], str]] = {str: json.encoder.encode_basestring, int: str, Raw: str}  # faster than encode


def encode(value: object) -> Raw:
    if isinstance(value, Raw):
        return value
    return Raw(_ENCODER.encode(value))


def join(fields: dict[str, object]) -> bytes:
    """Returns an object of the fields that are not None."""
    parts = [f'"{name}":{_WRITERS.get(type(value), encode)(value)}' for name, value in fields.items() if value is not None]
    return ("{" + ",".join(parts) + "}").encode()


def split(text: str) -> dict[str, Raw]:
    """Returns the fields of an object, and raises ValueError for all other text."""
    found, end = _split_at(text, 0)
    if text[end:].strip():
        raise ValueError("the response has text after its JSON object")
    return found


def _split_at(text: str, end: int) -> tuple[dict[str, Raw], int]:
    found = {}
    while name := _NAME.match(text, end):
        _, end = _SCANNER.raw_decode(text, name.end())
        found[name[1]] = Raw(text[name.end() : end])
    if not found or not (close := _CLOSE.match(text, end)):
        raise ValueError("the response is not a JSON object with fields")
    return found, close.end()


def fields(text: str) -> dict[str, Any]:
    """Returns the fields of a response, with "record" as JSON text."""
    if '"record"' not in text and isinstance(found := json.loads(text), dict) and found:
        return found
    return _decoded(split(text))


def results(text: str) -> list[dict[str, Any]]:
    """Returns the fields of each result of a batch."""
    found = []
    if '"record"' not in text:
        found = fields(text).get("results", [])
        if not isinstance(found, list) or not all(isinstance(each, dict) for each in found):
            raise ValueError("the response has no list of results")
        return found
    text, end = split(text).get("results", ""), 0
    while item := _ITEM.match(text, end):
        raw, end = _split_at(text, item.end())
        found.append(_decoded(raw))
    return found


def _decoded(raw: dict[str, Raw]) -> dict[str, Any]:
    return {name: text if name == "record" else json.loads(text) for name, text in raw.items()}
