"""What is Python's own in once, lock and claim. The Go tests prove what all languages share."""

import asyncio
import contextvars
import functools
import os
import pickle
import threading
import warnings
from unittest import mock

from cluster import PATIENCE, ClusterTest, eventually
from syllecta import (
    AlreadyCompleted,
    Final,
    InProgress,
    LockLost,
    OutcomeUnknown,
    RecordState,
    Reentrant,
    Syllecta,
    SyllectaError,
    Unavailable,
    current_lock,
)
from syllecta._claim import MAX_ASYNC_WAITERS, _waiters
from syllecta.celery import once_task


class Once(ClusterTest):
    def once(self, key="k", **options):
        return self.client.once(self.scope, key=lambda: key, **options)

    def test_the_first_caller_gets_json_too(self):
        for value in [(10**30, {1: "ü"}), "not returned"]:
            self.assertEqual(self.once()(lambda: value)(), [10**30, {"1": "ü"}])
        self.assertRaises(LookupError, current_lock)

    async def test_get(self):
        self.assertEqual(self.client.get(self.scope, "k"), RecordState("absent"))

        lock = self.client.claim(self.scope, "k", fingerprint="visa").lock
        locked = await self.client.aget(self.scope, "k")
        self.assertEqual((locked.state, locked.fingerprint, locked.record), ("locked", "visa", None))
        self.assertGreater(locked.lease_remaining, 0)
        self.assertTrue(locked.owner)

        lock.complete({"paid": True})
        completed = self.client.get(self.scope, "k")
        self.assertEqual((completed.state, completed.fingerprint, completed.record.body), ("completed", "visa", {"paid": True}))

    async def test_failures(self):
        for error, at_most_once, state in [
            (TimeoutError, False, "absent"),
            (TimeoutError, True, "locked"),
            (KeyError, True, "locked"),
            (Final, False, "completed"),
            (SystemExit, False, "locked"),
        ]:
            def fail():
                raise error("declined")

            async def fail_async():
                fail()

            for function in fail, fail_async:
                with self.subTest(error=error, function=function):
                    self.delete()
                    with self.assertRaisesRegex(error, "declined"):
                        await self.once(at_most_once=at_most_once)(function)()
                    self.assertState(state)

    def test_a_coroutine_is_not_done_work(self):
        with self.assertRaisesRegex(OutcomeUnknown, "coroutine") as caught:
            self.once()(lambda: asyncio.sleep(0))()
        caught.exception.value.close()
        self.assertState("locked")

    def test_a_result_that_reaches_no_server_keeps_the_lock(self):
        with mock.patch("syllecta.Lock._complete", side_effect=Unavailable("down")), self.assertRaises(OutcomeUnknown) as caught:
            self.once()(lambda: {1})()
        self.assertEqual(pickle.loads(pickle.dumps(caught.exception)).value, {1})
        self.assertState("locked")

    def test_a_final_failure_is_saved_with_any_message(self):
        for key, (message, saved) in enumerate([("ü" * 300_000, "ü" * 100), ("a\ud800", "a?")]):
            work = self.once(key)(mock.Mock(side_effect=[Final(message)]))
            for want in message, saved:
                with self.assertRaises(Final) as caught:
                    work()
                self.assertEqual(str(caught.exception), want)

    async def test_a_task_or_thread_that_the_work_leaves_behind_gets_the_result(self):
        plain = self.once(wait=PATIENCE)(lambda: "ran again")

        @self.once(wait=PATIENCE)
        async def work():
            self.runs.append(asyncio.gather(work(), asyncio.to_thread(plain)))
            await asyncio.wait(self.runs, timeout=0.2)
            return "paid"

        self.assertEqual([await work(), *await self.runs[0]], ["paid"] * 3)

    async def test_a_task_or_thread_of_the_work_is_refused_when_its_wait_ends(self):
        inner = self.once(wait=0.05)

        def lock():
            with self.client.lock(self.scope, "k"):
                self.fail("two holders")

        @self.once()
        async def work():
            calls = inner(mock.AsyncMock())(), asyncio.to_thread(inner(lambda: None)), asyncio.to_thread(lock)
            return [type(error).__name__ for error in await asyncio.gather(*calls, return_exceptions=True)]

        with mock.patch("syllecta._claim.MAX_OWN_LOCK_WAIT_SECONDS", 0.05):
            self.assertEqual(await work(), ["Reentrant"] * 3)

    def test_an_override_of_once_takes_effect_in_a_celery_task(self):
        class Prefixed(Syllecta):
            def once(self, scope, **options):
                return super().once("eu-" + scope, **options)

        with Prefixed(timeout=PATIENCE) as client:
            once_task(client, self.scope, key=lambda: "k")(lambda: "paid")()
        self.assertEqual(self.client.claim("eu-" + self.scope, "k").record.body, "paid")

    def test_an_event_loop_inside_the_work_is_refused_at_once(self):
        inner = self.once(wait=10 * PATIENCE)(mock.AsyncMock())
        self.assertRaises(Reentrant, self.once()(lambda: asyncio.run(inner())))

    async def test_its_own_key_is_refused_at_once(self):
        @self.once(wait=10 * PATIENCE)
        async def work():
            with self.assertRaises(Reentrant):
                await work()
            await asyncio.create_task(blocks_the_loop())
            self.assertEqual(self.once("other")(lambda: 2)(), 2)
            with Syllecta(api_key="of-another-tenant") as stranger, self.assertRaises(SyllectaError) as caught:
                stranger.lock(self.scope, "k").__enter__()
            self.assertEqual(caught.exception.status, 403)  # it has asked the cluster
            self.after = contextvars.copy_context()
            return 1

        async def blocks_the_loop():
            with Syllecta() as client, self.assertRaises(Reentrant), client.lock(self.scope, "k", wait=10 * PATIENCE):
                self.fail("two holders")

        self.assertEqual(await asyncio.gather(work(), work()), [1, 1])
        self.assertEqual(await asyncio.create_task(work(), context=self.after), 1)

    def test_two_functions_in_one_scope_are_warned_of(self):
        def charge():
            return "charged"

        def refund():
            return "refunded"

        with warnings.catch_warnings(action="error"), self.assertNoLogs("syllecta"):
            for same in charge, charge, functools.partial(charge), functools.cache(charge):
                self.once()(same)
            self.client.once(self.scope + "-refund", key=str)(refund)
        with self.assertWarnsRegex(RuntimeWarning, "refund and .*charge share the scope") as caught:
            self.once()(refund)
        self.assertEqual(caught.filename, __file__)
        with warnings.catch_warnings(action="error"), self.assertLogs("syllecta"):
            self.once()(refund)

    def test_waiting_ends(self):
        for key, at_most_once in enumerate([False, True]):
            self.client.claim(self.scope, key, lease=0, at_most_once=at_most_once)
            self.assertRaises(InProgress, self.once(key, wait=0.1, at_most_once=at_most_once)(self.fail))

    async def test_waiting_tasks_leave_connections_for_the_holder(self):
        lock = self.client.claim(self.scope, "k", lease=0).lock

        @self.once(wait=PATIENCE)
        async def work():
            self.fail("it ran")

        waiters = asyncio.gather(*(work() for _ in range(4 * MAX_ASYNC_WAITERS)))
        await asyncio.to_thread(eventually, lambda: len(_waiters.get(os.getpid(), ())) == MAX_ASYNC_WAITERS)
        await lock.acomplete(7)
        self.assertEqual(set(await waiters), {7})

    async def test_a_cancelled_function(self):
        async def work():
            asyncio.current_task().cancel()
            await asyncio.sleep(PATIENCE)

        for at_most_once, state in (False, "absent"), (True, "locked"):
            with self.assertRaises(asyncio.CancelledError):
                await asyncio.create_task(self.once(at_most_once=at_most_once)(work)())
            self.assertState(state)

    async def test_a_lost_lease_cancels_only_the_function(self):
        @self.once(lease=3)
        async def work():
            self.delete()
            await asyncio.sleep(PATIENCE)
            self.fail("it was not cancelled")

        with self.assertRaises(LockLost):
            await work()
        self.assertEqual(asyncio.current_task().cancelling(), 0)

    def test_wrong_input_is_named(self):
        for error, message, call in [
            (TypeError, "not NoneType", self.once(None)(self.fail)),
            (SyllectaError, "key.*512", self.once("k" * 513)(self.fail)),
            (TypeError, "'leese'", lambda: self.once(leese=1)),
            (ValueError, "lease must be 1 to 86400", lambda: self.once(lease=0.0001)),
            (ValueError, "ttl must be", lambda: self.once(ttl=0)),
            (TypeError, "must be functions", lambda: self.client.once("s", key="k")),
            (TypeError, "generator", lambda: self.once()(lambda: (yield))),
            (ValueError, "SYLLECTA_SERVER", lambda: Syllecta("localhost:4000")),
            (ValueError, "SYLLECTA_API_KEY", lambda: Syllecta(api_key="a\nb")),
            (ValueError, "SYLLECTA_CA_FILE", lambda: Syllecta(ca_file=__file__)),
        ]:
            with self.subTest(message), self.assertRaisesRegex(error, message):
                call()


class Locks(ClusterTest):
    async def test_a_block_excludes_others_and_releases(self):
        with self.assertRaises(KeyError), self.client.lock(self.scope, "k") as first:
            with self.assertRaises(InProgress):
                async with self.client.lock(self.scope, "k", wait=0):
                    self.fail("two holders")
            raise KeyError
        async with self.client.lock(self.scope, "k", wait=0, lease=0) as second:
            self.assertGreater(second.fence, first.fence)
        self.assertState("absent")
        eventually(lambda: all(thread.name != "syllecta" for thread in threading.enumerate()))

    async def test_a_block_refuses_itself_but_lets_a_task_wait(self):
        async def take():
            async with self.client.lock(self.scope, "k") as lock:
                return lock.fence

        async with self.client.lock(self.scope, "k") as first:
            later = asyncio.create_task(take())
            await asyncio.sleep(0)
            with self.assertRaises(Reentrant):
                await take()
        self.assertGreater(await later, first.fence)

    def test_a_completed_record_has_no_lock(self):
        with self.client.lock(self.scope, "k") as lock:
            lock.complete([1], status=201, headers={"a": "b"})
        self.assertRaises(AlreadyCompleted, self.client.lock(self.scope, "k").__enter__)
        record = self.client.claim(self.scope, "k").record
        self.assertEqual((record.status, record.headers, record.body), (201, {"a": "b"}, [1]))

    def test_a_block_whose_result_cannot_be_saved_keeps_the_lock(self):
        with self.assertRaises(TypeError), self.client.lock(self.scope, "k") as lock:
            lock.complete({1})
        self.assertState("locked")

    def test_a_lost_lease_is_raised_and_spares_the_next_holder(self):
        with self.assertRaises(LockLost), self.client.lock(self.scope, "k", lease=3) as lock:
            self.delete()
            self.client.claim(self.scope, "k", lease=0)
            self.assertTrue(lock.lost.wait(PATIENCE))
        self.assertState("locked")

    def test_each_node_alone_is_enough(self):
        for server in os.environ["SYLLECTA_SERVER"].split(","):
            with Syllecta(server, timeout=PATIENCE) as client:
                charge = client.once(self.scope, key=lambda: server + " ü+", at_most_once=True)(lambda: current_lock().fence)
                self.assertEqual(charge(), charge())
