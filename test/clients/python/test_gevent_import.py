"""The client's thread can run while another thread is still importing gevent."""

import sys
import types
import unittest
from unittest import mock

from syllecta import _gevent


class HalfImportedGevent(unittest.TestCase):
    def setUp(self):
        patch = mock.patch.dict(sys.modules, {"gevent.monkey": types.ModuleType("gevent.monkey")})
        patch.start()
        self.addCleanup(patch.stop)

    def test_has_patched_nothing(self):
        self.assertFalse(_gevent.only_io_is_patched())

    def test_lookups_work(self):
        self.assertEqual(_gevent.getaddrinfo("127.0.0.1", 80)[0][4], ("127.0.0.1", 80))
