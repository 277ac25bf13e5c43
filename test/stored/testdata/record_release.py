"""Records what a release stores: python3 record_release.py BINARY COMMIT

It writes COMMIT.tar.gz. Record a release once, and never replace its file. The archive has:

    wal-log, boltdb-log            data directories of one node without a snapshot
    wal-snapshot, boltdb-snapshot  the same with a snapshot and later entries
    NAME.backup, NAME.json         for each of them, a backup and what the clients were told
    peers.json                     a pending recovery of boltdb-log

From feature level 5 on, a snapshot is a checkpoint, and the tenant `fan` has a source with several destinations.

From level 6 on, the tenant `kept` has a filter and the payload of a delivered event. The node is killed while it deletes the
tenant `gone`, and the backups have that deletion, too. The recorder then needs age-keygen, and the archive also has:

    wal-log.backup.age, identity   an encrypted backup, and its secret key
    kek                            the key-encryption key of all directories and backups
"""

import hmac
import json
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

TOKEN = "admin-token-of-the-stored-releases"
SECRET = "secret-of-the-provider-0123456789"
TENANT = "/v1/admin/tenants/shop"
GONE = "/v1/admin/tenants/gone"


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as s:
        return f"127.0.0.1:{s.getsockname()[1]}"


HTTP = free_address()


def call(method: str, path: str, body: object = None, key: str = TOKEN, signature: str = "") -> Any:
    headers = {"X-Syllecta-Signature": signature} if signature else {"Authorization": "Bearer " + key}
    headers["Content-Type"] = "application/json"
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(f"http://{HTTP}{path}", data, headers, method=method)) as r:
        return json.load(r)


def until(test: Callable[[], object]) -> None:
    for _ in range(600):
        try:
            if test():
                return
        except OSError:
            pass  # the node is not ready yet
        time.sleep(0.1)
    sys.exit("waited in vain")


def send(tenant: str, source: str, event: str, kind: str, **fields: str) -> None:
    body, now = {"id": event, "type": kind, **fields}, int(time.time())
    mac = hmac.new(SECRET.encode(), f"{now}.{json.dumps(body)}".encode(), "sha256").hexdigest()
    call("POST", f"/v1/t/{tenant}/webhooks/generic?source={source}", body, signature=f"t={now},v1={mac}")


def fill_destinations() -> str:
    """All destinations are paused, so their events wait. Returns an API key of the tenant."""
    fan = "/v1/admin/tenants/fan"
    call("POST", "/v1/admin/tenants", {"slug": "fan"})
    paused = {"callbackUrl": f"http://{HTTP}/nothing", "enabled": False}
    source = call("POST", fan + "/sources", {"provider": "generic", "name": "fan", "secrets": [SECRET], **paused})["id"]
    for name, types in {"billing": ["invoice.*"], "paid": ["*.paid"]}.items():
        more = {"name": name, "eventTypes": types, "headers": {"X-Team": name}, "timeoutSeconds": 7}
        call("POST", f"{fan}/sources/{source}/destinations", {**paused, **more})
    send("fan", "fan", "early", "invoice.paid")
    key: str = call("POST", fan + "/keys", {})["secret"]
    call("PUT", "/v1/record", {"scope": "s", "key": "early", "body": "kept"}, key)
    call("PUT", "/v1/record", {"scope": "s", "key": "deleted", "body": "gone"}, key)
    return key


class Destination(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(204)
        self.end_headers()


def fill_filtered() -> None:
    """One event passes the filter and is delivered, and one is unmatched. Both are long enough to be compressed."""
    kept = "/v1/admin/tenants/kept"
    call("POST", "/v1/admin/tenants", {"slug": "kept"})
    with HTTPServer(("127.0.0.1", 0), Destination) as destination:
        threading.Thread(target=destination.handle_request, daemon=True).start()
        source = {"provider": "generic", "name": "kept", "secrets": [SECRET], "callbackUrl": f"http://127.0.0.1:{destination.server_port}"}
        call("POST", kept + "/sources", {**source, "filter": {"/currency": ["eur", "ch*"]}, "orderBy": "/currency", "dedupe": "content"})
        for currency in "eur", "usd":
            send("kept", "kept", currency, "order.paid", currency=currency, note="kept " * 2000)
        until(lambda: any(e["status"] == "processed" for e in call("GET", kept + "/events")["events"]))


def fill_gone() -> None:
    call("POST", "/v1/admin/tenants", {"slug": "gone"})
    call("POST", GONE + "/sources", {"provider": "generic", "name": "gone", "secrets": [SECRET]})
    send("gone", "gone", "gone", "order.paid")
    key = call("POST", GONE + "/keys", {})["secret"]
    call("POST", "/v1/record", {"scope": "s", "key": "held", "owner": "o", "lockMs": 0}, key)
    call("PUT", "/v1/record", {"scope": "s", "key": "done", "body": "gone"}, key)
    call("PATCH", GONE, {"status": "suspended"})


def has_level(level: int) -> bool:
    return bool(call("GET", "/v1/admin/cluster")["featureLevel"] >= level)


def fill(snapshots: Path | None) -> dict[str, object]:
    until(lambda: call("PUT", "/v1/admin/plans/small", {"monthlyEvents": 3, "onExceed": "hold", "payloadRetentionDays": 20}))
    call("POST", "/v1/admin/tenants", {"slug": "shop", "plan": "small"})
    key = call("POST", TENANT + "/keys", {})["secret"]
    refusing = f"http://{HTTP}/nothing"
    sources: dict[str, dict[str, object]] = {
        "dead": {"callbackUrl": refusing, "retryDelaysSeconds": [1]},
        "off": {"callbackUrl": refusing, "enabled": False},
        "nowhere": {},
        "over": {"callbackUrl": refusing},
    }
    for name, more in sources.items():
        call("POST", TENANT + "/sources", {"provider": "generic", "name": name, "secrets": [SECRET], **more})
        for _ in range(2):
            send("shop", name, name, "order.paid")
    lock = call("POST", "/v1/record", {"scope": "s", "key": "held", "owner": "o", "lockMs": 0}, key)
    call("POST", "/v1/record", {"scope": "s", "key": "leased", "owner": "o", "lockMs": 3600000}, key)
    until(lambda: any(e["status"] == "delivery_failed" for e in call("GET", TENANT + "/events")["events"]))
    fan_key = fill_destinations() if has_level(5) else ""
    if has_level(6):
        fill_filtered()
    last = call("GET", "/v1/admin/audit?limit=1000")["entries"][-1]  # the deletion changes the hashes of later entries
    if has_level(6):
        fill_gone()
    if snapshots:
        earlier = set(snapshots.glob("*[0-9]"))
        until(lambda: call("PUT", "/v1/admin/plans/other", {}) and set(snapshots.glob("*[0-9]")) - earlier)
    if fan_key:  # the log changes what the checkpoint has
        send("fan", "fan", "late", "order.paid")
        call("DELETE", "/v1/record?scope=s&key=deleted", key=fan_key)
    call("PUT", "/v1/record", {"scope": "s", "key": "done", "body": "paid"}, key)
    return {"token": lock["token"], "fence": lock["fence"], "auditSeq": last["seq"], "auditHash": last["hash"]}


def save(binary: str, file: str, *flags: str) -> None:
    line = f"snapshot save {file} --force --server http://{HTTP} --admin-token-file token"
    subprocess.run([binary, *line.split(), *flags], check=True)


def save_during_deletion(binary: str, name: str) -> bool:
    """Reports whether the deletion still has all its work ahead. The leader looks for a new deletion only every 100 ms."""
    if not Path("out/identity").exists():
        subprocess.run(["age-keygen", "-o", "out/identity"], check=True)
        shutil.copy("kek", "out")
    recipient = subprocess.check_output(["age-keygen", "-y", "out/identity"], text=True).strip()
    deletion = call("DELETE", GONE)["id"]
    save(binary, name + ".backup")
    if name == "out/wal-log":
        save(binary, name + ".backup.age", "--encrypt-to", recipient)
    progress = call("GET", "/v1/deletions/" + deletion)
    return not (progress["records"] or progress["locks"] or progress["events"])


def record(binary: str, store: str, form: str) -> bool:
    """Reports whether the directory and its backups are as the archive needs them."""
    name = f"out/{store}-{form}"
    shutil.rmtree(name, ignore_errors=True)
    flags = f"""server --node-id n1 --data-dir {name} --log-store {store} --admin-token-file token --kek-file kek
        --http-addr {HTTP} --raft-addr {free_address()} --gossip-addr {free_address()} --bootstrap-expect 1
        --callback-allow-cidr 127.0.0.1/32 --log-level error""".split()
    if form == "snapshot":
        flags += ["--snapshot-threshold", "16"]
    with subprocess.Popen([binary, *flags]) as node:
        try:
            Path(name + ".json").write_text(json.dumps(fill(Path(name, "snapshots") if form == "snapshot" else None)))
            if not has_level(6):
                save(binary, name + ".backup")
                return True
            in_time = save_during_deletion(binary, name)
            node.kill()  # an orderly stop would leave time to finish the deletion
            return in_time
        finally:
            node.terminate()


def stored(info: tarfile.TarInfo) -> tarfile.TarInfo | None:
    info.uid, info.gid, info.uname, info.gname = 0, 0, "", ""
    return None if "ballast" in info.name else info  # which only reserves space


def main(binary: str, archive: Path) -> None:
    os.umask(0o077)
    Path("token").write_text(TOKEN)
    subprocess.run([binary, "kek", "generate", "--out", "kek"], check=True)
    for store in "wal", "boltdb":
        for form in "log", "snapshot":
            if not any(record(binary, store, form) for _ in range(30)):
                sys.exit("the deletion was always faster than the backups; try again on an idle machine")
    subprocess.run([binary, "recover", "--data-dir", "out/boltdb-log", "--yes"], check=True, stdout=subprocess.DEVNULL)
    Path("out/boltdb-log/peers.json").rename("out/peers.json")
    with tarfile.open(archive, "x:gz") as tar:
        tar.add("out", ".", filter=stored)


if __name__ == "__main__":
    arguments = os.path.abspath(sys.argv[1]), Path(sys.argv[2] + ".tar.gz").absolute()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        main(*arguments)
