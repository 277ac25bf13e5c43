"""Tells ambiguous failures from errors after which nothing has happened. It goes by names, so it imports no library."""

import inspect
from collections.abc import Callable, Iterator, Sequence
from typing import Any

SafeErrors = type[BaseException] | Sequence[type[BaseException]] | Callable[[Any], bool]

MAX_CAUSES = 256
GATEWAY_STATUSES = (502, 504)  # a failure of network or time, further on

# Base classes, by their top-level package.
_CLASSES = {
    "aiohttp": {"ClientError", "HttpProcessingError"},
    "anyio": {"BrokenResourceError", "ClosedResourceError", "EndOfStream", "IncompleteRead"},
    "botocore": {"HTTPClientError", "IncompleteReadError"},
    "builtins": {"OSError", "EOFError"},
    "concurrent": {"BrokenExecutor"},
    "h11": {"ProtocolError"},
    "http": {"HTTPException"},
    "httpcore": {"NetworkError", "ProtocolError", "ProxyError"},
    "httpx": {"RequestError"},
    "pymongo": {"ConnectionFailure"},
    "syllecta": {"LockLost", "OutcomeUnknown", "Unavailable"},
    "urllib3": {"HTTPError"},
    "websockets": {"ConnectionClosed"},
}
# Of any package. Database drivers have the first two.
_NAMES = {"OperationalError", "InterfaceError", "CancelledError", "DeadlineExceeded", "ServiceUnavailable"}
_ENDINGS = ("ConnectionError", "NetworkError", "TransportError", "TimeLimitExceeded")
_GRPC_CODES = {"CANCELLED", "DEADLINE_EXCEEDED", "INTERNAL", "UNAVAILABLE", "UNKNOWN"}
# A response that cannot be parsed is often a gateway's page, and the request may still be under way behind that gateway.
_PARSER_NAMES = {"JSONDecodeError", "UnicodeDecodeError", "ExpatError", "SAXParseException", "XMLSyntaxError", "ZstdError"}
_PARSER_CLASSES = {
    ("aiohttp", "ContentTypeError"),
    ("botocore", "ResponseParserError"),
    ("brotli", "error"),
    ("xml", "ParseError"),
    ("xmlrpc", "ResponseError"),
    ("zlib", "error"),
}


def predicate_of(safe_errors: SafeErrors) -> Callable[[BaseException], bool]:
    """Returns a function that reports whether an error is safe, and never raises."""
    given = [safe_errors] if isinstance(safe_errors, type) else safe_errors
    if isinstance(given, list | tuple) and all(isinstance(each, type) and issubclass(each, BaseException) for each in given):
        classes = tuple(given)
        return lambda error: isinstance(error, classes)
    if not callable(given) or inspect.iscoroutinefunction(given):
        raise TypeError("safe_errors must be an exception class, a tuple or list of them, or a plain function that gets the exception")

    def is_safe(error: BaseException) -> bool:
        try:
            return given(error) is True  # a coroutine is true as well
        except Exception:  # the caller must get the error of the work
            return False

    return is_safe


def leaves_doubt(error: BaseException, outer: BaseException | None) -> bool:
    """Whether the work may have had its effect in spite of error. outer is what the caller was handling when the work began."""
    found = [error]
    try:
        for each in found:
            if len(found) > MAX_CAUSES or _is_doubtful(each):
                return True
            for cause in _wrapped(each, outer):
                if len(found) <= MAX_CAUSES and not any(cause is known for known in found):
                    found.append(cause)
    except Exception:  # of a property
        return True
    return False


def _wrapped(error: BaseException, outer: BaseException | None) -> Iterator[BaseException]:
    context = None if error.__context__ is outer else error.__context__
    for value in error.__cause__, context, *error.args, *vars(error).values():  # the arguments of a group are its exceptions
        yield from (each for each in (value if isinstance(value, list | tuple) else [value]) if isinstance(each, BaseException))


def _is_doubtful(error: BaseException) -> bool:
    classes = {(kind.__module__.partition(".")[0], kind.__name__) for kind in type(error).__mro__}
    if any("Timeout" in name for _, name in classes) or _is_of_parser(error, classes):
        return True
    if status := _status(error, classes):  # only a refusal says that nothing happened
        return status == 408 or not 400 <= status < 500
    if any(getattr(error, name, None) in GATEWAY_STATUSES for name in ("status", "status_code")):  # an own error's 500 says nothing
        return True
    if isinstance(error, PermissionError | FileNotFoundError | FileExistsError) and error.errno is None:  # the system sets errno
        return False
    if ("grpc", "RpcError") in classes:
        return not callable(code := getattr(error, "code", None)) or code().name in _GRPC_CODES
    return any(name in _CLASSES.get(package, ()) or name in _NAMES or name.endswith(_ENDINGS) for package, name in classes)


def _is_of_parser(error: Any, classes: set[tuple[str, str]]) -> bool:
    if ("pydantic_core", "ValidationError") in classes:
        return any(each["type"] == "json_invalid" for each in error.errors())
    # Only the exact class, because the validation error of msgspec is derived from its DecodeError.
    return type(error).__name__ == "DecodeError" or any(each in _PARSER_CLASSES or each[1] in _PARSER_NAMES for each in classes)


def _status(error: BaseException, classes: set[tuple[str, str]]) -> int | None:
    """Returns the HTTP status of the response that a library has turned into error."""
    response = getattr(error, "response", None)
    if ("urllib", "HTTPError") in classes or ("aiohttp", "ClientResponseError") in classes and error.__cause__ is None:
        status = getattr(error, "status", None)
    elif ("botocore", "ClientError") in classes and isinstance(response, dict):
        status = response.get("ResponseMetadata", {}).get("HTTPStatusCode")
    elif ("stripe", "StripeError") in classes:
        status = getattr(error, "http_status", None)
    else:
        status = getattr(response, "status_code", None)
    return status if isinstance(status, int) else None
