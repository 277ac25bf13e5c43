"""With reconcile, the work starts soon after the request that tells the cluster the time of the attempt."""

import asyncio
import time
from unittest import mock

import test_transport
from cluster import eventually
from syllecta import NOTHING_HAPPENED, Unavailable
from test_transport import granted

LOST = 504, "a proxy's page", {}


def announces(request):
    return getattr(request, "newAttempt", False)


def cluster(*, lost_claims=0, claim_delay=0, renewal_delay=0, lease_ms=60_000):
    """Returns a script whose responses to claims are lost or slow, and whose renewals with newAttempt are slow."""
    lost = [LOST] * lost_claims

    def script(request):
        request.at = time.monotonic()
        if hasattr(request, "owner"):
            time.sleep(claim_delay)
            return lost.pop() if lost else granted(lease_ms, takeover=False)
        if announces(request):
            time.sleep(renewal_delay)
        return 200, {"ok": True, "leaseMs": lease_ms}, {}

    return script


class LateStart(test_transport.Scripted):
    def run_once(self, script, work=lambda: None, **options):
        server, self.requests = self.serve(script)
        options.setdefault("reconcile", lambda: NOTHING_HAPPENED)
        return self.client(server).once("s", key=lambda: "k", **options)(work)()

    def renewals_before_work(self, script, **options):
        return self.run_once(script, lambda: [announces(r) for r in self.requests if r.path.endswith("/renew")], **options)

    def test_a_prompt_claim_needs_no_renewal(self):
        with mock.patch("syllecta._attempt.MAX_CLAIM_AGE_SECONDS", 20):  # for a busy machine
            self.assertEqual(self.renewals_before_work(cluster()), [])

    def test_a_slow_claim_is_announced(self):
        self.assertEqual(self.renewals_before_work(cluster(claim_delay=1.1))[:1], [True])

    def test_a_repeated_claim_is_announced(self):
        self.assertEqual(self.renewals_before_work(cluster(lost_claims=1))[:1], [True])

    def test_without_reconcile_nothing_is_announced(self):
        self.assertEqual(self.renewals_before_work(cluster(lost_claims=1), reconcile=None), [])

    def test_four_slow_renewals_release_the_lock_without_starting_the_work(self):
        with self.assertRaisesRegex(Unavailable, "a third of its lease"):
            self.run_once(cluster(lost_claims=1, renewal_delay=0.4, lease_ms=1000), self.fail, lease=1)
        self.assertGreaterEqual(sum(map(announces, self.requests)), 4)
        eventually(lambda: any(request.path.endswith("/release") for request in self.requests))

    def test_a_blocked_event_loop_does_not_prevent_the_work(self):
        server, requests = self.serve(cluster(lost_claims=1, lease_ms=3000))

        @self.client(server).once("s", key=lambda: "k", reconcile=lambda: NOTHING_HAPPENED, lease=3)
        async def work():
            return time.monotonic()

        async def main():
            task = asyncio.create_task(work())
            while not task.done():
                await asyncio.sleep(0)
                if any(map(announces, requests)) and not task.done():
                    time.sleep(1.2)  # noqa: ASYNC251 - longer than a renewal is good for
            return task.result()

        began = asyncio.run(main())
        latest = max(request.at for request in requests if announces(request) and request.at < began)
        self.assertLess(began - latest, 1.2)
