"""The messages for the examples that read from a broker, and the tasks that must come of them."""

import hashlib
import random
import subprocess
import sys

from support import PATIENCE, SOURCES, NodeCase, environment

# Equal messages are different events. A tombstone has no value.
VALUES = [b"same", b"same", None, "ü{{x}}\0".encode(), b"x" * 500_000, *map(random.Random(1).randbytes, range(1, 8))]
CONTEXTS = [f"00-{number:032x}-00f067aa0ba902b7-01" for number in range(1, 8)]
HEADERS = [{}, {}, *({"traceparent": it} for it in [*CONTEXTS, "a\r\nb", b"\xff", None])]
MESSAGES = list(zip(VALUES, HEADERS))


class ConsumerCase(NodeCase):
    def start(self, *command, **variables):
        """Starts a process that ends with the test."""
        with open(self.home / "said", "ab") as said:
            variables = {**environment(self.home), **variables}
            process = subprocess.Popen(command, env=variables, cwd=self.home, stdout=said, stderr=said)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def said(self):
        return (self.home / "said").read_text("utf-8", "replace")

    def consume(self, *arguments):
        variables = {"PYTHONPATH": str(SOURCES), "RC_NODE_DATA_DIR": str(self.node.data)}
        return self.start(sys.executable, *arguments, "sh", "-c", "sha256sum; echo $RC_TRACEPARENT", **variables)

    def assert_one_task_for_each_message(self, messages=MESSAGES):
        found = []
        for task in self.client.tasks(limit=1000):
            output = self.client.result(task["task_id"], PATIENCE)["stdout"]
            labels = (self.client.task(task["task_id"]).get("extra") or {}).get("labels", {})
            found.append((output[:64], context := labels.get("rc-traceparent")))
            if context:
                self.assertEqual([task["trace_id"], output.split()[-1][3:35]], [context[3:35]] * 2)

        sent = [(hashlib.sha256(value or b"").hexdigest(), headers.get("traceparent")) for value, headers in messages]
        self.assertCountEqual(found, [(digest, trace if trace in CONTEXTS else None) for digest, trace in sent])
        self.assertIn(r"the traceparent b'\xff' is invalid", self.said())
