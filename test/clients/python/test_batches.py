"""Operations that travel together, and what each caller keeps for itself."""

import asyncio
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from cluster import PATIENCE, ClusterTest, eventually
from syllecta import FingerprintMismatch, SyllectaError, Unavailable, _json
from syllecta._batcher import MAX_BATCHES, MAX_BYTES, MAX_OPERATIONS, Batcher
from syllecta._call import Call
from syllecta._reactor import reactor
from test_transport import Scripted, after_a_wait, granted


def together(*calls):
    """Starts the calls in one turn of a loop, and returns their results or exceptions."""

    async def gather():
        return await asyncio.gather(*calls, return_exceptions=True)

    return asyncio.run(gather())


def claims(client, keys):
    return together(*(client.aclaim("s", key) for key in keys))


def keys_of(request):
    return [fields["key"] for each in request.operations for fields in each.values()] if request.path == "/v1/batch" else request.key


def grant_all(request, lease_ms=0):
    if request.path != "/v1/batch":
        return granted(lease_ms)
    return 200, {"results": [granted(lease_ms)[1]] * len(request.operations)}, {}


class Batches(Scripted):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.object(Batcher, "_watch_loop"))  # on a busy machine it would split a turn
        self.thawed = threading.Event()
        self.addCleanup(self.thawed.set)

    def busy_client(self, **options):
        """Returns a client all of whose batches are under way, until thawed is set."""
        server, requests = self.serve(lambda request: ("busy" not in keys_of(request) or self.thawed.wait(PATIENCE)) and grant_all(request))
        client = self.client(server, **options)
        self.lock = client.claim("s", "held").lock
        requests.clear()
        for count in range(1, MAX_BATCHES + 1):
            threading.Thread(target=client.claim, args=["s", "busy"]).start()
            eventually(lambda count=count: len(requests) == count)
        requests.clear()
        return client, requests

    def test_the_tasks_of_one_turn_share_requests_within_the_limits(self):
        server, requests = self.serve(grant_all)
        work = self.client(server).once("s", key=lambda _, result: result)(asyncio.sleep)
        self.assertEqual(together(work(0, "a"), work(0, "b")), ["a", "b"])
        self.assertEqual([[*map(list, request.operations)] for request in requests], [[["claim"]] * 2, [["save"]] * 2])
        requests.clear()
        locks = [claim.lock for claim in claims(self.client(server), range(MAX_OPERATIONS + 2))]
        self.assertCountEqual([len(request.operations) for request in requests], [MAX_OPERATIONS, 2])
        requests.clear()
        together(*(lock.acomplete("x" * (MAX_BYTES // 17 - 20)) for lock in locks[:20]))
        self.assertCountEqual([len(request.operations) for request in requests], [16, 4])

    def test_threads_share_the_next_request(self):
        client, requests = self.busy_client()
        (batcher,) = client._transport._batchers.values()
        with ThreadPoolExecutor(5) as pool:
            found = pool.map(lambda key: client.claim("s", key), "abcde")
            eventually(lambda: len(batcher._together) == 5)
            self.thawed.set()
            self.assertTrue(all(claim.lock for claim in found))
        self.assertEqual([sorted(keys_of(request)) for request in requests], [list("abcde")])

    def test_a_caller_that_left_the_queue_is_not_sent_and_a_renewal_passes_it(self):
        client, requests = self.busy_client()
        with mock.patch.object(client._transport, "timeout", 0.05):
            self.assertRaises(Unavailable, client.claim, "s", "late")
        self.assertIsInstance(together(asyncio.wait_for(client.aclaim("s", "cancelled"), 0.05))[0], TimeoutError)
        self.lock.renew()
        self.thawed.set()
        client.claim("s", "next")
        self.assertEqual([keys_of(request) for request in requests], ["held", "next"])

    def test_each_caller_of_a_batch_has_its_own_deadline_and_cancellation(self):
        server, requests = self.serve(lambda request: self.thawed.wait(PATIENCE) and grant_all(request))
        client = self.client(server)

        async def hurried():
            client._transport.timeout = 0.5
            await client.aclaim("s", "hurried")

        async def unhurried(key):
            client._transport.timeout = PATIENCE
            return await client.aclaim("s", key)

        async def main():
            first, cancelled, patient = map(asyncio.create_task, [hurried(), unhurried("cancelled"), unhurried("patient")])
            with self.assertRaisesRegex(Unavailable, "timed out"):
                await first
            await asyncio.to_thread(eventually, lambda: any("cancelled" in keys_of(request) for request in requests))
            cancelled.cancel()
            await asyncio.wait([cancelled])
            self.thawed.set()
            self.assertTrue((await patient).lock)

        asyncio.run(main())
        eventually(lambda: (requests[-1].path, keys_of(requests[-1])) == ("/v1/record/release", "cancelled"))

    def test_large_saves_and_waiting_claims_hold_back_nothing(self):
        def slow(request):
            return hasattr(request, "waitMs") or hasattr(request, "body")

        def script(request):
            if slow(request):
                self.thawed.wait(PATIENCE)
            return after_a_wait(grant_all, keys_of(request) == "waiting")(request)

        def wait():
            with client.lock("s", "waiting"):
                pass

        server, requests = self.serve(script)
        client = self.client(server)
        lock, *others = (claim.lock for claim in claims(client, range(4)))
        with ThreadPoolExecutor(6) as pool:
            ends = []
            for other in others:
                for call in wait, lambda other=other: other.complete("x" * 17_000):
                    ends.append(pool.submit(call))
                    eventually(lambda: sum(map(slow, requests)) == len(ends))
            lock.renew()
            lock.release()
            self.assertFalse(any(end.done() for end in ends))
            self.thawed.set()

    def test_without_the_route_operations_go_alone_for_a_while(self):
        for status, asked in (404, 1), (405, 1), (403, 1), (501, 1), (400, 2), (413, 2):
            server, requests = self.serve(lambda request, status=status: (status, {}, {}) if request.path == "/v1/batch" else granted())
            client = self.client(server)
            self.assertTrue(all(claim.lock for claim in claims(client, "ab") + claims(client, "cd")))
            self.assertEqual([request.path for request in requests].count("/v1/batch"), asked)
            self.assertCountEqual([request.key for request in requests if request.path == "/v1/record"], "abcd")
            requests.clear()
            with mock.patch("time.monotonic", lambda monotonic=time.monotonic: monotonic() + 61):
                claims(client, "ef")
            self.assertEqual(requests[0].path, "/v1/batch")

    def test_a_batch_without_a_response_is_repeated_as_it_was(self):
        (bad, lost), (good, served) = self.serve(lambda _: None), self.serve(grant_all)
        self.assertTrue(all(claim.lock for claim in claims(self.client(bad, good), "ab")))
        self.assertEqual(lost[0].operations, served[0].operations)
        first, second = claims(self.client(bad, timeout=0.2), "ab")
        self.assertEqual((type(first), type(second), first is second), (Unavailable, Unavailable, False))

    def test_a_problem_is_handled_as_it_is_alone(self):
        results = [
            granted()[1],
            {"code": "outcome_unknown", "status": 503},
            {"code": "body_too_large", "status": 413},
            {"code": "rate_limited", "status": 429, "retryAfterMs": 900_000},
        ]
        server, requests = self.serve(lambda request: (200, {"results": results}, {}) if request is requests[0] else grant_all(request))
        *served, limited = claims(self.client(server), "abcd")
        self.assertTrue(all(claim.lock for claim in served))
        self.assertEqual((type(limited), limited.retry_after), (Unavailable, 900))
        self.assertCountEqual(map(keys_of, requests[1:]), "bc")

    def test_a_large_batch_gets_no_more_patience_than_its_operations(self):
        server, _ = self.serve(grant_all)
        locks = [claim.lock for claim in claims(self.client(server), range(200))]
        overdue_at, extra = Call._overdue_at, []

        def note(call, attempt, now):
            at = overdue_at(call, attempt, now)
            extra.append(at - attempt.exchange.sent - self.silence)
            return at

        with mock.patch.object(Call, "_overdue_at", note):
            together(*(lock.acomplete("x" * 1000) for lock in locks))
        self.assertLess(max(extra), 0.01)

    def test_the_exception_of_a_caller_that_left_stops_no_other(self):
        results = [{"locked": True}, granted()[1]]
        server, requests = self.serve(lambda _: self.thawed.wait(PATIENCE) and (200, {"results": results}, {}))
        client = self.client(server)

        async def main():
            left, stays = (asyncio.create_task(client.aclaim("s", key)) for key in "ab")
            await asyncio.to_thread(eventually, lambda: requests)
            left.cancel()
            await asyncio.wait([left])
            reactor().soon(self.thawed.set)  # after it has taken over
            return await asyncio.wait_for(stays, PATIENCE)

        with self.assertLogs("syllecta", "ERROR"):
            self.assertTrue(asyncio.run(main()).lock)

    def test_a_finalizer_in_the_thread_of_the_client_releases_its_lock(self):
        server, requests = self.serve(grant_all)
        client, closed = self.client(server), threading.Event()

        def rows():
            with client.lock("s", "k"):
                yield

        abandoned = rows()
        next(abandoned)
        reactor().soon(lambda: (abandoned.close(), closed.set()))  # as the garbage collector does, in any thread
        self.assertTrue(closed.wait(PATIENCE))
        self.assertEqual(requests[-1].path, "/v1/record/release")
        self.assertTrue(client.claim("s", "next").lock)

    def test_the_responses_of_proxies(self):
        body = b'{"locked":true,"token":"t","fence":7}'
        chunks = b"5;a=b\r\n%b\r\n%x\r\n%b\r\n0\r\nA: b\r\n\r\n" % (body[:5], len(body) - 5, body[5:])
        for response in [
            b"HTTP/1.1 200 OK\r\ntransfer-encoding: Chunked\r\n\r\n" + chunks,
            b"HTTP/1.0 200 OK\r\n\r\n" + body,
            b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200\r\nContent-Length:%d\r\nConnection: close\r\n\r\n%b" % (len(body), body),
        ]:
            with self.subTest(response), socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as pool:
                claim = pool.submit(self.client(f"http://localhost:{server.getsockname()[1]}").claim, "s", "k")
                with server.accept()[0] as connection:
                    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    connection.recv(4096)
                    for byte in response:
                        connection.send(bytes([byte]))
                self.assertEqual(claim.result().lock.fence, 7)


class InTheCluster(ClusterTest):
    async def test_a_batch_carries_256_levels_and_two_names_that_are_halves_of_emoji(self):
        self.enterContext(mock.patch.object(Batcher, "_watch_loop"))  # a timer of the first calls could split the last turn
        deep = []
        for _ in range(255):
            deep = [deep]

        @self.client.once(self.scope, key=lambda key: key)
        async def work(key):
            self.runs.append(key)
            return deep

        await work("deep")
        halves = await self.client.aclaim(self.scope, "halves")
        await halves.lock.acomplete(_json.Raw(r'{"\ud83c": 1, "\ud83d": 1}'))
        with mock.patch.object(_json, "results", wraps=_json.results) as read_batch:
            replayed = await asyncio.gather(work("deep"), work("halves"))
        self.assertEqual(replayed, [deep, {"\ufffd": 1}])
        self.assertEqual(self.runs, ["deep"])
        read_batch.assert_called_once()

    async def test_a_bad_operation_fails_alone_and_records_keep_their_text(self):
        def claim(key, **options):
            return self.client.aclaim(self.scope, key, **options)

        await claim("taken", fingerprint="a")
        calls = claim("a"), claim("k" * 513), claim("taken", fingerprint="b"), claim("\ud800"), claim("b")
        first, long, taken, broken, last = await asyncio.gather(*calls, return_exceptions=True)
        self.assertEqual([type(long), type(taken), type(broken)], [SyllectaError, FingerprintMismatch, UnicodeEncodeError])
        text = '{"code": 1.10, "record": "ü}]"}'
        saves = first.lock.acomplete(_json.Raw(text)), last.lock.acomplete(_json.Raw("{"))
        saved, refused = await asyncio.gather(*saves, return_exceptions=True)
        self.assertEqual((saved, refused.status), (None, 400))
        done, held, new = await asyncio.gather(claim("a"), claim("b"), claim("c"))
        self.assertEqual((done.record.json, held.retry_after > 0, bool(new.lock)), (text, True, True))
