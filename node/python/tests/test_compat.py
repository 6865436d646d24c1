"""Programs and stored results of earlier releases. `.ci/run programs` runs the releases' own tests, too."""

import base64
import pickle
import unittest

from retire_cluster.tasks import TaskResult
from test_pool import PoolCase


class FirstPackage(PoolCase):
    def test_the_stored_result_of_a_handler(self):
        reports = {
            ("value", 0, 0.1, pickle.dumps({"v": 4})): ("completed", {"v": 4}, ""),
            ("error", 0, 0.1, (None, "KeyError: 1", "Traceback")): ("failed", None, "KeyError: 1"),
            ("unfit", "module", "numpy"): ("failed", None, "one cannot run this: no module 'numpy'"),
        }
        for report, expected in reports.items():
            line = base64.b64encode(pickle.dumps(report)).decode()
            for way in ("", "| base64 -d > rc-results"):
                payload = {"command": f"echo rc-python 1; echo {line} {way}", "shell": True, "out": ["rc-results"]}
                read = TaskResult.read(self.client, self.client.wait(self.client.submit("command", payload)))
                self.assertEqual((read.status.value, read.result_data, read.error_message), expected)


if __name__ == "__main__":
    unittest.main()
