"""Records what a release stores: python3 record.py BINARY COMMIT

It writes COMMIT.tar.gz. Record a release once, and never replace its file. The archive has:

    wal-log, boltdb-log            data directories of one node without a snapshot
    wal-snapshot, boltdb-snapshot  the same with a snapshot and later entries
    NAME.backup, NAME.json         for each of them, a backup and what the clients were told
    peers.json                     a pending recovery of boltdb-log
"""

import hmac
import json
import os
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

TOKEN = "admin-token-of-the-stored-releases"
SECRET = "secret-of-the-provider-0123456789"
TENANT = "/v1/admin/tenants/shop"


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
        body, now = {"id": name, "type": "order.paid"}, int(time.time())
        mac = hmac.new(SECRET.encode(), f"{now}.{json.dumps(body)}".encode(), "sha256").hexdigest()
        for _ in range(2):
            call("POST", "/v1/t/shop/webhooks/generic?source=" + name, body, signature=f"t={now},v1={mac}")
    lock = call("POST", "/v1/record", {"scope": "s", "key": "held", "owner": "o", "lockMs": 0}, key)
    call("POST", "/v1/record", {"scope": "s", "key": "leased", "owner": "o", "lockMs": 3600000}, key)
    until(lambda: any(e["status"] == "delivery_failed" for e in call("GET", TENANT + "/events")["events"]))
    if snapshots:
        until(lambda: call("PUT", "/v1/admin/plans/other", {}) and list(snapshots.glob("*[0-9]")))
    call("PUT", "/v1/record", {"scope": "s", "key": "done", "body": "paid"}, key)
    last = call("GET", "/v1/admin/audit?limit=1000")["entries"][-1]
    return {"token": lock["token"], "fence": lock["fence"], "auditSeq": last["seq"], "auditHash": last["hash"]}


def record(binary: str, store: str, form: str) -> None:
    name = f"out/{store}-{form}"
    flags = f"""server --node-id n1 --data-dir {name} --log-store {store} --admin-token-file token --kek-file kek
        --http-addr {HTTP} --raft-addr {free_address()} --gossip-addr {free_address()} --bootstrap-expect 1
        --callback-allow-cidr 127.0.0.1/32 --log-level error""".split()
    if form == "snapshot":
        flags += ["--snapshot-threshold", "16"]
    with subprocess.Popen([binary, *flags]) as node:
        try:
            Path(name + ".json").write_text(json.dumps(fill(Path(name, "snapshots") if form == "snapshot" else None)))
            save = f"snapshot save {name}.backup --server http://{HTTP} --admin-token-file token"
            subprocess.run([binary, *save.split()], check=True)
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
            record(binary, store, form)
    subprocess.run([binary, "recover", "--data-dir", "out/boltdb-log", "--yes"], check=True, stdout=subprocess.DEVNULL)
    Path("out/boltdb-log/peers.json").rename("out/peers.json")
    with tarfile.open(archive, "x:gz") as tar:
        tar.add("out", ".", filter=stored)


if __name__ == "__main__":
    arguments = os.path.abspath(sys.argv[1]), Path(sys.argv[2] + ".tar.gz").absolute()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        main(*arguments)
