"""Work that may have had its effect: how reconcile settles it."""

import asyncio
import concurrent.futures
from unittest import mock

from celery import Celery
from cluster import PATIENCE, ClusterTest, eventually
from syllecta import DONE, NOTHING_HAPPENED, Final, current_lock
from syllecta.celery import once_task


class Reconcile(ClusterTest):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch("syllecta._lock.IN_FLIGHT_SECONDS", 1))  # test_transport checks the real length

    async def test_what_reconcile_finds_after_an_error(self):
        async def case(key, findings, want, is_async, at_most_once):
            calls = []

            def step(name, outcome, *args):
                calls.append((name, current_lock().takeover, *args))
                if isinstance(outcome, type):
                    raise outcome("declined")
                return outcome

            def charge(order, *, amount):
                return step("charge", "charged" if calls else ValueError, order, amount)

            def reconcile(order, *, amount):
                return step("reconcile", findings[len(calls) - 1], order, amount)

            def as_async(function):
                async def call(*args, **kwargs):
                    return function(*args, **kwargs)

                return call if is_async else function

            options = {"wait": PATIENCE, "at_most_once": at_most_once, "reconcile": as_async(reconcile)}
            work = self.client.once(self.scope, key=lambda order, amount: order, **options)(as_async(charge))
            got = []
            for _ in want:
                try:
                    got.append(await (work(key, amount=7) if is_async else asyncio.to_thread(work, key, amount=7)))
                except Exception as error:
                    got.append(type(error))
            self.assertEqual(got, want)
            later = ["reconcile"] * len(findings) + ["charge"] * (NOTHING_HAPPENED in findings)
            self.assertEqual(calls, [("charge", False, key, 7)] + [(name, True, key, 7) for name in later])

        cases = [
            (["found"], [ValueError, "found", "found"]),
            ([DONE], [ValueError, None, None]),
            ([Final], [ValueError, Final, Final]),
            ([KeyError, NOTHING_HAPPENED], [ValueError, KeyError, "charged", "charged"]),
            ([None, 0], [ValueError, TypeError, 0, 0]),
            ([[], NOTHING_HAPPENED], [ValueError, TypeError, "charged", "charged"]),
            ([False, "found"], [ValueError, TypeError, "found", "found"]),
        ]
        asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(10))
        await asyncio.gather(*(case(f"{n}/{mode}", *each, *divmod(mode, 2)) for n, each in enumerate(cases) for mode in range(4)))

    def test_the_lapsed_lock_of_at_most_once(self):
        self.client.claim(self.scope, "k", fingerprint="a", lease=1, at_most_once=True)
        eventually(lambda: self.record()["state"] == "lapsed")
        work = self.client.once(self.scope, key=lambda _: "k", fingerprint=str, wait=0, at_most_once=True, reconcile=str.upper)(self.fail)
        self.assertEqual([work("a"), work("a")], ["A", "A"])

    async def test_a_cancelled_function_is_reconciled(self):
        @self.client.once(self.scope, key=lambda: "k", wait=PATIENCE, reconcile=lambda: "found")
        async def work():
            asyncio.current_task().cancel()
            await asyncio.sleep(PATIENCE)

        with self.assertRaises(asyncio.CancelledError):
            await asyncio.create_task(work())
        self.assertEqual(await work(), "found")

    def test_a_celery_task_that_retries(self):
        @Celery(set_as_current=False).task(autoretry_for=[ConnectionError])
        @once_task(self.client, self.scope, reconcile=lambda order: order, encoder=str, decoder=float)
        def refund(order):
            self.runs.append(order)
            raise ConnectionError

        self.assertEqual((repr(refund.apply([7]).get()), self.runs), ("7.0", [7]))
