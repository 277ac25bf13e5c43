"""Runs jobs through Redis if REDIS_URL is set, and else through Syllecta. worker_process.go describes its input and output."""

import asyncio
import itertools
import json
import os
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

from redis.asyncio import Redis
from syllecta import Syllecta

Order = dict[str, object]
# A job claims a key, and saves what the work returns.
Job = Callable[[str, Callable[[], Order]], Awaitable[object]]

KEY_BYTES = 40
TOKEN = "0123456789abcdef0123456789abcdef"
LEASE_MS = 60_000
TTL_SECONDS = 86_400
MAX_CALLERS = 1024


def through_syllecta() -> Job:
    @Syllecta().once("bench", key=lambda key, work: key)
    async def job(key: str, work: Callable[[], Order]) -> Order:
        return work()

    return job


def through_redis(url: str) -> Job:
    redis = Redis.from_url(url, max_connections=MAX_CALLERS)

    async def job(key: str, work: Callable[[], Order]) -> None:
        if await redis.set(key, TOKEN, nx=True, px=LEASE_MS):
            await redis.set(key, json.dumps(work(), separators=(",", ":")), ex=TTL_SECONDS)

    return job


async def closed_loop(job: Job, orders: list[Order], run: str, callers: int, ms: int) -> list[int]:
    """Returns the latency of each job, in nanoseconds."""
    latencies: list[int] = []
    closes = time.perf_counter_ns() + ms * 1_000_000
    numbers = itertools.count()

    async def one(n: int) -> None:
        key = run + str(n).zfill(KEY_BYTES - len(run))
        granted = False

        def work() -> Order:
            nonlocal granted
            granted = True
            return {**orders[n % len(orders)], "id": key}

        await job(key, work)
        if not granted:
            raise RuntimeError("the claim of a new key was not granted")

    async def caller() -> None:
        began = time.perf_counter_ns()
        while began < closes:
            await one(next(numbers))
            ended = time.perf_counter_ns()
            latencies.append(ended - began)
            began = ended

    await asyncio.gather(*(caller() for _ in range(callers)))
    return latencies


async def main() -> None:
    orders: list[Order] = json.loads(Path(sys.argv[1]).read_bytes())
    url = os.environ.get("REDIS_URL")
    job = through_redis(url) if url else through_syllecta()
    latencies: list[int] = []
    # The event loop keeps running between turns, so that the client sees the server close an idle connection.
    requests = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(requests), sys.stdin)
    async for line in requests:
        if request := json.loads(line):
            latencies = await closed_loop(job, orders, request["run"], request["callers"], request.get("ms", 0))
            print(len(latencies), flush=True)
        else:
            print(json.dumps(latencies), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
