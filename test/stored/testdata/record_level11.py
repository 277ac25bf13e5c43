"""Records what a release of feature level 11 stores: python3 record_level11.py BINARY COMMIT

The archive has all that record_level10.py lists, and the tenant `senders`. Its source `handshake` returns a challenge from a header in a
JSON field. Its source `bodiless` sends empty responses, and has three waiting events without a body. The first has an id and one
duplicate. The other two have no id, so neither is a duplicate of the other.
"""

import os
import sys
import tempfile
import urllib.request
from pathlib import Path

import record_level10
import record_release
from record_release import HTTP, SECRET, call

SENDERS = "/v1/admin/tenants/senders"


def add_source(name: str, options: dict[str, object]) -> None:
    settings = {"provider": "generic", "name": name, "secrets": [SECRET], "options": options, "raw": True}
    call("POST", SENDERS + "/sources", {**settings, **record_level10.PAUSED})


def send_without_body(headers: dict[str, str]) -> None:
    url = f"http://{HTTP}/v1/t/senders/webhooks/generic?source=bodiless"
    request = urllib.request.Request(url, headers={"X-Pin": SECRET, **headers}, method="POST")
    urllib.request.urlopen(request).close()


def fill_level11() -> None:
    record_level10.fill_level10()
    call("POST", "/v1/admin/tenants", {"slug": "senders"})
    add_source("handshake", {"challenge": {"header": "X-Challenge", "field": "verification"}})
    add_source("bodiless", {"token": {"header": "X-Pin", "idHeader": "X-Id", "typeHeader": "X-Kind"}, "emptyResponse": True})
    for _ in range(2):
        send_without_body({"X-Kind": "named", "X-Id": "first"})
        send_without_body({"X-Kind": "unnamed"})


if __name__ == "__main__":
    # A released recorder never changes, so this one replaces two steps of the first one, and adds a setting through the environment.
    record_release.fill_gone = fill_level11
    record_release.save_during_deletion = record_level10.save_during_deletion
    os.environ["SYLLECTA_CALLBACK_ALLOW_LISTENERS"] = "true"
    arguments = os.path.abspath(sys.argv[1]), Path(sys.argv[2] + ".tar.gz").absolute()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        record_release.main(*arguments)
