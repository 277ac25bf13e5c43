"""Runs the Celery example of docs/idempotency/queue-workers.md, as ../queues_test.go describes."""

import os
import re
import sys
import urllib.request
from pathlib import Path
from typing import Any

import carrier


def book(_order_id: str) -> str:
    with urllib.request.urlopen(f"{os.environ['CARRIER_URL']}?pid={os.getpid()}") as response:
        return str(response.read().decode())


carrier.book = book
page = Path("../../docs/idempotency/queue-workers.md").read_text()
example: dict[str, Any] = {"__name__": "shop"}
exec(re.findall(r"```python\n(.*?)```", page, re.DOTALL)[0], example)
app = example["app"]
app.conf.result_backend = os.environ["REDIS_URL"]

if sys.argv[1] == "work":
    app.worker_main(["--quiet", "worker", "--concurrency=1", "--without-mingle", "--without-gossip"])
else:
    result = example["ship"].delay("order-1")
    outcome = result.get(propagate=False)
    print("completed" if result.successful() else f"failed: {outcome!r}", flush=True)
