"""Records what a release of feature level 8 stores: python3 record_level8.py BINARY COMMIT

The archive has all that record_level7.py lists, and the tenant `versions`. That tenant has an event of Stripe for two destinations,
whose duplicate came in another API version. It also has a history of delivered and unmatched events, whose oldest payloads are evicted.
"""

import hmac
import json
import os
import sys
import tempfile
import threading
import time
import urllib.request
from http.server import HTTPServer
from pathlib import Path

import record_level7
import record_release
from record_release import HTTP, SECRET, Destination, call, send, until

VERSIONS = "/v1/admin/tenants/versions"


def send_from_stripe(api_version: str) -> None:
    body = json.dumps({"id": "evt_1", "type": "invoice.paid", "api_version": api_version})
    now = int(time.time())
    mac = hmac.new(SECRET.encode(), f"{now}.{body}".encode(), "sha256").hexdigest()
    headers = {"Content-Type": "application/json", "Stripe-Signature": f"t={now},v1={mac}"}
    request = urllib.request.Request(f"http://{HTTP}/v1/t/versions/webhooks/stripe", body.encode(), headers)
    urllib.request.urlopen(request).close()


def fill_mixed_versions() -> None:
    """Both destinations are paused, so their events stay out of the history."""
    paused = {"callbackUrl": f"http://{HTTP}/nothing", "enabled": False}
    source = call("POST", VERSIONS + "/sources", {"provider": "stripe", "secrets": [SECRET], **paused})
    call("POST", f"{VERSIONS}/sources/{source['id']}/destinations", {"name": "second", **paused})
    send_from_stripe("2025-09-30.clover")
    send_from_stripe("2026-03-25.dahlia")


def fill_history() -> None:
    """Delivered and unmatched events take turns, and exceed the plan. Their payloads are random, because a node compresses them."""
    with HTTPServer(("127.0.0.1", 0), Destination) as destination:
        threading.Thread(target=destination.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{destination.server_port}"
        source = {"provider": "generic", "name": "history", "secrets": [SECRET], "callbackUrl": url, "eventTypes": ["*.paid"]}
        call("POST", VERSIONS + "/sources", source)
        for number, kind in enumerate(["order.paid", "order.unwanted"] * 3):
            send("versions", "history", f"history-{number}", kind, filler=os.urandom(6000).hex())
            until(lambda: not call("GET", VERSIONS + "/events?status=queued&provider=generic")["events"])
        destination.shutdown()


def fill_level8() -> None:
    record_level7.fill_level7()
    call("PUT", "/v1/admin/plans/versions", {"maxEventBytes": 1 << 15})
    call("POST", "/v1/admin/tenants", {"slug": "versions", "plan": "versions"})
    fill_mixed_versions()
    fill_history()


if __name__ == "__main__":
    # A released recorder never changes, so this one replaces two steps of the first one.
    record_release.fill_gone = fill_level8
    record_release.save_during_deletion = record_level7.save_during_deletion
    arguments = os.path.abspath(sys.argv[1]), Path(sys.argv[2] + ".tar.gz").absolute()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        record_release.main(*arguments)
