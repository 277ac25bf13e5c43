"""The fake of syllecta.testing, and the fixture. No test here may sleep for a lease or a wait."""

import asyncio
import json
import math
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest import mock

import syllecta
from syllecta import NOTHING_HAPPENED, InProgress, LockLost, OutcomeUnknown, Syllecta
from syllecta.asgi import IdempotencyMiddleware
from syllecta.testing import FakeSyllecta

CLIENT = Path(syllecta.__file__).resolve().parent.parent
PATIENCE = 90


class Shop:
    def __init__(self, *, reconciles: bool = False, **options: Any) -> None:
        self.fake, self.charges = FakeSyllecta(), 0
        reconcile = (lambda *_: self.charges or NOTHING_HAPPENED) if reconciles else None
        once = self.fake.once("pay", key=lambda *_: 1, reconcile=reconcile, **options)

        async def apay(work: Any = None) -> Any:
            return await work() if work else self.charge()

        self.apay = once(apay)
        with mock.patch("syllecta._client._functions", {}):  # the two share their scope on purpose
            self.pay = once(lambda work=self.charge: work())

    def charge(self) -> int:
        self.charges += 1
        return self.charges

    def payer(self, runner: str) -> Callable[[], Any]:
        return (lambda: asyncio.run(self.apay())) if runner == "task" else self.pay


class Fake(unittest.TestCase):
    def test_a_result_lasts_for_its_ttl(self) -> None:
        shop = Shop()
        began = shop.fake.now()
        for seconds, want in (0, 1), (86400 - 0.001, 1), (0.001, 2):
            shop.fake.advance(seconds)
            self.assertEqual(shop.pay(), want)
        self.assertEqual(shop.fake.now() - began, timedelta(days=1))

    def test_a_crash_has_the_outcome_that_the_options_promise(self) -> None:
        cases: list[tuple[Any, dict[str, bool], int | None, int]] = [
            ("before_work", {}, 1, 1),
            ("before_save", {}, 2, 2),
            ("before_work", {"reconciles": True}, 1, 1),
            ("before_save", {"reconciles": True}, 1, 1),
            ("before_work", {"at_most_once": True}, None, 0),
            ("before_save", {"at_most_once": True}, None, 1),
            ("before_save", {"at_most_once": True, "reconciles": True}, 1, 1),
        ]
        for point, options, result, charges in cases:
            for runner in "thread", "task":
                with self.subTest(point=point, runner=runner, **options):
                    shop = Shop(**options)
                    pay = shop.payer(runner)
                    with shop.fake.crash(point):
                        pay()
                    self.assertEqual(shop.charges, int(point == "before_save"))
                    self.assertRaises(InProgress, pay)
                    shop.fake.advance(60)
                    if result:
                        self.assertEqual(pay(), result)
                    else:
                        self.assertRaises(OutcomeUnknown, pay)
                    self.assertEqual(shop.charges, charges)

    def test_a_blocked_key_waits_for_a_person_for_30_days(self) -> None:
        shop = Shop(at_most_once=True)
        with shop.fake.crash("before_save"):
            shop.pay()
        self.assertIsNone(shop.fake.get("pay", 1).waits_for)
        shop.fake.advance(30 * 86400 - 1)
        self.assertEqual(shop.fake.get("pay", 1).waits_for, "person")
        self.assertRaises(OutcomeUnknown, shop.pay)
        shop.fake.advance(1)
        self.assertEqual(shop.pay(), 2)

    def test_a_retry_after_an_error_in_another_thread_reconciles_without_sleeping(self) -> None:
        shop = Shop(reconciles=True, wait=61)
        with ThreadPoolExecutor(1) as pool:
            self.assertRaises(ZeroDivisionError, pool.submit(shop.pay, lambda: shop.charge() / 0).result)
            self.assertEqual((shop.pay(), shop.charges), (1, 1))

    def test_after_an_ambiguous_failure_the_lease_lasts_and_reconcile_learns_the_time(self) -> None:
        fake = FakeSyllecta()
        began = fake.now()

        @fake.once("pay", key=lambda: 1, reconcile=lambda: syllecta.current_lock().earlier_attempt_at)
        def pay() -> object:
            raise TimeoutError

        self.assertRaises(TimeoutError, pay)
        self.assertRaises(InProgress, pay)
        fake.advance(60)
        self.assertEqual(pay(), began)

    def test_another_request_waits_for_the_lock_of_a_crashed_one(self) -> None:
        fake = FakeSyllecta()
        options: dict[str, Any] = {"reconcile": lambda _: NOTHING_HAPPENED, "reconcile_others": True}
        pay = fake.once("pay", key=lambda _: 1, fingerprint=str, wait=3000, lease=6000, **options)(str.upper)
        with fake.crash("before_work"):
            pay("a")
        self.assertRaises(syllecta.FingerprintMismatch, pay, "b")
        fake.advance(6000)
        self.assertEqual(pay("b"), "B")

    def test_a_refusal_of_another_card_names_the_remedy(self) -> None:
        fake = FakeSyllecta()
        pay = fake.once("pay", key=lambda _: 1, fingerprint=str, wait=0, reconcile=lambda _: NOTHING_HAPPENED)(str.upper)
        with fake.crash("before_save"):
            pay("visa")
        crashed = fake.get("pay", 1)
        self.assertIsNotNone(crashed.owner)
        for _ in "locked", "lapsed":
            self.assertRaisesRegex(syllecta.FingerprintMismatch, "set reconcile_others", pay, "amex")
            fake.advance(60)

        # A takeover would clear waits_for, and with it the alert, although the customer is still rejected.
        found = fake.get("pay", 1)
        self.assertEqual(found.waits_for, "person")
        self.assertEqual(found.owner, crashed.owner)

    def test_a_blocked_key_names_the_remedy_even_to_a_plain_caller(self) -> None:
        shop = Shop(at_most_once=True)
        self.assertRaises(ValueError, shop.pay, lambda: json.loads("{x"))
        shop.fake.advance(60)
        self.assertRaisesRegex(OutcomeUnknown, "pay/1 .* complete or delete the record", shop.pay)
        self.assertRaises(OutcomeUnknown, shop.fake.claim, "pay", 1)

    def test_real_waits_outlast_a_holder_that_seems_idle(self) -> None:
        async def race(shop: Shop, work_seconds: float) -> Any:
            response = asyncio.get_running_loop().create_future()
            asyncio.get_running_loop().call_later(work_seconds, response.set_result, 7)
            began = asyncio.Event()
            holder = asyncio.create_task(shop.apay(lambda: began.set() or response))
            await began.wait()
            try:
                return await shop.apay()
            finally:
                holder.cancel()

        self.assertRaisesRegex(InProgress, "call use_real_waits", asyncio.run, race(Shop(), PATIENCE))
        shop = Shop()
        shop.fake.use_real_waits()
        self.assertEqual(asyncio.run(race(shop, 3)), 7)

    def test_threads_wait_for_a_holder_at_work(self) -> None:
        shop, began, go = Shop(wait=PATIENCE), threading.Event(), threading.Event()

        def work() -> int:
            began.set()
            go.wait(PATIENCE)
            return 7

        with ThreadPoolExecutor(2) as pool:
            first = pool.submit(shop.pay, work)
            began.wait(PATIENCE)
            second = pool.submit(shop.pay)
            self.assertRaises(TimeoutError, second.result, 0.05)
            go.set()
            self.assertEqual((first.result(), second.result()), (7, 7))

    @mock.patch("syllecta._stand_in.PARKED_SECONDS", 0.01)
    def test_a_wait_for_a_holder_that_waits_for_the_caller_ends_soon(self) -> None:
        shop, pool = Shop(wait=PATIENCE), self.enterContext(ThreadPoolExecutor(1))

        def in_thread() -> None:
            self.assertRaises(InProgress, pool.submit(shop.pay).result, PATIENCE / 2)

        async def in_task() -> None:
            lock = (await shop.fake.aclaim("pay", 1)).lock
            with self.assertRaises(InProgress):
                await asyncio.wait_for(asyncio.create_task(shop.apay()), PATIENCE / 2)
            await lock.arelease()

        asyncio.run(in_task())
        with shop.fake.lock("pay", 1):
            in_thread()
        shop.pay(in_thread)
        self.assertEqual((shop.pay(), shop.charges), (None, 0))

    @mock.patch("syllecta._stand_in.PARKED_SECONDS", 0.01)
    def test_a_holder_that_sleeps_is_waited_for(self) -> None:
        shop, pool = Shop(wait=PATIENCE), self.enterContext(ThreadPoolExecutor(1))
        pool.submit(int).result()  # to start a thread is to wait for it

        async def in_task() -> bool:
            async with shop.fake.lock("pay", 1):
                waiter = pool.submit(shop.pay)
                await asyncio.sleep(0.1)
                return waiter.done()

        with shop.fake.lock("pay", 1):
            waiter = pool.submit(shop.pay, lambda: 1 / 0)
            time.sleep(0.1)
            self.assertFalse(waiter.done())
        waiter.exception()
        self.assertFalse(asyncio.run(in_task()))

    @mock.patch("syllecta._stand_in.PARKED_SECONDS", 0.3)
    def test_a_holder_whose_task_or_thread_works_is_waited_for(self) -> None:
        @FakeSyllecta().once("pay", key=lambda: 1)
        async def pay() -> int:
            await asyncio.gather(asyncio.sleep(0.4))
            await asyncio.to_thread(time.sleep, 0.4)
            return 7

        async def twice() -> list[int]:
            return list(await asyncio.gather(pay(), pay()))

        self.assertEqual(asyncio.run(twice()), [7, 7])

    def test_a_ttl_of_90_days(self) -> None:
        shop = Shop(ttl=90 * 86400)
        for days, want in (0, 1), (89, 1), (1, 2):
            shop.fake.advance(days * 86400)
            self.assertEqual(shop.pay(), want)

    def test_the_clock_ends_a_wait_and_then_the_lease(self) -> None:
        shop = Shop(wait=3000, lease=6000)

        async def main() -> None:
            began, go = asyncio.Event(), asyncio.Event()

            async def work() -> None:
                began.set()
                await go.wait()

            first = asyncio.create_task(shop.apay(work))
            await began.wait()
            second = asyncio.create_task(shop.apay())
            await asyncio.sleep(0)
            shop.fake.advance(3000)
            with self.assertRaises(InProgress):
                await second
            shop.fake.advance(3000)
            self.assertEqual(await shop.apay(), 1)
            go.set()
            with self.assertRaises(LockLost):
                await first

        asyncio.run(asyncio.wait_for(main(), PATIENCE))

    def test_a_skipped_wait_leaves_other_locks_alone(self) -> None:
        fake = FakeSyllecta()
        fake.claim("deploy", "other")
        fake.claim("deploy", "left", lease=86400)
        with fake.lock("deploy", "left") as lock:
            self.assertEqual((lock.takeover, fake.claim("deploy", "other").lock), (True, None))

    def test_the_middleware_replays_and_keeps_the_key_after_a_crash(self) -> None:
        shop = Shop()

        async def handler(_request: Any, _receive: Any, send: Any) -> None:
            await send({"type": "http.response.start", "status": 200 + shop.charge(), "headers": []})
            await send({"type": "http.response.body", "body": b"paid"})

        app = IdempotencyMiddleware(handler, shop.fake, scope="http", principal=lambda _: "ann", at_most_once=True)

        def post(key: bytes) -> Any:
            send, receive = mock.AsyncMock(), mock.AsyncMock(return_value={"type": "http.request", "body": b""})
            request = {"type": "http", "method": "POST", "path": "/", "query_string": b"", "headers": [(b"idempotency-key", key)]}
            asyncio.run(app(request, receive, send))
            return send.call_args_list[0].args[0]["status"]

        self.assertEqual([post(b"a"), post(b"a")], [201, 201])
        with self.assertLogs("syllecta"), shop.fake.crash("before_save"):
            post(b"b")
        shop.fake.advance(60)
        self.assertEqual((post(b"b"), shop.charges), (409, 2))

    def test_wrong_use_is_refused(self) -> None:
        shop = Shop()
        with self.assertRaisesRegex(AssertionError, "nothing crashed"), shop.fake.crash("before_save"):
            pass
        with self.assertRaises(ZeroDivisionError), shop.fake.crash("before_save"):
            shop.pay(lambda: 1 / 0)
        with self.assertRaisesRegex(ValueError, "point must be"), shop.fake.crash("beforeSave"):  # type: ignore[arg-type]
            pass
        with self.assertRaisesRegex(RuntimeError, "one at a time"), shop.fake.crash("before_save"), shop.fake.crash("before_work"):
            pass
        for seconds in -1, math.nan, math.inf:
            self.assertRaises(ValueError, shop.fake.advance, seconds)
        self.assertEqual(shop.pay(), 1)

    @mock.patch.dict(os.environ, clear=True)
    def test_patch_serves_all_clients_until_it_ends(self) -> None:
        with FakeSyllecta().patch() as fake:
            client = Syllecta()
            self.assertIsNotNone(client.claim("s", "k").lock)
            self.assertIsNone(fake.claim("s", "k").lock)
            self.assertIsNotNone(FakeSyllecta().claim("s", "k").lock)
            self.assertRaises(ValueError, Syllecta, "no URL")
        self.assertRaisesRegex(RuntimeError, "fake_syllecta", client.claim, "s", "k")
        self.assertRaisesRegex(ValueError, "SYLLECTA_SERVER", Syllecta)


UNDISTURBED = """
import os, pytest, syllecta

def test_nothing_has_changed():
    assert not [name for name in os.environ if name.startswith("SYLLECTA")]
    with pytest.raises(ValueError):
        syllecta.Syllecta()

def test_a_late_import(fake_syllecta):
    import shop
    assert shop.ship({"id": 1}) == "track-1"

def test_the_next_test_has_an_empty_cluster(fake_syllecta):
    import shop
    assert shop.ship({"id": 1}) == "track-2"

test_nothing_has_changed_afterwards = test_nothing_has_changed
"""


class Pytest(unittest.TestCase):
    def setUp(self) -> None:
        self.project = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.blocks = re.findall(r"```py(?:thon)?\n(.*?)```", (CLIENT / "README.md").read_text(), re.DOTALL)
        (self.project / "shop.py").write_text(next(block for block in self.blocks if "book-shipment" in block))
        (self.project / "carrier.py").write_text(Path(__file__).with_name("carrier.py").read_text())
        metadata = self.project / "syllecta-0.dist-info"  # as an installation makes it
        metadata.mkdir()
        (metadata / "METADATA").write_text("Name: syllecta\nVersion: 0\n")
        plugin = tomllib.loads((CLIENT / "pyproject.toml").read_text())["project"]["entry-points"]["pytest11"]["syllecta"]
        (metadata / "entry_points.txt").write_text(f"[pytest11]\nsyllecta = {plugin}\n")

    def python(self, *args: str) -> str:
        env = {"PYTHONPATH": str(CLIENT)}
        done = subprocess.run([sys.executable, *args], cwd=self.project, env=env, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_the_readme(self) -> None:
        for block in self.blocks:
            if name := re.match(r"# (\w+\.py)\n", block):
                (self.project / name[1]).write_text(block)
        self.assertIn("1 passed", self.python("-m", "pytest", "-p", "no:anyio", "-Werror"))

    def test_the_plugin_leaves_other_tests_alone(self) -> None:
        (self.project / "test_other.py").write_text(UNDISTURBED)
        self.assertIn("4 passed", self.python("-m", "pytest", "-p", "no:anyio", "-Werror"))

    def test_the_package_does_not_import_pytest(self) -> None:
        self.assertEqual(self.python("-c", "import sys, syllecta.testing; print('pytest' in sys.modules)"), "False\n")
