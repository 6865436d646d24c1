"""`CeleryIntegration` with Celery itself, where it is installed; no broker is needed."""

import unittest

from retire_cluster.tasks import executor, task_registry
from retire_cluster.tasks.integrations import CeleryIntegration
from support import PATIENCE, NodeCase, needs


class Integrations(NodeCase):
    def test_celery_tasks_run_on_the_cluster(self):
        needs("celery")
        from celery.contrib.testing.worker import start_worker

        celery = CeleryIntegration(self.client)
        celery.initialize("memory://", "cache+memory://")
        task = celery.submit_task("echo", {"text": "Grüße"})
        executor.register_handler("of_the_sender", len)
        sent = celery.submit_task("of_the_sender", {"a": 1, "b": 2})
        task_registry.unregister("of_the_sender")
        own, failing = (celery.submit_task(kind, {"b": 1, "a": 2}) for kind in ("of_the_worker", "failing"))
        executor.register_handler("of_the_worker", sorted)
        executor.register_handler("failing", int)
        with start_worker(celery.app, pool="threads", concurrency=4, perform_ping_check=False):
            values = [celery.get_result(one, timeout=PATIENCE) for one in (task, sent, own)]
            self.assertEqual(values, [{"text": "Grüße"}, 2, ["a", "b"]])
            with self.assertRaisesRegex(Exception, r"TypeError: int\(\)"):
                celery.get_result(failing, timeout=PATIENCE)


if __name__ == "__main__":
    unittest.main()
