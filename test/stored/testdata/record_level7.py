"""Records what a release of feature level 7 stores: python3 record_level7.py BINARY COMMIT

The archive has all that record_release.py lists, with two differences. The tenant `cache` has evicted payloads, a declined lock,
an attempt in an outage, and a removed destination. The encrypted backup is saved before the deletion of the tenant `gone` begins.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import threading
from http.server import HTTPServer
from pathlib import Path

import record_release
from record_release import GONE, SECRET, Destination, call, fill_gone, free_address, save, send, until

CACHE = "/v1/admin/tenants/cache"


def fill_declined_lock(key: str) -> None:
    lock = call("POST", "/v1/record", {"scope": "s", "key": "declined", "owner": "o", "fingerprint": "card", "lockMs": 60000}, key)
    call("POST", "/v1/record/renew", {"scope": "s", "key": "declined", "token": lock["token"], "lockMs": 1000, "declined": True}, key)


def fill_cache() -> None:
    """The delivered payloads exceed the plan, so the oldest are evicted. They are random, because a node compresses them."""
    with HTTPServer(("127.0.0.1", 0), Destination) as destination:
        threading.Thread(target=destination.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{destination.server_port}"
        call("POST", CACHE + "/sources", {"provider": "generic", "name": "cached", "secrets": [SECRET], "callbackUrl": url})
        for number in range(8):
            send("cache", "cached", f"cached-{number}", "order.paid", filler=os.urandom(6000).hex())
            until(lambda: not call("GET", CACHE + "/events?status=queued")["events"])
        destination.shutdown()


def fill_outage() -> None:
    """An ordered event meets a destination that refuses connections. A second destination is removed with its waiting event."""
    down = {"callbackUrl": f"http://{free_address()}", "retryDelaysSeconds": [7200]}
    source = call("POST", CACHE + "/sources", {"provider": "generic", "name": "down", "secrets": [SECRET], "orderBy": "/type", **down})
    destinations = f"{CACHE}/sources/{source['id']}/destinations"
    call("POST", destinations, {"name": "removed", "enabled": False, "filter": {"/type": ["order.*"]}, **down})
    send("cache", "down", "turn", "order.paid")
    call("DELETE", destinations + "/removed?force=true")
    until(lambda: any(e["attempts"] for e in call("GET", CACHE + "/events?status=queued")["events"]))


def fill_level7() -> None:
    fill_gone()
    call("PUT", "/v1/admin/plans/cache", {"maxEventBytes": 1 << 15})
    call("POST", "/v1/admin/tenants", {"slug": "cache", "plan": "cache"})
    fill_declined_lock(call("POST", CACHE + "/keys", {})["secret"])
    fill_cache()
    fill_outage()


def save_during_deletion(binary: str, name: str) -> bool:
    """Reports whether the deletion still has all its work ahead. The leader looks for a new deletion only every 100 ms."""
    if not Path("out/identity").exists():
        subprocess.run(["age-keygen", "-o", "out/identity"], check=True)
        shutil.copy("kek", "out")
    recipient = subprocess.check_output(["age-keygen", "-y", "out/identity"], text=True).strip()
    if name == "out/wal-log":
        save(binary, name + ".backup.age", "--encrypt-to", recipient)
    deletion = call("DELETE", GONE)["id"]
    save(binary, name + ".backup")
    progress = call("GET", "/v1/deletions/" + deletion)
    return not (progress["records"] or progress["locks"] or progress["events"])


if __name__ == "__main__":
    # A released recorder never changes, so this one replaces two of its steps.
    record_release.fill_gone = fill_level7
    record_release.save_during_deletion = save_during_deletion
    arguments = os.path.abspath(sys.argv[1]), Path(sys.argv[2] + ".tar.gz").absolute()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        record_release.main(*arguments)
