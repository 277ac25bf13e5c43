"""What many callers, or many clients, do to each other in one process."""

import asyncio
import ctypes
import gc
import json
import socket
import struct
import threading
import unittest
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest import mock

from cluster import PATIENCE, eventually
from syllecta import Syllecta
from syllecta._batcher import Batcher

GRANT = {"locked": True, "token": "t", "fence": 1, "leaseMs": 60_000}


class Crowds(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(mock.patch("syllecta._node.SILENCE_SECONDS", PATIENCE))
        self.connections: list[socket.socket] = []
        self.resets: list[bytes] = []  # what the server sends before each reset
        test = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle(self) -> None:
                test.connections.append(self.connection)
                super().handle()

            def do_POST(self) -> None:
                batch = json.loads(self.rfile.read(int(self.headers["Content-Length"]))).get("operations")
                if test.resets:
                    self.wfile.write(test.resets.pop())
                    self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    self.connection.close()
                    self.close_connection = True
                    return
                body = json.dumps({"results": [GRANT] * len(batch)} if batch else GRANT).encode()
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))

            do_PUT = do_POST

        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.socket.listen(256)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"

    def run_jobs(self, count: int, work: Callable[[int], object]) -> None:
        async def job(key: int) -> int:
            work(key)
            return key

        async def main() -> None:
            with Syllecta(self.url, api_key="secret", timeout=PATIENCE) as client:
                self.assertEqual(await asyncio.gather(*map(client.once("s", key=str)(job), range(count))), list(range(count)))

        asyncio.run(main())

    def test_a_reset_costs_a_batch_of_200_one_connection(self) -> None:
        self.enterContext(mock.patch.object(Batcher, "_watch_loop"))  # on a busy machine it would split a turn
        for sent in b"", b'HTTP/1.1 200 OK\r\nContent-Length: 999\r\n\r\n{"results":[', b'HTTP/1.1 200 OK\r\n\r\n{"results":[':
            with self.subTest(sent):
                self.connections, self.resets = [], [sent]
                self.run_jobs(200, lambda _: None)
                self.assertEqual(len(self.connections), 2)

    def test_a_save_succeeds_although_the_next_job_blocks_for_longer_than_its_timeout(self) -> None:
        self.enterContext(mock.patch("syllecta._lock.SAVE_SECONDS", 1))
        # PyDLL keeps the interpreter's lock, as a long regular expression does, so the client's thread stands still, too.
        self.run_jobs(2, lambda key: key and ctypes.PyDLL(None).usleep(1_200_000))

    def test_dropped_clients_close_their_connections_without_the_garbage_collector(self) -> None:
        gc.disable()  # a large process seldom collects its old objects
        self.addCleanup(gc.enable)
        for _ in range(20):
            Syllecta(self.url, api_key="secret").once("a", key=str)(str)(1)
            asyncio.run(Syllecta(self.url, api_key="secret").once("b", key=str)(asyncio.sleep)(0))
        eventually(lambda: sum(each.fileno() >= 0 for each in self.connections) <= 2)
