"""What the client needs where gevent has patched the standard library. It never imports gevent into a program that has not."""

import importlib
import selectors
import socket
import sys
import threading
from collections.abc import Callable
from types import BuiltinFunctionType
from typing import Any


def threads_are_greenlets() -> bool:
    return not isinstance(threading.get_ident, BuiltinFunctionType)


def only_io_is_patched() -> bool:
    """Reports whether greenlets wait for sockets while threads are real, as after patch_all(thread=False)."""
    return _ask_monkey("is_module_patched", "socket") and not threads_are_greenlets()


def new_selector() -> selectors.BaseSelector:
    """A selector of gevent works only in the thread that made it, so a real thread needs the original."""
    kind = selectors.DefaultSelector if threads_are_greenlets() else _original("selectors", "DefaultSelector", selectors.DefaultSelector)
    return kind()


def getaddrinfo(host: str, port: int) -> list[Any]:
    """In a real thread, gevent's function would leave a hub and its threads behind."""
    look_up = socket.getaddrinfo if threads_are_greenlets() else _original("socket", "getaddrinfo", socket.getaddrinfo)
    return list(look_up(host, port, type=socket.SOCK_STREAM))


def new_signal() -> tuple[Callable[[], object], Callable[[float], object]]:
    """Returns a function that the reactor calls once, and one that waits for that call for some seconds, while other greenlets run."""
    if only_io_is_patched():
        event = importlib.import_module("gevent.event").Event()
        return event.set, event.wait
    lock = threading.Lock()
    lock.acquire()
    return lock.release, lambda seconds: lock.acquire(timeout=seconds)


def _original(module: str, name: str, current: Any) -> Any:
    if _ask_monkey("is_object_patched", module, name):
        return sys.modules["gevent.monkey"].get_original(module, name)
    return current


def _ask_monkey(question: str, *names: str) -> bool:
    """Another thread may still be importing gevent.monkey. The module then lacks functions, and has patched nothing."""
    ask = getattr(sys.modules.get("gevent.monkey"), question, None)
    return bool(ask and ask(*names))
