"""Worker scripts, which offer their handlers to the cluster, and the example that Retire-Cluster's document names."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import contextmanager
from pathlib import Path

import rc_node
from support import PATIENCE, SOURCES, cluster, environment

EXAMPLES = SOURCES.parents[1] / "examples"
# A node that runs as root starts handlers as another user, who may not be able to read this Python.
PYTHON = shutil.which("python3", path="/usr/local/bin:/usr/bin") if os.geteuid() == 0 else sys.executable

SCRIPT = """
import asyncio, multiprocessing, os, sys, time
import rc_node
import neighbour

print("loading", flush=True)
worker = rc_node.Worker(env={"COLOUR": "green"}, files=neighbour.FILES, writable=neighbour.WRITABLE)
calls = []

@worker.task
def describe(payload):
    print("describing")
    calls.append(payload)
    return {"calls": len(calls), "answer": neighbour.ANSWER, "colour": os.environ["COLOUR"], "args": sys.argv[1:],
            "notes": open("notes.txt").read(), "payload": payload}

@worker.task("evaluate")
async def evaluate_later(payload):
    await asyncio.sleep(0)
    return eval(payload)

@worker.task
def use_pool(payload):
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        return pool.apply(abs, [payload])

@worker.task(timeout=1)
def hang(payload):
    time.sleep(600)

@worker.task(memory_bytes=100 << 20)
def hoard(payload):
    return len(b"x" * (400 << 20))

@worker.task
def wait_if_first(payload):
    if sys.argv[1:] == ["first"]:
        print("waiting")
        time.sleep(600)
    return sys.argv[1:]

worker.serve()
print("stopped")
"""


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError("the condition never held")
        time.sleep(0.05)


class WorkerCase(unittest.TestCase):
    """Two nodes, and a folder with a worker script."""

    script = SCRIPT
    node_options = ()

    @classmethod
    def setUpClass(cls):
        # These nodes do not allow commands.
        nodes = cluster(2, *cls.node_options)
        cls.stock, cls.host = nodes.__enter__()
        cls.addClassCleanup(nodes.__exit__, None, None, None)
        cls.client = cls.stock.client()
        cls.addClassCleanup(cls.client.close)

    def setUp(self):
        self.top = Path(tempfile.mkdtemp(prefix="rc-worker-"))
        self.addCleanup(shutil.rmtree, self.top)
        self.top.chmod(0o755)
        shutil.copytree(SOURCES / "rc_node", self.top / "packages/rc_node")
        shutil.copytree(SOURCES / "retire_cluster", self.top / "packages/retire_cluster")

        self.folder = self.top / "my app"
        self.folder.mkdir()
        (self.folder / "worker.py").write_text(self.script)
        self.write_neighbour()
        (self.folder / "notes.txt").write_text("beside the script")

    def write_neighbour(self, answer=42, files=(), writable=(), line=""):
        lines = [f"ANSWER = {answer}", f"FILES = {files!r}", f"WRITABLE = {writable!r}", line]
        (self.folder / "neighbour.py").write_text("\n".join(lines))

    def skip_without_sandbox(self):
        if not any(device["sandbox_level"] for device in self.client.devices()):
            self.skipTest("this machine has no sandbox")

    def start(self, *words, data=None, home=None):
        variables = environment(home or self.top / "home")
        variables |= {"PYTHONPATH": str(self.top / "packages"), "RC_NODE_DATA_DIR": str(data or self.host.data)}
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        return subprocess.Popen([PYTHON, *words], cwd=self.folder, env=variables, **pipes)

    def offering(self, task_type):
        return [device["name"] for device in self.client.devices() if task_type in device["task_types"]]

    @contextmanager
    def worker(self, *words, task_type="describe", node=None, home=None):
        name = (node or self.host).name
        with self.start(*words, data=node and node.data, home=home) as process:
            try:
                said = process.stderr.readline()
                if not said.startswith("offering "):
                    self.fail(said + process.communicate(timeout=PATIENCE)[1])
                until(lambda: name in self.offering(task_type))
                yield process
            finally:
                process.kill()
        until(lambda: name not in self.offering(task_type))

    def refusal(self, *words, data=None):
        with self.start(*words, data=data) as process:
            said = process.communicate(timeout=PATIENCE)[1]
        self.assertEqual(process.returncode, 1, said)
        return said

    def failure(self, task_type, payload=None):
        with self.assertRaises(rc_node.TaskFailed) as failed:
            self.client.call(task_type, payload, retry={"max_retries": 0})
        return failed.exception


class Workers(WorkerCase):
    def test_another_device_submits_to_a_warm_process_of_the_script(self):
        with self.worker("worker.py", "an argument") as process:
            first = self.client.wait(self.client.submit("describe", {"big": 2**64 - 1, "text": "ü\n"}))
            second = self.client.call("describe")

            process.send_signal(signal.SIGINT)
            self.assertEqual(process.communicate(timeout=PATIENCE), ("loading\nstopped\n", ""))
            self.assertEqual(process.returncode, 0)

        expected = {"calls": 1, "answer": 42, "colour": "green", "args": ["an argument"], "notes": "beside the script"}
        self.assertEqual(first.value, {**expected, "payload": {"big": 2**64 - 1, "text": "ü\n"}})
        self.assertEqual((first.device, first.stderr), (self.host.name, b"loading\ndescribing\n"))
        self.assertEqual(second["calls"], 2)

    def test_a_failure_ends_one_task_and_says_why(self):
        with self.worker("-m", "worker"):
            self.assertIn("ZeroDivisionError: division by zero", str(self.failure("evaluate", "1 / 0")))
            self.assertIn(
                "ValueError: two lines", str(self.failure("evaluate", r"exec('raise ValueError(\'two\\nlines\')')"))
            )
            self.assertIn("cannot be written as JSON", str(self.failure("evaluate", "{1, 2}")))
            self.assertIn("SystemExit", str(self.failure("evaluate", "sys.exit()")))
            self.assertRegex(str(self.failure("evaluate", "os.environ['KEY']")), r"KeyError: 'KEY' .*Worker\(env=")
            self.assertIn("returned a result longer than", str(self.failure("evaluate", "'x' * (17 << 20)")))
            self.assertEqual(len(self.client.call("evaluate", "'x' * (5 << 20)")), 5 << 20)

            late = self.failure("hang")
            self.assertEqual(late.code, "timeout_error")
            self.assertIn("set by its worker", str(late))
            self.assertRegex(str(self.failure("hoard")), "(?i)memory")
            self.assertEqual(self.client.call("evaluate", "6 * 7"), 42)

    def test_a_handler_starts_processes_that_import_the_script(self):
        with self.worker("worker.py"):
            self.assertEqual(self.client.result(self.client.submit("use_pool", -7), timeout=PATIENCE), 7)

    def test_the_end_of_another_worker_leaves_a_process_warm(self):
        with self.worker("worker.py"):
            self.client.call("describe")
            with self.worker(
                str(shutil.copy(EXAMPLES / "handlers/worker.py", self.folder / "other.py")), task_type="words"
            ):
                pass
            self.assertEqual(self.client.call("describe")["calls"], 2)

    def test_a_worker_that_is_started_again_runs_the_new_code(self):
        with self.worker("worker.py"):
            self.assertEqual(self.client.call("describe")["answer"], 42)
        self.write_neighbour(answer=1042)
        with self.worker("worker.py"):
            self.assertEqual(self.client.call("describe")["answer"], 1042)

    def test_the_task_of_a_killed_worker_moves_to_another(self):
        with self.worker("worker.py", "first"):
            task = self.client.submit("wait_if_first")
            until(lambda: self.client.status(task).status == "running")
        with self.worker("worker.py", "second", node=self.stock):
            self.assertEqual(self.client.result(task, timeout=PATIENCE), ["second"])

    def test_the_offer_outlasts_a_restart_of_the_node(self):
        with self.worker("worker.py"):
            self.host.kill()
            self.host.start()
            self.assertEqual(self.client.result(self.client.submit("evaluate", "1 + 1"), timeout=PATIENCE), 2)

    def test_the_type_of_a_stopped_worker_is_no_program_after_a_restart_of_the_node(self):
        script = "import rc_node\nworker = rc_node.Worker()\nworker.task('uname')(len)\nworker.serve()"
        (self.folder / "namesake.py").write_text(script)
        with self.worker("namesake.py", task_type="uname"):
            pass
        self.host.kill()
        self.host.start()

        line = [rc_node.program(), "submit", "--data-dir", str(self.host.data), "-o", "json", "--", "uname"]
        submitted = subprocess.run(line, env=environment(self.top), capture_output=True, text=True)
        task = json.loads(submitted.stdout)
        self.client.cancel(task["task_id"])

        self.assertEqual(task["cause"]["code"], "worker_stopped")

    def test_a_script_in_the_home_directory_does_not_open_it(self):
        with self.worker("worker.py", home=self.folder):
            self.skip_without_sandbox()
            self.assertEqual(self.client.call("evaluate", "neighbour.ANSWER"), 42)
            reading = f"open({str(self.folder / 'notes.txt')!r}).read()"
            self.assertRegex(str(self.failure("evaluate", reading)), "FileNotFoundError|PermissionError")

    def test_a_handler_reads_and_writes_the_listed_files_also_below_the_tilde(self):
        home = self.top / "home"
        (home / "results").mkdir(parents=True)
        (home / "results").chmod(0o777)
        (home / "model.txt").write_text("weights")
        self.write_neighbour(files=["~/model.txt"], writable="~/results")

        with self.worker("worker.py"):
            copy = (
                "open(os.path.expanduser('~/results/copy'), 'w').write(open(os.path.expanduser('~/model.txt')).read())"
            )
            self.assertEqual(self.client.call("evaluate", copy), 7)
            self.assertEqual((home / "results/copy").read_text(), "weights")

            self.skip_without_sandbox()
            for path in [home / "model.txt", "beside.txt"]:
                self.assertIn("Worker(writable=", str(self.failure("evaluate", f"open({str(path)!r}, 'w')")))

    def test_a_script_that_fails_only_in_its_second_run_says_so(self):
        self.write_neighbour(line="import os; os.environ['RC_NODE_DATA_DIR']")
        with self.worker("worker.py"):
            self.assertRegex(str(self.failure("describe")), r"before serve\(\) .*KeyError.*Worker\(env=")

    def test_a_script_without_serve_warns(self):
        (self.folder / "idle.py").write_text("import rc_node\nrc_node.Worker().task('a')(lambda payload: 1)")
        with self.start("idle.py") as process:
            self.assertIn("does not call serve()", process.communicate(timeout=PATIENCE)[1])

    def test_mistakes_are_refused_at_the_start(self):
        self.assertIn("no node runs here", self.refusal("worker.py", data=self.top / "nothing"))
        with self.worker("worker.py"):
            self.assertIn("is offered by another worker on this device", self.refusal("worker.py"))

        for lines, expected in [
            ("", "`handlers` is empty"),
            ("worker.task('echo')(len)", "`handlers.echo` is a built-in task type"),
            ("worker.task(lambda payload: 1)", "`handlers.<lambda>` is not a valid name"),
            ("worker.task('add')(lambda x, y: x + y)", "must be a function with one argument"),
            ("worker.task('a', timeout=0)(len)", "must be above 0"),
            ("worker.task('a')(len); worker.task('a')(abs)", "ValueError: a has a handler already"),
        ]:
            (self.folder / "wrong.py").write_text(f"import rc_node\nworker = rc_node.Worker()\n{lines}\nworker.serve()")
            self.assertIn(expected, self.refusal("wrong.py"))
        self.assertIn("must be a script", self.refusal("-c", "import rc_node; rc_node.Worker().serve()"))

    def test_only_the_owners_socket_takes_an_offer(self):
        offer = {"handlers": {"cat": {"command": ["cat"], "warm": "1m"}}}
        with rc_node.Client(self.host.url, data_dir=self.host.data) as remote:
            self.assertTrue(remote.devices())
            with self.assertRaises(rc_node.RequestRefused) as refused:
                remote.request("POST", "/v1/handlers", offer)
        self.assertEqual(refused.exception.code, "no_such_path")

    def submit_line(self, *words):
        line = self.stock.command("submit", *words, "--wait")
        return json.loads(subprocess.run(line, capture_output=True, check=True, timeout=PATIENCE).stdout)

    def test_the_workers_of_the_manual_and_the_examples(self):
        pages = SOURCES.parent / "docs/reference/programs"
        scripts = [(EXAMPLES / "handlers/worker.py").read_text()]
        for page in ["task-types.md", "retire-cluster.md"]:
            blocks = (pages / page).read_text().split("```")
            scripts += [block.removeprefix("python\n") for block in blocks[1::2] if ".serve()" in block]
        self.assertEqual(len(scripts), 3)

        for script in scripts:
            (self.folder / "example.py").write_text(script)
            with self.worker("example.py", task_type="words"):
                self.assertEqual(self.submit_line("words", "-p", "text=old phones still work"), {"words": 4})


class TaskExecutionExample(unittest.TestCase):
    def test_it_runs_without_a_cluster(self):
        with tempfile.TemporaryDirectory() as home:
            variables = {**environment(home), "PYTHONPATH": str(SOURCES), "RC_NODE_PROGRAM": rc_node.program()}
            example = [sys.executable, "-B", EXAMPLES / "task_execution_example.py"]
            done = subprocess.run(example, env=variables, capture_output=True, text=True, timeout=5 * PATIENCE)

        self.assertEqual((done.returncode, done.stderr), (0, ""))
        expected = [
            "handler: 4 words",
            "requirements: one core is enough for 4294967296",
            "requirements: a task for 4000 cores stays pending",
            "priorities: submitted low first, started urgent, normal, low",
            "batch: 5 of 5 completed, [1, 4, 9, 16, 25]",
            "chain: ROSES ARE RED",
            "bridge: 3 words",
            "hook: submitted",
            "hook: started",
            "hook: completed with {'message': 'Hello'}",
        ]
        self.assertEqual(done.stdout.splitlines(), expected)
