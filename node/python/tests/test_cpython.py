"""Runs CPython's tests for any executor with `Executor`.

`RC_CPYTHON_TESTS` names a directory with `test_concurrent_futures` from CPython's `Lib/test`. Its tests that race
with a sleep or a thread would fail on a busy machine, so they run only with `RC_TEST_TIMED=1`. In 3.13,
`test_first_exception` leaves a process 1.5 s to import the test's module, which a slow device can exceed; a forked
one has that module already.
"""

import importlib
import os
import sys
import unittest

import rc_node
from support import NodeCase

SUITES = {
    "ExecutorTest": "executor",
    "WaitTests": "test_wait",
    "AsCompletedTests": "test_as_completed",
    "ExecutorShutdownTest": "test_shutdown",
}
# These start a program that imports its executor from `concurrent.futures`; test_pool.py has their like.
OF_THE_STANDARD_POOLS = ("test_interpreter_shutdown", "test_submit_after_interpreter_shutdown", "test_hang_gh83386")
TIMED = ("test_first_", "timeout", "times_out", "test_cancel_futures", "test_free_reference")


class ClusterCase(NodeCase):
    worker_count, executor_type = 5, rc_node.Executor

    def setUp(self):
        self.executor = rc_node.Executor(self.client, max_workers=self.worker_count)
        self.addCleanup(self.executor.shutdown)


def load_tests(loader, _tests, _pattern):
    found = unittest.TestSuite()
    if "RC_CPYTHON_TESTS" not in os.environ and not os.environ.get("CI"):
        return found
    sys.path.append(os.environ["RC_CPYTHON_TESTS"])
    top = importlib.import_module("test_concurrent_futures")
    # From Python 3.11.5 on, it is a package.
    modules = {name: top if hasattr(top, name) else f"{top.__name__}.{file}" for name, file in SUITES.items()}
    bases = [getattr(importlib.import_module(getattr(each, "__name__", each)), name) for name, each in modules.items()]
    case = type("AnyExecutor", (*bases, ClusterCase), {})
    skipped = OF_THE_STANDARD_POOLS if os.environ.get("RC_TEST_TIMED") else (*OF_THE_STANDARD_POOLS, *TIMED)
    names = [name for name in loader.getTestCaseNames(case) if not any(word in name for word in skipped)]
    assert len(names) > 10, names
    found.addTests(map(case, names))
    return found


if __name__ == "__main__":
    unittest.main()
