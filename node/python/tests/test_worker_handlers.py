"""Handlers that behave like real code: they fail, are cancelled, need other tasks, and differ between devices."""

import json
import os
import subprocess
import traceback
from dataclasses import dataclass

import rc_node
from support import PATIENCE, Node
from test_worker import WorkerCase, until

SCRIPT = """
from __future__ import annotations
import asyncio, multiprocessing, os, sys, time
from dataclasses import dataclass
import rc_node
import neighbour

worker = rc_node.Worker(writable=neighbour.WRITABLE)
client = rc_node.Client()
calls = []

def note(line):
    with open(os.path.join(neighbour.WRITABLE, "ledger"), "a") as ledger:
        ledger.write(line + "\\n")

@worker.task
def describe(payload):
    calls.append(payload)
    return eval(payload)

@worker.task
def bill(payload):
    note("billed")
    exec(payload)

@worker.task
def linger(payload):
    try:
        note("began")
        time.sleep(600) if payload == "alone" else client.call("sleep", {"duration": 600}, name=payload)
    finally:
        note(f"cleaned {len(client.put_blob(b'saved'))}")

@worker.task
async def linger_async(payload):
    try:
        note("began")
        await asyncio.sleep(600) if payload == "awaits" else time.sleep(600)
    finally:
        await asyncio.sleep(0)
        note("cleaned")

@worker.task
def count_down(depth):
    return 0 if depth == 0 else 1 + client.call("count_down", depth - 1)

@worker.task
async def album(blobs):
    async with rc_node.AsyncClient() as aio:
        parts = await asyncio.gather(*(aio.call("reverse", blob) for blob in blobs))
        rc_node.report_progress(90, "packing")
        return await aio.put_blob(b"".join([await aio.get_blob(part) for part in parts]))

@worker.task
def reverse(blob):
    return client.put_blob(client.get_blob(blob)[::-1])

@dataclass
class Resize:
    width: int
    if neighbour.ANSWER > 42:
        quality: int = 80

@dataclass
class Thumbnail:
    pixels: int

@worker.task
def only_annotated(job: Resize):
    return job.width if "as_field" in job else job["width"]

@worker.task(payload=Resize)
def resize(job: Resize) -> Thumbnail:
    if job.width > neighbour.ANSWER:
        raise rc_node.InvalidPayload("too wide")
    return Thumbnail(job.width**2)

def use_client_in_child():
    with multiprocessing.get_context("fork").Pool(1) as pool:
        return pool.apply(eval, ["__import__('rc_node').Client().call('echo')"])

worker.serve()
"""


@dataclass
class Resize:
    width: int
    quality: int = 90


@dataclass
class Thumbnail:
    pixels: int


class HandlerCase(WorkerCase):
    script = SCRIPT
    # A parent that kept its slot would wait for ever.
    node_options = ("--max-concurrent-tasks", "1")

    def setUp(self):
        super().setUp()
        self.books = self.top / "books"
        self.books.mkdir()
        self.books.chmod(0o777)
        self.write_version(42)

    def write_version(self, answer):
        self.write_neighbour(answer=answer, writable=str(self.books))

    def ledger(self):
        return (self.books / "ledger").read_text().splitlines() if (self.books / "ledger").exists() else []

    def value(self, task_type, payload):
        return self.client.result(self.client.submit(task_type, payload), timeout=PATIENCE)

    def cancel_when_begun(self, task_type, payload):
        (self.books / "ledger").unlink(missing_ok=True)
        task = self.client.submit(task_type, payload)
        until(self.ledger)
        self.client.cancel(task)
        self.assertEqual(self.client.wait(task, PATIENCE).status, "cancelled")


class Failures(HandlerCase):
    def test_no_failure_repeats_an_effect(self):
        failures = ["import makes_the_receipt", "raise MemoryError", "os._exit(127)", "os._exit(137)", "os.abort()"]
        with self.worker("worker.py"), self.worker("worker.py", node=self.stock):
            for count, code in enumerate(failures, 1):
                self.assertEqual(self.failure("bill", code).code, "task_error", code)
                self.assertEqual(len(self.ledger()), count, code)

            printed = "print('sh: 1: python3: not found\\nKilled\\nMemoryError')"
            self.assertIsNone(self.value("bill", printed))

    def test_an_exception_keeps_the_process_and_reaches_the_caller(self):
        with self.worker("worker.py"):
            error = self.failure("describe", "print('x' * 100_000) or 1 / 0")
            self.assertEqual(self.value("describe", "len(calls)"), 2)

            words = self.stock.command("submit", "describe", "--payload", '"1 / 0"', "--wait")
            line = subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE)
            self.assertEqual((line.returncode, line.stdout), (1, ""))
            self.assertIn("in describe\n", line.stderr)

            self.assertIn("without a result", str(self.failure("describe", "os._exit(0)")))
            self.assertEqual(self.value("describe", "len(calls)"), 1)

        self.assertRegex(error.traceback, r'^Traceback.*\n  File ".*worker.py", line \d+, in describe\n')
        self.assertIn(error.traceback, "".join(traceback.format_exception(type(error), error, None)))

    def test_a_cancel_runs_finally(self):
        with self.worker("worker.py"):
            self.cancel_when_begun("linger", "alone")
            self.assertIn("cleaned 64", self.ledger())

            for way in ["awaits", "blocks"]:
                self.cancel_when_begun("linger_async", way)
                self.assertEqual(self.ledger(), ["began", "cleaned"], way)

    def test_a_call_says_that_its_worker_has_stopped(self):
        with self.worker("worker.py"):
            pass

        task = self.client.submit("describe", "7")
        with self.assertLogs("rc_node") as logs, self.assertRaises(rc_node.StillRunning):
            self.client.wait(task, timeout=4)
        self.assertRegex(logs.output[0], f"the worker of describe on {self.host.name} has stopped; to start one")

        line = subprocess.run(self.stock.command("submit", "reverse"), capture_output=True, text=True, timeout=PATIENCE)
        self.assertIn("has stopped; to start one", line.stderr)
        self.client.cancel(line.stdout.strip())

        with self.worker("worker.py"):
            self.assertEqual(self.client.result(task, timeout=PATIENCE), 7)


class Subtasks(HandlerCase):
    def test_waiting_parents_leave_the_only_slot_to_their_subtasks(self):
        with self.worker("worker.py"):
            self.assertEqual(self.value("count_down", 3), 3)
            self.assertEqual(self.value("describe", "client.map('count_down', [1, 0])"), [1, 0])

    def test_blobs_and_progress(self):
        large = os.urandom(1 << 20)
        blobs = [self.client.put_blob(content) for content in (b"a\nb", b"", large)]

        with self.worker("worker.py"):
            task = self.client.submit("album", blobs)
            self.assertEqual(self.client.get_blob(self.client.result(task, PATIENCE)), b"b\na" + large[::-1])

            task = self.client.submit("describe", "rc_node.report_progress(40, 'sorting') or time.sleep(600)")
            progress = next(line.raw for line in self.client.logs(task) if line.event == "progress")
            self.client.cancel(task)
        self.assertEqual((progress["percent"], progress["text"]), (40, "sorting"))

    def test_a_cancelled_parent_takes_its_subtask_along(self):
        def subtasks():
            return [task["status"] for task in self.client.tasks(type="sleep")]

        with self.worker("worker.py"):
            parent = self.client.submit("linger", "child")
            until(lambda: subtasks() == ["running"])
            self.client.cancel(parent)
            until(lambda: subtasks() == ["cancelled"])

    def test_a_refusal_says_why_and_spoils_no_later_request(self):
        foreign = self.client.submit("echo")
        with self.worker("worker.py"):
            for code, expected in [
                ("client.call('python_eval', {'expression': '1 / 0'})", "TaskFailed: .*ZeroDivisionError"),
                ("client.call('echo', priorty=1)", "RequestRefused: .*priorty"),
                (f"client.cancel({foreign!r})", "only the tasks that it has submitted"),
                ("client.get_blob('nonsense')", "not the hash of a blob"),
                ("client.devices()", "a handler cannot use GET /v1/peers"),
                ("use_client_in_child()", "a child process of a handler cannot reach the node"),
            ]:
                self.assertRegex(str(self.failure("describe", code)), expected)
            self.assertEqual(self.value("describe", "client.get_blob(client.put_blob(b'ok')).decode()"), "ok")


class Versions(HandlerCase):
    def fingerprints(self):
        line = self.stock.command("task", "types", "-o", "json")
        rows = json.loads(subprocess.run(line, capture_output=True, check=True).stdout)
        return next(row["fingerprints"] for row in rows if row["task_type"] == "resize")

    def test_an_outdated_device_eats_no_job(self):
        with self.worker("worker.py", node=self.stock):
            # This keeps a process with the old code.
            self.assertEqual(self.client.call("resize", {"width": 2}, returns=Thumbnail), Thumbnail(4))
            self.write_version(1042)

            with self.worker("worker.py"):
                self.assertEqual(len(set(self.fingerprints().values())), 2)
                self.assertEqual(self.value("resize", {"width": 100}), {"pixels": 10_000})

                jobs = [Resize(width) for width in range(20)]
                jobs[3] = {"width": "wrong for both"}
                once = {"retry": {"max_retries": 0}}
                results = self.client.map("resize", jobs, returns=Thumbnail, return_exceptions=True, **once)

        self.assertEqual(results.pop(3).code, "invalid_payload")
        self.assertEqual(results, [Thumbnail(width**2) for width in range(20) if width != 3])

    def test_the_same_version_gets_no_second_try(self):
        with self.worker("worker.py"), self.worker("worker.py", node=self.stock):
            self.assertEqual(len(set(self.fingerprints().values())), 1)
            error = self.failure("resize", Resize(1))

        self.assertIn("`payload.quality` is an unknown field", str(error))
        self.assertEqual(len(self.client.task(error.result.task_id)["attempts"]), 1)

    def test_an_annotation_does_not_change_the_payload(self):
        with self.worker("worker.py"):
            self.assertEqual(self.value("only_annotated", {"width": "any", "unknown": 1}), "any")
            self.assertIn("@worker.task(payload=TheClass)", str(self.failure("only_annotated", {"as_field": 1})))

    def test_a_failure_ends_a_map(self):
        with self.assertRaisesRegex(rc_node.TaskFailed, "`result.pixels` is missing"):
            self.client.map("sleep", [{"duration": 0}, {"duration": 600}], returns=Thumbnail)

        until(lambda: sorted(task["status"] for task in self.client.tasks(type="sleep")) == ["cancelled", "completed"])

    def test_a_configured_program_rejects_with_a_line(self):
        ticket = self.client.get("/v1/invite")["ticket"]
        scripts = {"old": """echo '{"invalid_payload": "no quality"}' >&2; exit 1""", "new": "echo 7"}
        for name, script in scripts.items():
            (self.top / f"{name}.sh").write_text(script)
            (self.top / f"{name}.toml").write_text(f'[handlers.shrink]\ncommand = ["sh", "{name}.sh"]')
            node = Node(self.top, "--config", str(self.top / f"{name}.toml"), name=name, ticket=ticket)
            self.addCleanup(node.kill)
            if name == "old":
                old_client = node.client()
                self.addCleanup(old_client.close)
                until(lambda: self.offering("shrink"))
                self.assertIn("invalid_payload: no quality", str(self.failure("shrink")))

        until(lambda: sum("shrink" in device["task_types"] for device in old_client.devices()) == 2)
        self.assertEqual(old_client.map("shrink", [{}] * 8), [7] * 8)
