"""The driver of the Python libraries, as ../doc.go describes it."""

import sys

import redis
from redis.exceptions import LockError

name, url = sys.argv[1:]


class RedisPy:
    def __init__(self, **options):
        self.client, self.locks = redis.Redis.from_url(url, **options), {}

    def acquire(self, key, seconds):
        self.locks[key] = self.client.lock(key, timeout=seconds or None)
        return self.locks[key].acquire(blocking=False)

    def extend(self, key, seconds):
        lock = self.locks[key]  # all three ways, which add up to the lease
        return lock.reacquire() and lock.extend(seconds / 2, replace_ttl=True) and lock.extend(seconds / 2)

    def release(self, key, _):
        self.locks[key].release()
        return True


class CeleryOnce:
    """Queueing a task takes the lock, and running it releases the lock."""

    def __init__(self):
        from celery import Celery
        from celery_once import QueueOnce

        app = Celery(broker="memory://")
        app.conf.ONCE = {"backend": "celery_once.backends.Redis", "settings": {"url": url}}

        @app.task(base=QueueOnce, name="work")
        def work(key):
            return key

        self.task = work

    def acquire(self, key, seconds):
        from celery_once import AlreadyQueued

        try:
            self.task.apply_async([key], once={"timeout": seconds})
        except AlreadyQueued:
            return False
        return True

    def release(self, key, _):
        return self.task.apply([key], throw=True).successful()


class PythonRedisLock(RedisPy):
    def acquire(self, key, seconds):
        from redis_lock import Lock

        self.locks[key] = Lock(self.client, key, expire=int(seconds))
        return self.locks[key].acquire(blocking=False)


library = {
    "redis-py-4": RedisPy,
    "redis-py-8": lambda: RedisPy(protocol=3),
    "celery-once": CeleryOnce,
    "python-redis-lock": PythonRedisLock,
}[name]()
print("ready", flush=True)
for line in sys.stdin:
    verb, key, ms = line.split()
    try:
        reply = "true" if getattr(library, verb)(key, int(ms) / 1000) else "false"
    except LockError:
        reply = "false"
    except redis.RedisError as error:
        reply = f"error {str(error)!r}"
    print(reply, flush=True)
