"""When a call of `Executor` runs again, and that its exception does not wait for the caller's device."""

import itertools
import json
import socket
import tempfile
import threading
import typing
import unittest
from pathlib import Path
from unittest import mock

import calls
from rc_node._continued import ContinuingRun, RepeatedRun
from rc_node._pool._second_try import SecondTries
from rc_node._rerun import CallTraits, Cause, may_rerun
from support import PATIENCE, Node
from test_pool import PoolCase, until

TABLE = json.loads((Path(__file__).resolve().parents[3] / "tests/cases/reruns.json").read_text())
#: The ways to give each grant. A call cannot have a service or a volume.
GRANTS = {
    "none": [{}, {"sandbox": {"allow_network": False, "allowed_paths": ["/srv"]}}],
    "network": [
        {"sandbox": {"allow_network": True}},
        {"sandbox_config": {"allow_network": True}},
        {"required_permissions": ["network_access"]},
    ],
    "writable_path": [{"sandbox": {"allowed_paths": ["/srv"]}, "required_permissions": ["write_files"]}],
}


class SharedTable(unittest.TestCase):
    def test_every_case(self):
        domain = {"cause": typing.get_args(Cause), "grant": GRANTS, "idempotent": (False, True)}
        domain.update(max_retries=(0, 3), sandboxed=(0, 1, 2))
        for values in itertools.product(*domain.values()):
            case = dict(zip(domain, values))
            row = next(row for row in TABLE["rows"] if all(case[name] in row[name] for name in row.keys() - {"starts"}))
            for grant, part in itertools.product(GRANTS[case["grant"]], ("retry", "retry_policy", "requirements")):
                fields = {**grant, "idempotent": case["idempotent"], part: {"max_retries": case["max_retries"]}}
                starts = 1 + may_rerun(case["cause"], CallTraits.of(fields), case["sandboxed"])
                self.assertEqual(starts, row["starts"], (case, fields))


class ContinuedOutput(unittest.TestCase):
    def test_every_case_in_pieces_of_any_size(self):
        cases = json.loads((Path(__file__).resolve().parents[3] / "tests/cases/continued_output.json").read_text())
        for case, size in itertools.product(cases, (1, 1000)):
            run, data = ContinuingRun(case["shown"].encode()), case["next"].encode()
            added = b"".join(run.unseen(data[at : at + size]) for at in range(0, len(data), size))
            self.assertEqual(added.decode() if run.fits() else None, case["added"], (case, size))

    def test_every_case_after_a_stop_for_a_mount(self):
        cases = json.loads((Path(__file__).resolve().parents[3] / "tests/cases/repeated_output.json").read_text())
        for case, size in itertools.product(cases, (1, 1000)):
            run, data = RepeatedRun(case["shown"].encode()), case["next"].encode()
            added = b"".join(run.unseen(data[at : at + size]) for at in range(0, len(data), size)) + run.finish()
            self.assertEqual(added.decode(), case["added"], (case, size))


class Effects(PoolCase):
    options = ("--allow", "command,network_access")

    def test_a_restart_repeats_no_request(self):
        server, requests = socket.create_server(("127.0.0.1", 0)), []
        self.addCleanup(server.close)
        self.addCleanup(server.shutdown, socket.SHUT_RDWR)

        def count():
            with self.assertRaises(OSError):
                while True:
                    with server.accept()[0] as connection, connection.makefile() as lines:
                        requests.extend(line.strip() for line in lines)

        threading.Thread(target=count, daemon=True).start()
        code = f"""
        import logging, socket, sys
        logging.basicConfig(level="INFO")
        def connect():
            global kept
            kept = socket.create_connection({server.getsockname()})
        def send(word): connect(); kept.sendall(word.encode() + b"\\n"); kept.close()
        def read(n): return len(open("%d.%s" % (n, "nib"[::-1]), "rb").read())
        def before(n): size = read(n); send("before"); return size
        def after(n, word): send(word); return read(n)
        def over_kept(): kept.sendall(b"kept\\n"); return read(4)
        def by_program(): os.system("true"); return read(5)
        def by_library(): import ctypes; ctypes.CDLL(None).system(b"true"); return read(6)
        def by_socket(): import ctypes; ctypes.CDLL(None).socket(socket.AF_INET, socket.SOCK_STREAM, 0); return read(6)
        def beside_library(): import ctypes, tempfile; tempfile.TemporaryFile(); return read(6)
        def conflict():
            send("conflict"); logging.getLogger("call").warning(""); open("count", "r+").write("2")
        def show(*call, **options):
            with rc_node.Executor(sandbox={{"allow_network": True}}, **options) as pool: end = pool.submit(*call)
            error = end.exception()
            print(end.result() if error is None else (error.code, "idempotent=True" in error.hint))

        with rc_node.Executor(1, sandbox={{"allow_network": True}}) as pool: print(*pool.map(before, [0, 1]))
        show(after, 2, "after"); show(after, 3, "idempotent", idempotent=True)
        show(over_kept, initializer=connect); show(by_program); show(by_library)
        handler = logging.Handler(); handler.emit = lambda _: open("count", "a").write("1")
        logging.getLogger("call").addHandler(handler); show(conflict)
        show(by_socket); show(beside_library); show(read, 4, initializer=connect)
        """
        lines = self.output(code, {"count": "0", **{f"{n}.bin": 300_000 for n in range(7)}})
        refused = "('input_failed', True)"
        self.assertEqual(lines[:6], ["300000 300000", refused, "300000", refused, refused, refused])
        self.assertEqual(lines[6:], ["('conflict', True)", refused, "300000", "300000"])
        until(lambda: "conflict" in requests)
        self.assertEqual(requests, ["before", "before", "after", "idempotent", "idempotent", "kept", "conflict"])
        self.assertIn("3.bin, so it begins again", self.errors)


class Output(PoolCase):
    def test_a_restart_continues_equal_output_and_repeats_other_output_whole(self):
        code = """
        def report(n, make):
            word = make(); print("begin", word); open("%d.%s" % (n, "nib"[::-1])); print("end", word)
        pool.submit(report, 0, int).result()
        pool.submit(report, 1, time.time_ns).result()
        """
        lines = self.output(code, {"0.bin": 300_000, "1.bin": 300_000})
        word = lines[-1].split()[1]
        self.assertEqual(lines, ["begin 0", "end 0", mock.ANY, f"begin {word}", f"end {word}"])
        self.assertIn("different output", self.errors)

    def test_the_runs_of_a_killed_task_are_not_spliced(self):
        code = """
        def report(end):
            is_first = time.time() < end
            print(*(["a1", "a2", "a3"] if is_first else ["b1", "b2"]), sep="\\n")
            if is_first: time.sleep(max(end - time.time(), 1)); os.kill(os.getpid(), 9)
        pool.submit(int).result()
        pool.submit(report, time.time() + 6).result()
        """
        self.assertEqual(self.output(code), ["a1", "a2", "a3", "b1", "b2"])


class BusyCaller(PoolCase):
    options = ("--allow", "command", "--max-concurrent-tasks", "1")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        ticket = cls.client.get("/v1/invite")["ticket"]
        cls.addClassCleanup(Node(cls.home, *cls.options, name="two", ticket=ticket).stop)
        until(lambda: sum("command" in device["task_types"] for device in cls.client.devices()) == 2)

    def setUp(self):
        until(lambda: not any(device["active_tasks"] for device in self.client.devices()))

    def occupy(self, device):
        task = self.client.submit("command", {"argv": ["sleep", "600"]}, requirements={"only_devices": [device]})
        self.addCleanup(self.client.cancel, task)
        until(lambda: self.client.status(task).status == "running")
        return task

    def assert_raised_remotely(self, end):
        self.assertIn("on two:", str(end.exception(PATIENCE).__cause__))

    def test_an_exception_does_not_wait_for_other_work(self):
        self.occupy("one")
        self.assert_raised_remotely(self.executor().submit(calls.fail, "value"))
        self.assertEqual(len(self.statuses()), 1)

    def test_an_exception_does_not_wait_for_a_long_call(self):
        executor, other = self.executor(), self.occupy("two")
        until(executor.submit(calls.nap, 600).running)
        until(lambda: self.statuses() == ["running"])
        self.client.cancel(other)
        self.assert_raised_remotely(executor.submit(calls.fail, "value"))

    def test_a_second_try_is_given_up_if_the_device_becomes_busy(self):
        self.occupy("one")
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "log")
        with mock.patch.object(SecondTries, "_can_start", return_value=True), self.assertLogs("rc_node"):
            self.assert_raised_remotely(self.executor().submit(calls.log_and_fail, str(path), 0))
        self.assertEqual(path.read_text(), "two")
        until(lambda: self.statuses() == ["cancelled", "completed"])

    def test_the_exception_of_a_slow_single_call_does_not_take_twice_as_long(self):
        other = self.occupy("one")
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "log")
        end = self.executor().submit(calls.log_and_fail, str(path), 3)
        until(lambda: self.statuses() == ["running"])
        self.client.cancel(other)
        self.assert_raised_remotely(end)


if __name__ == "__main__":
    unittest.main()
