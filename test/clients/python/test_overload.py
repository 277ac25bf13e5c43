"""More jobs than the cluster can complete, with a scripted server and a clock that the test turns."""

import asyncio
import json
import time
import unittest
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

from syllecta import OutcomeUnknown, Syllecta, Unavailable
from syllecta._node import Exchange
from syllecta._reactor import reactor
from syllecta.asgi import IdempotencyMiddleware

Fields = dict[str, Any]

GRANTED = {"locked": True, "token": "t", "fence": 1, "leaseMs": 0, "atMostOnce": True}
IN_PROGRESS = {"locked": False, "retryAfterMs": 1000}
BUSY = {"status": 503, "code": "busy", "retryAfterMs": 1000}
KINDS = {
    ("POST", "/v1/record"): "claim",
    ("PUT", "/v1/record"): "save",
    ("POST", "/v1/record/release"): "release",
}
LOG_BYTES_PER_SECOND = 256_000
TICK_SECONDS = 1 / 16  # less than the client takes for a standstill
CROWD = 600  # more claims than can be under way


class ThrottledLog:
    """Replaces the network. It commits 256 KB each second, in order of arrival. If script returns None, it never responds."""

    def __init__(self) -> None:
        self.script: Callable[[str, Fields], Fields | None] = lambda kind, fields: GRANTED
        self.requests: list[tuple[str, str]] = []  # the kind and the key of each operation
        self._committed_at: dict[tuple[str, str], float] = {}
        self._free_at = 0.0

    def keys(self, kind: str) -> list[str]:
        return [key for each, key in self.requests if each == kind]

    def serve(self, exchange: Exchange, _timeout: float, on_end: Callable[[], None], **_: object) -> None:
        head, body = exchange._request.decode().split("\r\n\r\n")
        method, target = head.split()[:2]
        url = urlsplit(target)
        request = json.loads(body) if body else dict(parse_qsl(url.query))
        wrapped = request.get("operations", [{KINDS.get((method, url.path), "other"): request}])
        operations = [each.popitem() for each in wrapped]
        committed_at = max(self._commit(kind, fields) for kind, fields in operations)
        results = [self.script(kind, fields) for kind, fields in operations]
        exchange.connected = True
        exchange.abort = lambda: None
        if None not in results:
            response = {"results": results} if "operations" in request else results[0]
            exchange.response = SimpleNamespace(status=response.get("status", 200), headers={}, content=json.dumps(response).encode())
            reactor().call_at(committed_at, on_end)

    def _commit(self, kind: str, fields: Fields) -> float:
        """Lets a repeated operation share the log entry of the original."""
        operation = kind, fields.get("key", "")
        self.requests.append(operation)
        if operation not in self._committed_at:
            self._free_at = max(self._free_at, time.monotonic()) + len(json.dumps(fields)) / LOG_BYTES_PER_SECOND
            self._committed_at[operation] = self._free_at
        return self._committed_at[operation]


class Overload(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)  # it records a stack for each task
        self.elapsed = 0.0
        self.log = ThrottledLog()
        self.jobs: list[asyncio.Task[object]] = []
        began = time.monotonic()
        self.enterContext(mock.patch("time.monotonic", lambda: began + self.elapsed))
        self.enterContext(mock.patch.object(Exchange, "start", lambda *args, **kwargs: self.log.serve(*args, **kwargs)))
        self.client = Syllecta("http://cluster.invalid", api_key=self._testMethodName)

    def tearDown(self) -> None:
        for report in self.client._transport.pending_reports():
            report.cancelled = True

    def start(self, count: int, *, size: int = 1, seconds: float = 0) -> None:
        @self.client.once("import", key=lambda key: key)
        async def job(key: int) -> str:
            await asyncio.sleep(seconds)
            return "x" * size

        for _ in range(count):
            self.jobs.append(asyncio.create_task(job(len(self.jobs))))

    async def turn(self, awaited: Awaitable[Any]) -> Any:
        """Moves the clock until awaited is done. Before each tick, the loop and the client's thread take several turns."""
        future = asyncio.ensure_future(awaited)
        loop = asyncio.get_running_loop()
        turned = asyncio.Event()
        while True:
            for _ in range(4):
                turned.clear()
                reactor().soon(lambda: loop.call_soon_threadsafe(turned.set))
                await turned.wait()
            if future.done():
                return future.result()
            self.assertLess(self.elapsed, 600, "the calls never end")
            self.elapsed += TICK_SECONDS

    async def errors(self) -> list[Exception]:
        outcomes = await self.turn(asyncio.gather(*self.jobs, return_exceptions=True))
        return [outcome for outcome in outcomes if isinstance(outcome, Exception)]

    async def want_all_done(self) -> None:
        errors = await self.errors()
        self.assertEqual(len(errors), 0, errors[:1])

    async def test_a_burst_with_batched_results_completes(self) -> None:
        self.start(1500, size=8000)
        await self.want_all_done()

    async def test_a_burst_with_slow_work_completes(self) -> None:
        self.start(1500, size=8000, seconds=2)
        await self.want_all_done()

    async def test_a_burst_with_large_results_completes(self) -> None:
        self.start(300, size=20_000)
        await self.want_all_done()

    async def test_a_late_call_sheds_no_burst_and_a_nested_call_overtakes_it(self) -> None:
        @self.client.once("outer", key=lambda: "k")
        async def outer() -> None:
            await asyncio.sleep(1)
            await self.client.aclaim("inner", "k")

        running = asyncio.create_task(outer())
        self.start(4000, size=4000)
        await self.turn(running)
        self.assertLess(self.elapsed, 30)
        await self.turn(asyncio.sleep(31 - self.elapsed))
        self.start(1)
        await self.want_all_done()

    async def test_old_claims_are_shed_in_a_surge_and_the_line_is_gone_soon_after_it(self) -> None:
        for second in range(90):
            self.start(200 if second < 60 else 10, size=4000)
            await self.turn(asyncio.sleep(1))
        ended = self.elapsed
        errors = await self.errors()
        self.assertEqual({(type(error), error.code) for error in errors}, {(Unavailable, "busy")})
        self.assertLess(self.elapsed - ended, 5)

    async def test_a_claim_that_is_cancelled_in_the_line_is_never_sent(self) -> None:
        self.log.script = lambda kind, fields: BUSY if self.elapsed < 3 else GRANTED
        self.start(CROWD)
        with self.assertRaises(TimeoutError):
            await self.turn(asyncio.wait_for(self.client.aclaim("s", "cancelled"), 1))
        self.assertLess(self.elapsed, 2)
        await self.want_all_done()
        self.assertEqual(self.log.keys("claim").count("cancelled"), 0)

    async def test_a_burst_fails_in_time_during_an_outage(self) -> None:
        self.log.script = lambda kind, fields: {"status": 503, "code": "no_leader"}
        self.start(2 * CROWD)
        self.assertEqual(len(await self.errors()), 2 * CROWD)
        self.assertLess(self.elapsed, 16)

    async def test_a_save_that_gets_no_slot_goes_on_in_the_background(self) -> None:
        self.log.script = lambda kind, fields: None if kind == "save" else GRANTED
        self.start(40, size=33_000)
        self.assertEqual([type(error) for error in await self.errors()], [OutcomeUnknown] * 40)
        self.log.script = lambda kind, fields: GRANTED
        self.log.requests.clear()
        await self.turn(self.client.aflush())
        self.assertEqual(len(set(self.log.keys("save"))), 40)

    async def test_held_locks_are_not_limited(self) -> None:
        claims = await self.turn(asyncio.gather(*(self.client.aclaim("s", key) for key in range(CROWD))))
        self.assertTrue(all(claim.lock for claim in claims))

    async def test_the_wait_for_a_slot_does_not_use_up_the_wait_for_a_holder(self) -> None:
        def script(kind: str, fields: Fields) -> Fields:
            if kind == "claim" and fields["scope"] == "contended":
                return GRANTED if "waitMs" in fields else IN_PROGRESS
            return BUSY if self.elapsed < 5 else GRANTED

        async def contend() -> None:
            async with self.client.lock("contended", "k", wait=3):
                pass

        self.log.script = script
        self.start(CROWD)
        await self.turn(contend())
        await self.want_all_done()

    async def test_only_the_claim_of_a_batch_that_gets_busy_is_repeated(self) -> None:
        self.log.script = lambda kind, fields: BUSY if fields["key"] == "1" and self.elapsed < 1 else GRANTED
        self.start(2)
        await self.want_all_done()
        self.assertEqual(self.log.keys("claim"), ["0", "1", "1"])

    async def test_a_claim_of_a_batch_is_not_repeated_after_busy_if_its_caller_has_left(self) -> None:
        self.log.script = lambda kind, fields: BUSY if self.elapsed < 1 else GRANTED
        self.start(2)
        await self.turn(asyncio.sleep(0.5))
        self.jobs[0].cancel()
        await self.turn(asyncio.sleep(5))
        self.assertEqual(self.log.keys("claim"), ["0", "1", "1"])

    async def withdrawn_after(self, first: Fields | None) -> set[str]:
        """Lets two claims get first, and then busy. Returns the keys that the client withdraws."""

        def script(kind: str, fields: Fields) -> Fields | None:
            if kind != "claim":
                return {"ok": True}
            return first if len(self.log.requests) <= 2 else BUSY

        self.log.script = script
        self.start(2)
        self.assertEqual([error.code for error in await self.errors()], ["busy", "busy"])
        await self.turn(self.client.aflush())
        return set(self.log.keys("release"))

    async def test_a_claim_that_only_got_busy_is_not_withdrawn(self) -> None:
        self.assertEqual(await self.withdrawn_after(BUSY), set())

    async def test_a_repeated_claim_that_ends_in_busy_is_withdrawn(self) -> None:
        self.assertEqual(await self.withdrawn_after({"status": 503, "code": "outcome_unknown"}), {"0", "1"})

    async def test_a_hedged_claim_that_ends_in_busy_is_withdrawn(self) -> None:
        self.assertEqual(await self.withdrawn_after(None), {"0", "1"})

    async def seconds_of_small_job(self, count: int = 1) -> float:
        began = self.elapsed

        @self.client.once("orders", key=lambda i: f"order-{began}-{i}")
        async def order(i: int) -> int:
            return 1

        await self.turn(asyncio.gather(*map(order, range(count))))
        return self.elapsed - began

    async def test_a_small_job_passes_the_failing_saves_of_another_scope(self) -> None:
        self.log.script = lambda kind, fields: {"status": 500} if kind == "save" and fields["scope"] == "import" else GRANTED
        self.start(40, size=33_000)
        await self.turn(asyncio.sleep(5))
        self.assertLess(await self.seconds_of_small_job(), 1)
        self.assertLess(await self.seconds_of_small_job(50), 2, "more jobs than the reserve takes")
        self.log.script = lambda kind, fields: GRANTED
        await self.want_all_done()

    async def test_a_small_job_passes_the_burst_of_another_scope(self) -> None:
        self.start(1500, size=8000)
        for _ in range(3):
            self.assertLess(await self.seconds_of_small_job(), 12, "the burst takes 48 s")
        await self.want_all_done()

    async def start_failing_saves(self, scopes: list[str]) -> None:
        """Fills the slots with 40 large saves, which fail until the test changes the script."""

        async def large(key: int) -> str:
            return "x" * 33_000

        self.log.script = lambda kind, fields: {"status": 500} if kind == "save" and fields["scope"] != "orders" else GRANTED
        for i in range(40):
            job = self.client.once(scopes[i % len(scopes)], key=lambda key: key)(large)
            self.jobs.append(asyncio.create_task(job(i)))
        await self.turn(asyncio.sleep(5))

    async def jobs_started_while_saves_wait(self, *, new_scopes: bool, nested: bool) -> int:
        await self.start_failing_saves(["inner"] if nested else [f"first-{i}" for i in range(40)])
        started = []

        async def work(key: int) -> None:
            started.append(key)
            if nested:
                await self.client.aclaim("inner", key)

        for i in range(100, 200):
            job = self.client.once(f"outer-{i}" if new_scopes else "outer", key=lambda key: key)(work)
            self.jobs.append(asyncio.create_task(job(i)))
            if i % 10 == 9:
                await self.turn(asyncio.sleep(2 * TICK_SECONDS))
        started_early = len(started)
        self.log.script = lambda kind, fields: GRANTED
        await self.want_all_done()
        return started_early

    async def test_the_reserve_is_closed_with_a_new_scope_for_each_job(self) -> None:
        self.assertEqual(await self.jobs_started_while_saves_wait(new_scopes=True, nested=False), 0)

    async def test_the_reserve_holds_back_a_scope_whose_nested_claims_wait(self) -> None:
        self.assertLessEqual(await self.jobs_started_while_saves_wait(new_scopes=False, nested=True), 40)

    async def test_the_reserve_closes_when_the_nested_claims_of_many_scopes_wait(self) -> None:
        self.assertLessEqual(await self.jobs_started_while_saves_wait(new_scopes=True, nested=True), 60)

    async def test_the_failing_saves_of_several_scopes_leave_a_part_of_the_reserve(self) -> None:
        await self.start_failing_saves([f"large-{i}" for i in range(10)])
        self.assertLess(await self.seconds_of_small_job(), 1)
        self.log.script = lambda kind, fields: GRANTED
        await self.want_all_done()

    async def runs_failing_open(self, key: str) -> bool:
        """Sends a request through a middleware with fail_open, and reports whether the handler ran."""
        ran = asyncio.Event()

        async def app(request, receive, send) -> None:
            ran.set()
            await send({"type": "http.response.start", "status": 200, "headers": []})
            await send({"type": "http.response.body", "body": b"done"})

        middleware = IdempotencyMiddleware(app, self.client, scope="import", principal=lambda _: "customer", fail_open=True)
        request = {"type": "http", "method": "POST", "path": "/", "query_string": b"", "headers": [(b"idempotency-key", key.encode())]}
        incoming = asyncio.Queue()
        incoming.put_nowait({"type": "http.request", "body": b""})
        await middleware(request, incoming.get, asyncio.Queue().put)
        return ran.is_set()

    def requests_of(self, idempotency_key: str) -> list[str]:
        return [kind for kind, key in self.log.requests if key.endswith(":" + idempotency_key)]

    async def test_with_fail_open_a_shed_claim_is_sent_once_and_a_replay_does_not_run_again(self) -> None:
        record = {"status": 200, "headers": {}, "body": "done", "expiresAt": "2100-01-01T00:00:00Z"}
        self.log.script = lambda kind, fields: {"cached": True, "record": record} if fields["key"].endswith(":old") else BUSY
        for second in range(18):
            self.start(2 * CROWD if second == 0 else 100)
            if second == 3:
                replay = asyncio.create_task(self.runs_failing_open("old"))
                new = asyncio.create_task(self.runs_failing_open("new"))
            await self.turn(asyncio.sleep(1))
        await self.errors()
        self.assertFalse(await self.turn(replay))
        self.assertTrue(await self.turn(new))
        self.assertEqual(self.requests_of("new"), ["claim"])

    async def test_with_fail_open_a_shed_claim_gives_its_lock_back_while_saves_pile_up(self) -> None:
        self.start(2200, size=8000, seconds=3)
        await self.turn(asyncio.sleep(6))
        ran = asyncio.create_task(self.runs_failing_open("new"))
        await self.turn(asyncio.sleep(31))
        self.start(2)  # the line still grows, so the old claim is shed
        self.assertTrue(await self.turn(ran))
        await self.want_all_done()
        self.assertIn("release", self.requests_of("new"))
        self.assertNotIn("save", self.requests_of("new"))

    async def test_fail_open_loses_no_time_during_an_outage(self) -> None:
        await self.seconds_of_small_job()
        self.log.script = lambda kind, fields: {"status": 503, "code": "no_leader"}
        self.start(3 * CROWD)
        self.assertTrue(await self.turn(self.runs_failing_open("new")))
        self.assertLess(self.elapsed, 16)
        await self.errors()

    async def test_a_claim_that_is_rejected_in_the_reserve_waits_for_its_turn(self) -> None:
        self.log.script = lambda kind, fields: BUSY if fields["scope"] == "orders" and self.elapsed < 25 else GRANTED
        self.start(400, size=20_000)
        await self.turn(asyncio.sleep(2))
        self.assertLess(await self.seconds_of_small_job(), 60)
        await self.want_all_done()

    async def test_a_scope_that_fills_the_regular_slots_gets_none_of_the_reserve(self) -> None:
        await self.start_failing_saves(["import"])
        saving = set(self.log.keys("save"))
        self.log.script = lambda kind, fields: GRANTED
        await self.want_all_done()
        self.assertEqual(len(saving), 32)
