"""Records what a release of feature level 17 stores: python3 record_level17.py BINARY COMMIT

The archive has all that record_level11.py lists, and the tenant `protected`. Its scope `s` has these keys:

    plain      a lapsed lock that is not protected
    blocked    a lapsed lock that is protected
    taken      a live lock that has reconciled such a lock
    withdrawn  the same, after its owner has withdrawn the claim
    freed      nothing, because a bulk release has removed its lapsed lock
    named      a result that was saved with the lock's owner and fingerprint instead of its token

Its source `plain` has the waiting event `kept`, and an erased event whose id was a phone number.

The tenant `suspended` has one waiting event from before its suspension, and one that arrived during it.
"""

import os
import sys
import tempfile
import urllib.error
from pathlib import Path
from typing import Any

import record_level10
import record_level11
import record_release
from record_release import SECRET, call, send, until

PROTECTED = "/v1/admin/tenants/protected"
SUSPENDED = "/v1/admin/tenants/suspended"
SOURCE = {"provider": "generic", "name": "plain", "secrets": [SECRET], **record_level10.PAUSED}


def fill_locks(key: str) -> None:
    def claim(name: str, **fields: object) -> Any:
        return call("POST", "/v1/record", {"scope": "s", "key": name, "fingerprint": "f", **fields}, key)

    def is_blocked(name: str) -> bool:
        try:
            claim(name)
        except urllib.error.HTTPError as error:
            return error.code == 422
        return False

    claim("plain", owner="first", lockMs=1000)
    for name in "blocked", "taken", "withdrawn", "freed":
        claim(name, owner="first", lockMs=1000, atMostOnce=True)
    until(lambda: is_blocked("freed"))
    for name in "taken", "withdrawn":
        claim(name, owner="second", lockMs=7200000, reconcile=True)
    call("POST", "/v1/record/release", {"scope": "s", "key": "withdrawn", "owner": "second"}, key)

    lapsed = call("GET", "/v1/records?state=lapsed&scope=s", key=key)["records"]
    locks = [{field: lock[field] for field in ("key", "fence", "leaseEndsAt")} for lock in lapsed if lock["key"] == "freed"]
    call("POST", "/v1/releases", {"scope": "s", "locks": locks}, key)

    claim("named", owner="first", atMostOnce=True)
    call("PUT", "/v1/record", {"scope": "s", "key": "named", "owner": "first", "fingerprint": "f", "body": "paid"}, key)


def fill_erased() -> None:
    call("POST", PROTECTED + "/sources", SOURCE)
    for event in "kept", "+15550100":
        send("protected", "plain", event, "order.paid")
    personal = [e["eventId"] for e in call("GET", PROTECTED + "/events")["events"] if e["id"] != "kept"]
    call("POST", PROTECTED + "/erasures", {"eventIds": personal})


def fill_suspended() -> None:
    call("POST", "/v1/admin/tenants", {"slug": "suspended"})
    call("POST", SUSPENDED + "/sources", SOURCE)
    send("suspended", "plain", "before", "order.paid")
    call("PATCH", SUSPENDED, {"status": "suspended"})
    send("suspended", "plain", "during", "order.paid")


def fill_level17() -> None:
    record_level11.fill_level11()
    call("POST", "/v1/admin/tenants", {"slug": "protected"})
    fill_locks(call("POST", PROTECTED + "/keys", {})["secret"])
    fill_erased()
    fill_suspended()


if __name__ == "__main__":
    # A released recorder never changes, so this one replaces two steps of the first one, and adds a setting through the environment.
    record_release.fill_gone = fill_level17
    record_release.save_during_deletion = record_level10.save_during_deletion
    os.environ["SYLLECTA_CALLBACK_ALLOW_LISTENERS"] = "true"
    arguments = os.path.abspath(sys.argv[1]), Path(sys.argv[2] + ".tar.gz").absolute()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        record_release.main(*arguments)
