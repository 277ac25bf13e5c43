"""Runs a module of unittest, and prints a line for each test, in the form that released_tests_test.go reads.

The arguments are the module, a number of seconds, and the tests that fail after that time.
"""

import json
import signal
import sys
import unittest


def give_up(*_: object) -> None:
    raise AssertionError("the test has not ended in time")


class Verdicts(unittest.TestResult):
    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        if test.id() in sys.argv[3:]:
            signal.signal(signal.SIGALRM, give_up)
            signal.alarm(int(sys.argv[2]))

    def stopTest(self, test: unittest.TestCase) -> None:
        signal.alarm(0)
        super().stopTest(test)
        self.report(test.id(), "skip" if self.skipped else "pass")

    def report(self, name: str, action: str) -> None:
        output = "".join(text for _, text in self.errors + self.failures)
        print("\n" + json.dumps({"Action": "fail" if output else action, "Test": name, "Output": output}), flush=True)
        self.errors, self.failures, self.skipped = [], [], []


result = Verdicts()
unittest.defaultTestLoader.discover("python", pattern=sys.argv[1] + ".py").run(result)
if result.errors:
    result.report(sys.argv[1], "fail")
