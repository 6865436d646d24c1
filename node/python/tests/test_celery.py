"""The Celery application of the manual with a real Redis; its tasks run on the cluster."""

import os
import re
import signal
import subprocess
import sys
import time
import unittest
from pathlib import Path

from support import PATIENCE, NodeCase, environment, needs

HERE = Path(__file__).parent
MANUAL = HERE.parents[1] / "docs/celery.md"


class Application(NodeCase):
    @classmethod
    def setUpClass(cls):
        needs("celery", "redis", "redis-server")
        super().setUpClass()
        broker = cls.home / "redis.sock"
        cls.start(["redis-server", "--port", "0", "--unixsocket", str(broker), "--save", "", "--dir", str(cls.home)])
        code = re.search(r"```python\n(.*?)```", MANUAL.read_text(), re.DOTALL).group(1)
        (cls.home / "shop.py").write_text(code.replace("redis://localhost", f"redis+socket://{broker}"))
        while not broker.exists():
            time.sleep(0.01)
        cls.worker()
        sys.path.insert(0, str(cls.home))
        cls.addClassCleanup(sys.path.remove, str(cls.home))
        import shop

        import warehouse

        cls.shop, cls.warehouse = shop, warehouse

    @classmethod
    def start(cls, command, **options):
        with open(cls.home / f"{Path(command[0]).name}.log", "wb") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, **options)
        cls.addClassCleanup(process.wait)
        cls.addClassCleanup(process.terminate)
        return process

    @classmethod
    def worker(cls, *options):
        variables = {
            **environment(cls.home),
            "RC_NODE_DATA_DIR": str(cls.node.data),
            "CELERY_CUSTOM_WORKER_POOL": "rc_node.celery:ClusterPool",
            "PYTHONPATH": os.pathsep.join([str(cls.home), str(HERE), str(HERE.parent)]),
        }
        command = [sys.executable, "-m", "celery", "-A", "shop", "worker", "--pool", "custom", "--include", "warehouse"]
        more = ["--concurrency", "8", "--loglevel", "info", "--without-gossip", "--without-mingle", *options]
        return cls.start([*command, *more], env=variables, cwd=cls.home)

    def get(self, sent):
        return sent.get(timeout=PATIENCE)

    def test_tasks_run_on_the_cluster_and_return_to_the_backend(self):
        tasks = self.warehouse
        # All are sent before the first result is awaited.
        sent = [
            self.shop.fingerprint.delay("größer", rounds=1),
            tasks.where.delay(),
            (tasks.multiply.s(2, 3) | tasks.multiply.s(7)).delay(),
        ]
        digest, task_id, product = map(self.get, sent)
        self.assertEqual((digest, product), (self.shop.fingerprint("größer", rounds=1), 42))
        self.assertEqual(self.client.task(task_id)["extra"]["name"], "special")

    def test_retries(self):
        tasks = self.warehouse
        second, never, automatic = tasks.order.delay(1), tasks.order.delay(9), tasks.restock.delay()
        self.assertEqual((self.get(second), self.get(automatic)), (1, "full"))
        with self.assertRaisesRegex(tasks.OutOfStock, "try 1"):
            self.get(never)

    def running(self):
        """The task on the cluster that runs `nap`. An earlier one may only find out which modules are missing."""
        while True:
            for task in self.client.tasks("running"):
                if any(b"asleep" in line.data for line in self.client.logs(task["task_id"], follow=False)):
                    return task["task_id"]
            time.sleep(0.05)

    def test_a_revoked_task_ends(self):
        sent = self.warehouse.nap.delay(600)
        task_id = self.running()
        sent.revoke(terminate=True)
        with self.assertRaises(Exception) as caught:
            self.get(sent)
        self.assertEqual(type(caught.exception).__name__, "TaskRevokedError")
        self.assertEqual(self.client.wait(task_id, PATIENCE).status, "cancelled")
        self.assertEqual(sent.state, "REVOKED")

    def test_a_worker_that_is_killed_returns_its_tasks(self):
        worker = self.worker("--queues", "other", "--hostname", "other")
        self.warehouse.nap.apply_async([600], queue="other")
        task_id = self.running()
        worker.send_signal(signal.SIGQUIT)
        worker.wait(PATIENCE)
        self.assertEqual(self.client.wait(task_id, PATIENCE).status, "cancelled")
        with self.shop.app.connection_for_read() as connection:
            self.assertIsNotNone(connection.SimpleQueue("other").get(timeout=PATIENCE))

    def test_time_limits_and_errors(self):
        nap = self.warehouse.nap
        soft, hard = nap.apply_async([600], soft_time_limit=0.2), nap.apply_async([600], time_limit=0.2)
        forward = self.warehouse.forward.delay()
        self.assertEqual(self.get(soft), "woken")
        with self.assertRaises(Exception) as caught:
            self.get(hard)
        self.assertEqual(type(caught.exception).__name__, "TimeLimitExceeded")
        with self.assertRaisesRegex(RuntimeError, "chain"):
            self.get(forward)


if __name__ == "__main__":
    unittest.main()
