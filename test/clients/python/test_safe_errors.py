"""Which errors free a key, and when another request may have it. The fake's clock spares these tests every wait."""

import asyncio
import contextlib
import functools
import itertools
import json
import logging
import threading
import unittest
import warnings
import zlib
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any
from unittest import mock
from xml.dom import minidom
from xml.etree import ElementTree

import aiohttp
import httpx
import pydantic
import requests
from celery import Celery
from syllecta import NOTHING_HAPPENED, Final, FingerprintMismatch, current_lock
from syllecta.celery import once_task
from syllecta.testing import FakeSyllecta

PAGE = b"<html><hr>Zeit\xfcberschreitung</html>"
RECONCILE: dict[str, Any] = {"reconcile": lambda _: NOTHING_HAPPENED}
AT_MOST_ONCE: dict[str, Any] = {"at_most_once": True}

logging.getLogger("syllecta").addHandler(logging.NullHandler())


class Declined(Exception):
    pass


class Gateway(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.wfile.write(b"HTTP/1.0 %b X\r\nContent-Type: text/html; charset=latin-1\r\n\r\n%b" % (self.path[1:].encode(), PAGE))


class Payments(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(warnings.catch_warnings(action="ignore"))  # of shared scopes
        self.fake, self.key = FakeSyllecta(), 0

    def pay(self, work: Callable[[], object], card: str = "a", *, is_async: bool = False, **options: Any) -> object:
        async def awork(_: str) -> object:
            return work()

        once = self.fake.once("pay", key=lambda _: self.key, fingerprint=str, **options)
        return asyncio.run(once(awork)(card)) if is_async else once(lambda _: work())(card)

    def lease(self) -> float:
        """Returns for how many seconds the key stays locked."""
        return self.fake._transport.call("GET", "/v1/record", {"scope": "pay", "key": self.key})[0].get("leaseRemainingMs", 0) / 1000

    def lease_after(self, error: type[Exception], **options: Any) -> float:
        self.key += 1
        self.assertRaises(error, self.pay, mock.Mock(side_effect=error("card 4242")), **options)
        return self.lease()


class SafeErrors(Payments):
    def test_only_a_safe_error_frees_the_key(self) -> None:
        forms = [OSError, (Declined, OSError), [OSError], lambda error: isinstance(error, OSError)]
        for safe, mode, is_async in itertools.product(forms, [{}, RECONCILE, AT_MOST_ONCE, RECONCILE | AT_MOST_ONCE], [False, True]):
            with self.subTest(safe=safe, is_async=is_async, **mode), self.assertNoLogs("syllecta"):
                options = {"safe_errors": safe, "is_async": is_async, **mode}
                self.assertEqual(self.lease_after(RuntimeError, **options), 60)
                self.assertEqual(self.lease_after(ConnectionRefusedError, **options), 0)
                self.assertFalse(self.pay(lambda: current_lock().takeover, "another card", wait=0, **options))

    def test_an_empty_list_and_a_broken_predicate_name_no_error(self) -> None:
        for safe in [], (), lambda error: error.code == 402, lambda _: asyncio.sleep(0):
            self.assertEqual(self.lease_after(Declined, safe_errors=safe, ambiguous_lease=7), 7)

    def test_a_wrong_value_is_refused(self) -> None:
        for safe in "Declined", "", Declined(), bool, [Declined, 402], True, False, asyncio.sleep:
            self.assertRaisesRegex(TypeError, "safe_errors", self.fake.once, "pay", key=str, safe_errors=safe)

    def test_it_judges_neither_final_nor_reconcile_nor_a_lost_lock(self) -> None:
        self.lease_after(Final, safe_errors=Exception)
        self.assertRaises(Final, self.pay, self.fail)
        self.lease_after(TimeoutError, **RECONCILE)
        self.assertRaises(Declined, self.pay, self.fail, wait=61, safe_errors=Declined, reconcile=mock.Mock(side_effect=Declined))
        self.assertEqual(self.lease(), 1)
        self.assertRaises(ZeroDivisionError, self.pay, lambda: current_lock().lost.set() or 1 / 0, safe_errors=Exception)
        self.assertEqual(self.lease(), 60)

    def test_a_celery_task(self) -> None:
        @Celery(set_as_current=False).task
        @once_task(self.fake, "pay", key=lambda _: self.key, safe_errors=Declined)
        def charge(declined: bool) -> None:
            raise Declined if declined else RuntimeError

        self.assertEqual([(charge.apply([declined]).state, self.lease()) for declined in (True, False)], [("FAILURE", 0), ("FAILURE", 60)])


class WithoutTheOption(Payments):
    def test_the_error_of_a_parser_is_ambiguous(self) -> None:
        gateway = self.enterContext(HTTPServer(("127.0.0.1", 0), Gateway))
        threading.Thread(target=gateway.serve_forever, args=[0.01]).start()
        self.addCleanup(gateway.shutdown)
        url, client = f"http://127.0.0.1:{gateway.server_port}/", self.enterContext(httpx.Client())

        async def with_aiohttp(status: str, **options: Any) -> None:
            async with aiohttp.request("POST", url + status) as response:
                await response.json(**options)

        def wrapped() -> None:
            try:
                json.loads("")
            except ValueError:
                raise Declined from None

        for name, work in {
            "json": lambda: json.loads("<html>"),
            "wrapped": wrapped,
            "requests": lambda: requests.post(url + "504").json(),
            "httpx": lambda: client.post(url + "504").json(),
            "aiohttp": lambda: asyncio.run(with_aiohttp("504")),
            "aiohttp, 499": lambda: asyncio.run(with_aiohttp("499")),
            "aiohttp, any type": lambda: asyncio.run(with_aiohttp("504", content_type=None)),
            "pydantic": lambda: pydantic.TypeAdapter(int).validate_json(PAGE),
            "etree": lambda: ElementTree.fromstring(PAGE),
            "minidom": lambda: minidom.parseString(PAGE),
            "zlib": lambda: zlib.decompress(PAGE),
        }.items():
            for mode in RECONCILE, AT_MOST_ONCE:
                with self.subTest(name, **mode):
                    self.key += 1
                    with contextlib.suppress(Exception):
                        self.pay(work, **mode)
                    self.assertEqual(self.lease(), 60)

    def test_a_validation_error_frees_the_key(self) -> None:
        for validate in int, pydantic.TypeAdapter(int).validate_json:
            self.assertRaises(ValueError, self.pay, functools.partial(validate, "[]"), **AT_MOST_ONCE)
            self.assertEqual(self.lease(), 0)

    def test_an_unknown_error_frees_a_protected_key_with_one_warning(self) -> None:
        for mode, lease in (RECONCILE, 1), (AT_MOST_ONCE, 0):
            self.fake = FakeSyllecta()
            with self.assertNoLogs("syllecta"):
                self.assertEqual([self.lease_after(Declined), self.lease_after(OSError), self.lease_after(OSError, **mode)], [0, 0, 60])
            with self.assertLogs("syllecta") as logs:
                self.assertEqual([self.lease_after(error, **mode) for error in (Declined, KeyError)], [lease, lease])
            (warning,) = logs.output
            self.assertRegex(warning, "Declined .* scope pay.* safe_errors")
            self.assertNotIn("4242", warning)


class AnotherCard(Payments):
    def test_after_a_lost_response_it_runs_only_if_the_program_asks(self) -> None:
        for mode, is_async in itertools.product([{}, AT_MOST_ONCE], [False, True]):
            options = {"wait": 61, "is_async": is_async, **mode}
            self.lease_after(Declined, **RECONCILE, **options)  # the next attempt must clear its mark
            self.assertRaises(TimeoutError, self.pay, mock.Mock(side_effect=TimeoutError), **RECONCILE, **options)
            for _ in range(2):
                self.assertRaises(FingerprintMismatch, self.pay, self.fail, "b", reconcile=self.fail, **options)
                self.assertEqual(self.lease(), 1)
            self.assertEqual(self.pay(lambda: "paid", "b", reconcile_others=True, **RECONCILE, **options), "paid")

    def test_after_a_decline_it_runs_even_if_reconcile_has_failed_in_between(self) -> None:
        self.lease_after(Declined, **RECONCILE)
        for card in "ab":
            self.assertRaises(TimeoutError, self.pay, self.fail, card, wait=61, reconcile=mock.Mock(side_effect=TimeoutError))
        self.assertEqual(self.pay(lambda: "paid", "b", wait=61, **RECONCILE), "paid")
