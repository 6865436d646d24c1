"""`Executor`, with two real nodes."""

import concurrent.futures
import io
import unittest
from contextlib import redirect_stderr

import calls
import rc_node
from support import PATIENCE, Node, NodeCase, needs

SPOILED = """
import logging, os, sys, time, rc_node

def work(number):
    with open("log", "a") as log:
        print(number, file=log)
    time.sleep(0.2)
    assert os.environ["RC_DEVICE"] == "one"

os.chdir(os.path.dirname(__file__))
logging.basicConfig(stream=sys.stdout)
open("log", "w").close()
with rc_node.Executor() as pool:
    calls = [pool.submit(work, number) for number in range(24)]
print(sum(bool(call.exception()) for call in calls), "failed,", len(open("log").readlines()), "lines")
"""

LARGE_FILES = """
import os, sys, zlib, rc_node
from pathlib import Path

def checksum(name):
    sys.calls = getattr(sys, "calls", 0) + 1
    return zlib.crc32(Path(name).read_bytes()), sys.calls

os.chdir(os.path.dirname(__file__))
names = [f"{number}.bin" for number in range(6)]
for name in names:
    Path(name).write_bytes(os.urandom(1 << 20))
with rc_node.Executor(warm="1m", requirements={"only_devices": ["two"]}) as pool:
    sums, counts = zip(*(pool.submit(checksum, name).result() for name in names))
print(list(sums) == [checksum(name)[0] for name in names], counts[-1] >= len(names) - 1)
"""

SCRIPT = """
import rc_node

class Point:
    def __init__(self, x):
        self.x = x

def moved(point, by):
    return Point(point.x + by)

if __name__ == "__main__":
    with rc_node.Executor(rc_node.Client(start=False)) as executor:
        print([point.x for point in executor.map(moved, [Point(1), Point(2)], [10, 20])])
"""


class Functions(NodeCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        ticket = cls.client.get("/v1/invite")["ticket"]
        cls.addClassCleanup(Node(cls.home, "--allow", "command", name="two", ticket=ticket).stop)

    def executor(self, **options):
        executor = rc_node.Executor(self.client, **options)
        self.addCleanup(executor.shutdown, cancel_futures=True)
        return executor

    def test_map_and_submit(self):
        with self.executor() as executor:
            self.assertEqual(list(executor.map(calls.square, range(500))), [n * n for n in range(500)])
            self.assertEqual(executor.submit(calls.square, number=7).result(PATIENCE), 49)
            ends = [executor.submit(calls.nap, seconds) for seconds in (0.2, 0)]
            done = concurrent.futures.as_completed(ends, PATIENCE)
            self.assertEqual(sorted(end.result() for end in done), [0, 0.2])
        with self.assertRaises(RuntimeError):
            executor.submit(calls.square, 1)

    def test_functions_run_on_other_devices(self):
        executor = self.executor(requirements={"only_devices": ["two"]}, name="elsewhere")
        self.assertEqual(executor.submit(calls.square, 3).result(PATIENCE), 9)
        devices = {task["device"] for task in self.client.tasks(limit=1000) if task["name"] == "elsewhere"}
        self.assertEqual(devices, {"two"})

    def test_a_device_that_raises_where_this_one_succeeds_spoils_nothing(self):
        done = self.script(SPOILED)
        self.assertEqual(done.splitlines()[-1], "0 failed, 24 lines")
        self.assertIn("two gets no more calls of this function", done)
        self.assertIn("so it is tried again on this one", done)

    def test_a_warm_process_takes_calls_with_large_files_of_their_own(self):
        self.assertEqual(self.script(LARGE_FILES), "True True\n")

    def test_an_exception_arrives_with_its_traceback(self):
        executor = self.executor()
        error = executor.submit(calls.fail, "value").exception(PATIENCE)
        self.assertEqual((type(error), error.args), (ValueError, ("größer", 7)))
        self.assertIn("calls.py", str(error.__cause__))
        error = executor.submit(calls.fail, "odd").exception(PATIENCE)
        self.assertIsInstance(error, rc_node.RemoteError)
        self.assertIn("Odd: 1 and 2", str(error))

    def test_a_crash_costs_one_call(self):
        executor = self.executor(max_workers=1)
        ends = [executor.submit(calls.crash_at, number, 3) for number in range(6)]
        failed = [n for n, end in enumerate(ends) if end.exception(PATIENCE) is not None]
        self.assertEqual(failed, [3])
        self.assertIn("code 9", str(ends[3].exception()))
        self.assertIsInstance(ends[3].exception(), rc_node.TaskFailed)

    def test_long_results(self):
        lengths = [0, 40_000, 60_000, 2_000_000]
        self.assertEqual([len(data) for data in self.executor().map(calls.long, lengths)], lengths)
        self.assertEqual(self.executor().submit(len, b"x" * 1_000_000).result(PATIENCE), 1_000_000)

    def test_a_call_can_be_cancelled_until_its_end(self):
        executor = self.executor(name="cancelled call")
        end = executor.submit(calls.nap, 600)
        while not end.running():
            self.assertFalse(end.done())
        self.assertTrue(end.cancel())
        self.assertEqual(concurrent.futures.wait([end], PATIENCE).not_done, set())
        executor.shutdown()
        tasks = [task["task_id"] for task in self.client.tasks(limit=1000) if task["name"] == "cancelled call"]
        self.assertEqual({self.client.wait(task).status for task in tasks}, {"cancelled"})

    def test_a_cancelled_call_does_not_hold_up_the_next_one(self):
        executor = self.executor(max_workers=1, max_tasks_per_child=1)
        # Both are there before the first process starts.
        long, short = executor._enqueue(calls.nap, [((600,), {}), ((0,), {})])
        while not long.running():
            self.assertFalse(long.done())
        long.cancel()
        self.assertEqual(short.result(PATIENCE), 0)

    def test_what_cannot_be_sent_says_why(self):
        executor = self.executor()
        self.assertIsNotNone(executor.submit(calls.square, open).exception(PATIENCE))
        self.assertIn("'Client'", str(executor.submit(calls.square, self.client).exception(PATIENCE)))
        error = self.executor(python="no-such-python").submit(calls.square, 1).exception(PATIENCE)
        self.assertIn("no-such-python", str(error))

    def test_a_script_may_define_the_functions(self):
        self.assertEqual(self.script(SCRIPT), "[11, 22]\n")

    def test_what_the_devices_lack_is_named(self):
        error = self.executor(requirements={"required_tags": ["fast"]}).submit(abs, 1).exception(PATIENCE)
        self.assertIn("fast", str(error))
        self.assertNotIn("--allow", str(error))

    def test_progress_is_shown(self):
        needs("tqdm")
        with redirect_stderr(io.StringIO()) as shown, self.executor(progress=True) as executor:
            list(executor.map(calls.square, range(7)))
        self.assertIn("7/7", shown.getvalue())


if __name__ == "__main__":
    unittest.main()
