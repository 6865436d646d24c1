"""Real Celery workers of the application in `celery_project`, each with a Redis of its own."""

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from support import PATIENCE, SOURCES, environment, needs

if needs("celery", "redis", "redis-server"):
    from celery import Celery, signals

PROJECT = Path(__file__).with_name("celery_project")
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
#: The ids of the tasks that the tests have sent, by broker.
SENT = {}


@signals.before_task_publish.connect
def count_sent(headers, **_):
    from celery import current_app

    SENT.setdefault(current_app.conf.broker_url, []).append(headers["id"])


def until(condition, why=str):
    """Waits until a condition holds. The limit only keeps a failure from hanging."""
    end = time.monotonic() + 4 * PATIENCE
    while not (value := condition()):
        if time.monotonic() > end:
            raise AssertionError(f"the condition never held: {why()}")
        time.sleep(0.05)
    return value


class WorkerRig:
    """A worker with the prefork pool, or with the cluster's if a node is given."""

    def __init__(self, cleanup, node=None, *options, project=PROJECT, app="store.app", command=None):
        directory = tempfile.TemporaryDirectory(prefix="rc-py-")
        cleanup(directory.cleanup)
        self.cleanup, self.home, self.project = cleanup, Path(directory.name), project
        socket = self.home / "redis.sock"
        redis = ["redis-server", "--port", "0", "--unixsocket", str(socket), "--requirepass", "s3cret"]
        self.run([*redis, "--save", "", "--dir", str(self.home)])
        until(socket.exists)
        self.url = f"redis+socket://:s3cret@{socket}"
        self.app = Celery("tests", broker=self.url, backend=self.url, accept_content=["json", "pickle"])
        cleanup(self.app.close)
        # The tests ask for results. A subscription would outlive its Redis.
        for name in ("on_task_call", "add_pending_result", "remove_pending_result"):
            setattr(self.app.backend, name, lambda *_, **__: None)
        self.variables = {
            **environment(self.home),
            **{"BROKER": self.url, "JOURNAL": str(self.home / "journal"), "REGION": "north", "PAYMENT_TOKEN": "s3cret"},
            **{"C_FORCE_ROOT": "1", "PYTHONPATH": str(SOURCES), "PYTHONIOENCODING": "utf-8"},
        }
        pool = ["--pool", "prefork"]
        if node is not None:
            pool = ["--pool", "custom"]
            self.variables.update(RC_NODE_DATA_DIR=str(node.data), CELERY_CUSTOM_WORKER_POOL="rc_node.celery:Pool")
        self.command = [sys.executable, *(command or ["-m", "celery", "-A", app]), "worker", *pool]
        self.command += ["--loglevel=info", "--queues=celery,side", "--hostname=w@h", "--concurrency=6"]
        self.command += ["--without-gossip", "--without-mingle", *options]
        (self.home / "journal").touch()
        self.start()

    def run(self, command, **options):
        with open(self.home / "log", "ab") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, **options)
        self.cleanup(process.wait)
        self.cleanup(process.kill)
        return process

    def start(self):
        self.process = self.run(self.command, env=self.variables, cwd=self.project)

    def log(self):
        return (self.home / "log").read_text("utf-8")

    def wait(self, condition):
        def holds():
            assert self.process.poll() is None, f"the worker has ended: {self.log()[-3000:]}"
            return condition()

        return until(holds, lambda: self.log()[-3000:])

    def task(self, name, /, *args, **kwargs):
        """The signature of a task; names without a module are those of `store.tasks`."""
        self.app.set_current()
        is_whole = "." in name or name.startswith(("dies", "waits", "renamed", "counter"))
        return self.app.signature(name if is_whole else f"store.tasks.{name}", args, kwargs)

    def meta(self, task_id):
        return self.app.backend.get_task_meta(task_id, cache=False)

    def reach(self, task_id, *states):
        """Waits until a task has one of these states, by default until it has ended; returns its state and result."""
        wanted = states or ("SUCCESS", "FAILURE", "REVOKED")
        meta = self.wait(lambda: (meta := self.meta(task_id))["status"] in wanted and meta)
        return meta["status"], meta["result"]

    def journal(self):
        text = (self.home / "journal").read_text()
        return [json.loads(line) for line in text.split("\n")[:-1]]

    def runs(self, task_id, message):
        return sum(entry[:2] == [task_id, "log"] and entry[4] == message for entry in self.journal())

    def unfinished(self):
        """The messages, also of other tasks, whose tasks have not ended."""
        journal = self.journal()
        sent = Counter(SENT.get(self.url, [])) + Counter(entry[0] for entry in journal if entry[1] == "published")
        return sent - Counter(entry[0] for entry in journal if entry[1] in ("postrun", "killed"))

    def finish(self):
        """Waits for all tasks and ends the worker, so that the journal is complete."""
        until(lambda: not self.unfinished(), lambda: [e for e in self.journal() if e[0] in self.unfinished()])
        self.process.terminate()
        self.process.wait(PATIENCE)
        return self


def plain(value):
    """A value as text, without what differs from run to run."""
    text = UUID.sub("ID", value if isinstance(value, str) else json.dumps(value, default=repr, sort_keys=True))
    text = re.sub(r"x{100,}", lambda found: f"{len(found[0])} x", text)
    text = re.sub(r"0x[0-9a-f]+|\"pid\": \d+|in [\d.e-]+s:", "…", text)
    text = re.sub(r"( Job: \d+| on one)\.", ".", text)
    return re.sub(rf"[^\s\"]*{os.sep}(store{os.sep}tasks.py)", r"\1", text)
