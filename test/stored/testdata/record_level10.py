"""Records what a release of feature level 10 stores: python3 record_level10.py BINARY COMMIT

The archive has all that record_level9.py lists, and the tenant `narrow`. It has two API keys and a sign-in link with the permissions
webhooks:read and webhooks:listen. Its source `owned` has an event whose response body was withheld. One key has created two temporary
destinations, and the event was replayed to one of them. A permanent destination has two test events. The audit log has only the first
temporary destination and the first test. The source `resigned` re-signs for GitHub, whose signature has no timestamp.

The tenant `limited` has claims that its plan's rate limit has rejected.
"""

import base64
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import record_level9
import record_release
from record_release import GONE, HTTP, SECRET, TOKEN, call, save, send, until

NARROW = "/v1/admin/tenants/narrow"
LIMITED = "/v1/admin/tenants/limited"
PAUSED = {"callbackUrl": f"http://{HTTP}/nothing", "enabled": False}


class Failing(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(500)
        self.end_headers()
        self.wfile.write(b"the body that the node withholds")


def fill_access() -> str:
    """Returns the API key that may listen."""
    call("POST", "/v1/admin/sign-in-links", {"tenant": "narrow", "name": "support", "scopes": ["webhooks:read"], "linkSeconds": 86400})
    call("POST", NARROW + "/keys", {"name": "reader", "scopes": ["webhooks:read"]})
    key: str = call("POST", NARROW + "/keys", {"name": "developer", "scopes": ["webhooks:listen"]})["secret"]
    return key


def fill_withheld() -> str:
    """Returns the id of the source. Its event waits two hours for the second attempt."""
    with HTTPServer(("127.0.0.1", 0), Failing) as destination:
        threading.Thread(target=destination.handle_request, daemon=True).start()
        url = f"http://127.0.0.1:{destination.server_port}"
        settings = {"provider": "generic", "name": "owned", "secrets": [SECRET], "callbackUrl": url, "retryDelaysSeconds": [7200]}
        source: str = call("POST", NARROW + "/sources", settings)["id"]
        send("narrow", "owned", "before", "order.paid")
        until(lambda: call("GET", NARROW + "/events")["events"][0]["attempts"])
    return source


def fill_hourly(source: str, key: str) -> None:
    """The new destinations are paused, so their events wait."""
    until(lambda: time.time() % 3600 < 3570)  # all of this must happen in the same hour
    for name in "listen_first", "listen_second":
        call("POST", f"/v1/sources/{source}/destinations", {"name": name, "callbackUrl": "listener", "enabled": False}, key)
    call("POST", NARROW + "/replays", {"id": "before", "toDestination": "listen_second"})

    destinations = f"{NARROW}/sources/{source}/destinations"
    call("POST", destinations, {"name": "tested", **PAUSED})
    for name in "first-test", "second-test":
        payload = json.dumps({"id": name, "type": "order.paid"})
        call("POST", destinations + "/tested/test", {"body": base64.b64encode(payload.encode()).decode()})


def fill_rejected() -> None:
    call("PUT", "/v1/admin/plans/limited", {"requestsPerSecond": 1})
    call("POST", "/v1/admin/tenants", {"slug": "limited", "plan": "limited"})
    key = call("POST", LIMITED + "/keys", {})["secret"]
    rejected = 0
    while rejected < 3:
        try:
            call("POST", "/v1/record", {"scope": "s", "key": os.urandom(8).hex(), "lockMs": 0}, key)
        except urllib.error.HTTPError as error:
            if error.code != 429:
                raise
            rejected += 1
    until(lambda: call("GET", LIMITED + "/usage")["total"]["rejected"] == rejected)


def fill_level10() -> None:
    record_level9.fill_level9()
    call("POST", "/v1/admin/tenants", {"slug": "narrow"})
    key = fill_access()
    fill_hourly(fill_withheld(), key)
    github = {"provider": "github", "name": "resigned", "secrets": [SECRET], "raw": True, "resignSecret": "secret-of-the-application"}
    call("POST", NARROW + "/sources", {**github, **PAUSED})
    fill_rejected()


def save_during_deletion(binary: str, name: str) -> bool:
    """Reports whether the deletion still has all its work ahead. The leader looks for a new deletion every 100 ms, and on a busy machine
    `snapshot save` takes longer than that to start. So this function downloads the same file from the API."""
    if not Path("out/identity").exists():
        subprocess.run(["age-keygen", "-o", "out/identity"], check=True)
        shutil.copy("kek", "out")
    if name == "out/wal-log":
        recipient = subprocess.check_output(["age-keygen", "-y", "out/identity"], text=True).strip()
        save(binary, name + ".backup.age", "--encrypt-to", recipient)
    download = urllib.request.Request(f"http://{HTTP}/v1/admin/snapshot", headers={"Authorization": "Bearer " + TOKEN})
    deletion = call("DELETE", GONE)["id"]
    with urllib.request.urlopen(download) as response:
        Path(name + ".backup").write_bytes(response.read())
    progress = call("GET", "/v1/deletions/" + deletion)
    return not (progress["records"] or progress["locks"] or progress["events"])


if __name__ == "__main__":
    # A released recorder never changes, so this one replaces two steps of the first one, and adds a setting through the environment.
    record_release.fill_gone = fill_level10
    record_release.save_during_deletion = save_during_deletion
    os.environ["SYLLECTA_CALLBACK_ALLOW_LISTENERS"] = "true"
    arguments = os.path.abspath(sys.argv[1]), Path(sys.argv[2] + ".tar.gz").absolute()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        record_release.main(*arguments)
