"""Which errors free a key, and when another request may have it. The fake's clock spares these tests every wait."""

import asyncio
import itertools
import logging
import sqlite3
import unittest
import warnings
from collections.abc import Callable
from typing import Any
from unittest import mock

from celery import Celery
from celery.exceptions import Retry
from syllecta import NOTHING_HAPPENED, Final, FingerprintMismatch, OutcomeUnknown, current_lock
from syllecta.celery import once_task
from syllecta.testing import FakeSyllecta

RECONCILE: dict[str, Any] = {"reconcile": lambda _: NOTHING_HAPPENED}
AT_MOST_ONCE: dict[str, Any] = {"at_most_once": True}

logging.getLogger("syllecta").addHandler(logging.NullHandler())


class Declined(Exception):
    pass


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
        self.assertEqual(self.lease(), 60)
        self.key += 1
        self.assertRaises(ZeroDivisionError, self.pay, lambda: current_lock().lost.set() or 1 / 0, safe_errors=Exception)
        self.assertEqual(self.lease(), 60)

    def test_a_celery_task(self) -> None:
        @Celery(set_as_current=False).task
        @once_task(self.fake, "pay", key=lambda _: self.key, safe_errors=Declined)
        def charge(declined: bool) -> None:
            raise Declined if declined else RuntimeError

        self.assertEqual([(charge.apply([declined]).state, self.lease()) for declined in (True, False)], [("FAILURE", 0), ("FAILURE", 60)])

    def test_a_protected_celery_task_runs_again_only_if_retry_is_a_safe_error(self) -> None:
        for options, want_runs in ({}, 1), ({"safe_errors": Retry}, 2):
            self.key += 1
            runs: list[int] = []

            @Celery(set_as_current=False).task(bind=True, name=f"charge-{self.key}")
            @once_task(self.fake, "pay", key=lambda _: self.key, at_most_once=True, **options)
            def charge(task: Any, runs: list[int] = runs) -> None:
                runs.append(1)
                if len(runs) == 1:
                    raise task.retry()

            charge.apply()
            self.assertEqual(len(runs), want_runs, options)


class WithoutTheOption(Payments):
    ERRORS = (sqlite3.IntegrityError, Declined, KeyError, ValueError, OSError)

    def test_any_error_blocks_an_at_most_once_key(self) -> None:
        for error, is_async in itertools.product(self.ERRORS, [False, True]):
            with self.subTest(error.__name__, is_async=is_async):
                self.assertEqual(self.lease_after(error, is_async=is_async, **AT_MOST_ONCE), 60)
                self.assertRaises(OutcomeUnknown, self.pay, self.fail, wait=61, **AT_MOST_ONCE)

    def test_any_error_is_reconciled_after_a_whole_lease(self) -> None:
        for error in self.ERRORS:
            with self.subTest(error.__name__):
                self.assertEqual(self.lease_after(error, **RECONCILE), 60)
                self.assertEqual(self.pay(self.fail, wait=61, reconcile=lambda _: "found"), "found")

    def test_any_error_frees_a_plain_key(self) -> None:
        for error in self.ERRORS:
            with self.subTest(error.__name__):
                self.assertEqual(self.lease_after(error), 0)
                self.assertEqual(self.pay(lambda: "paid"), "paid")


class AnotherCard(Payments):
    def test_after_a_lost_response_it_runs_only_if_the_program_asks(self) -> None:
        for mode, is_async in itertools.product([{}, AT_MOST_ONCE], [False, True]):
            options = {"wait": 61, "is_async": is_async, **mode}
            self.lease_after(TimeoutError, **RECONCILE, **options)
            for _ in range(2):
                self.assertRaises(FingerprintMismatch, self.pay, self.fail, "b", reconcile=self.fail, **options)
                self.assertEqual(self.lease(), 0)  # the lock stays lapsed
            self.assertEqual(self.pay(lambda: "paid", "b", reconcile_others=True, **RECONCILE, **options), "paid")

    def test_after_a_decline_it_runs_only_if_that_error_is_listed(self) -> None:
        self.lease_after(Declined, **RECONCILE)
        self.assertRaises(FingerprintMismatch, self.pay, self.fail, "b", wait=61, **RECONCILE)
        self.lease_after(Declined, safe_errors=Declined, **RECONCILE)
        self.assertEqual(self.pay(lambda: "paid", "b", **RECONCILE), "paid")
