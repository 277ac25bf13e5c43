"""The judge's worker for the Python client, as ../doc.go describes it."""

import asyncio
import base64
import contextlib
import ctypes
import http.client
import json
import os
import socket
import sys
import threading
import time
import warnings
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import urlsplit

from syllecta import NOTHING_HAPPENED, Syllecta, current_lock

Json = dict[str, Any]

syllecta = Syllecta(timeout=int(os.environ["JUDGE_TIMEOUT_MS"]) / 1000)
warnings.filterwarnings("ignore", ".*share the scope")


class Declined(Exception):
    pass


def say(event: str, call: str, fence: int = 0, value: str = "") -> None:
    line = {"event": event, "call": call, "at": time.time() * 1000, "fence": fence, "value": value}
    os.write(1, json.dumps(line).encode() + b"\n")


def ask_bank(method: str, job: Json) -> Json:
    url = urlsplit(job["bank"])
    with contextlib.closing(http.client.HTTPConnection(url.netloc, timeout=job["giveUpMs"] / 1000)) as connection:
        connection.request(method, url.path)
        response = connection.getresponse()
        if response.status == 402:
            raise Declined("declined")
        if job["safeErrors"] and response.status != 200:
            raise RuntimeError("the bank has failed")
        script: Json = json.load(response)
        return script


def reconcile(job: Json) -> object:
    say("reconciling", job["call"], current_lock().fence)
    return ask_bank("GET", job)["receipt"] or NOTHING_HAPPENED


async def reconcile_async(job: Json) -> object:
    say("reconciling", job["call"], current_lock().fence)
    return (await asyncio.to_thread(ask_bank, "GET", job))["receipt"] or NOTHING_HAPPENED


def finish(job: Json, script: Json) -> object:
    say("finished", job["call"], current_lock().fence)
    return script["receipt"]


def work(job: Json) -> object:
    say("began", job["call"], current_lock().fence)
    time.sleep(job["blockMs"] / 1000)
    return finish(job, ask_bank("POST", job))


async def charge(job: Json, fence: int) -> Json:
    say("began", job["call"], fence)
    if job["blockMs"]:  # PyDLL keeps the interpreter's lock, as a busy extension does, so the client's thread stands still, too
        ctypes.PyDLL(None).usleep(job["blockMs"] * 1000)
    return await asyncio.to_thread(ask_bank, "POST", job)


async def work_async(job: Json) -> object:
    return finish(job, await charge(job, current_lock().fence))


def once(job: Json, function: Callable[[Json], Any], find: Callable[[Json], object]) -> Any:
    newer: Json = {"safe_errors": Declined} if job["safeErrors"] else {}
    if job["anyCard"]:
        newer["reconcile_others"] = True
    return syllecta.once(
        "orders",
        key=lambda job: job["key"],
        fingerprint=lambda job: job["fingerprint"],
        lease=job["leaseMs"] / 1000,
        wait=1,
        at_most_once=job["atMostOnce"],
        reconcile=None if job["atMostOnce"] or job["repeatable"] else find,
        **newer,
    )(function)(job)


@contextlib.contextmanager
def reporting(job: Json) -> Iterator[None]:
    try:
        yield
    except (Exception, asyncio.CancelledError) as error:
        say("failed", job["call"], value=getattr(error, "code", "") or repr(error))


def run(job: Json) -> None:
    with reporting(job):
        say("returned", job["call"], value=once(job, work, reconcile))


async def run_async(job: Json) -> None:
    with reporting(job):
        async with asyncio.timeout(job["cancelMs"] / 1000 or None):
            receipt = await once(job, work_async, reconcile_async)
        say("returned", job["call"], value=receipt)


async def handle(request: Json, receive: object, send: Callable[[Json], Awaitable[None]]) -> None:
    job = json.loads(dict(request["headers"])[b"x-job"])
    try:
        script = await charge(job, 0)
    except (Declined, OSError) as error:
        await send({"type": "http.response.start", "status": 429 if isinstance(error, Declined) else 504, "headers": []})
        return await send({"type": "http.response.body"})
    headers = [(name.lower().encode(), value.encode("latin-1")) for name, value in script["headers"].items()]
    await send({"type": "http.response.start", "status": script["status"], "headers": headers})
    for part in script["parts"]:
        await send({"type": "http.response.body", "body": base64.b64decode(part), "more_body": True})
        await asyncio.sleep(script["pauseMs"] / 1000)
    if script["abort"]:
        raise RuntimeError("the script says so")
    if script["whole"]:  # before the last message, which waits for the save
        say("finished", job["call"])
    await send({"type": "http.response.body"})


def serve(loop: asyncio.AbstractEventLoop) -> str:
    import uvicorn
    from syllecta.asgi import IdempotencyMiddleware

    app = IdempotencyMiddleware(
        handle,
        syllecta,
        scope="orders",
        principal=lambda request: dict(request["headers"])[b"x-user"].decode(),
        at_most_once=True,
        lease=int(os.environ["JUDGE_LEASE_MS"]) / 1000,
    )
    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(app, lifespan="off", log_level="warning"))
    running.append(asyncio.run_coroutine_threadsafe(server.serve([listener]), loop))
    return f"http://127.0.0.1:{listener.getsockname()[1]}"


running: list[object] = []  # the loop keeps only weak references to its tasks
loop, one_thread = asyncio.new_event_loop(), ThreadPoolExecutor(1)
loop.set_default_executor(ThreadPoolExecutor(100))
threading.Thread(target=loop.run_forever, daemon=True).start()
say("ready", "", value=serve(loop) if sys.argv[1] == "serve" else "")
for job in map(json.loads, sys.stdin.buffer):
    if sys.argv[1] == "asyncio":
        running.append(asyncio.run_coroutine_threadsafe(run_async(job), loop))
    elif job["blockMs"]:
        one_thread.submit(run, job)
    else:
        threading.Thread(target=run, args=[job]).start()
os._exit(0)
