"""The test case for suites that use the cluster in SYLLECTA_SERVER."""

import time
import unittest
import uuid
import warnings

from syllecta import Syllecta, SyllectaError

PATIENCE = 90


def eventually(condition):
    deadline = time.perf_counter() + PATIENCE
    while not condition():
        assert time.perf_counter() < deadline, "waited in vain"
        time.sleep(0.02)


class ClusterTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.client = self.enterContext(Syllecta(timeout=PATIENCE))
        self.scope = uuid.uuid4().hex
        self.runs = []
        self.enterContext(warnings.catch_warnings())
        warnings.filterwarnings("ignore", ".*(share the scope|does not come back)")  # assertWarns still sees them

    def record(self, key="k"):
        return self.client._transport.call("GET", "/v1/record", {"scope": self.scope, "key": key})[0]

    def delete(self, key="k"):
        """Also deletes a live protected lock, which needs ifState."""
        fields = {"scope": self.scope, "key": key}
        try:
            self.client._transport.call("DELETE", "/v1/record", fields)
        except SyllectaError as error:
            if error.code != "conflict":
                raise
            self.client._transport.call("DELETE", "/v1/record", {**fields, "ifState": "locked"})

    def assertState(self, state, key="k"):
        self.assertEqual(self.record(key)["state"], state)
