"""Programs and stored results of earlier releases."""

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

    def test_top_level_objects_that_cannot_be_pickled(self):
        code = """
        import logging, socket, sqlite3
        memory, file = sqlite3.connect(":memory:"), sqlite3.connect("a.db", isolation_level=None)
        cursor = file.cursor()
        log = logging.Logger("own", logging.INFO)
        class Link:
            ends = socket.socketpair()
        def rows(): return [db.execute("select count(*) from t").fetchone()[0] for db in (memory, file, cursor)]
        def others(): return log.level, Link.ends[0].send(b"ab")
        for statement in ("create table t(n)", "insert into t values(1)"):
            memory.execute(statement); file.execute(statement)
            print(pool.submit(rows).result())
        print(pool.submit(others).result())
        """
        self.assertEqual(self.output(code), ["[0, 0, 0]", "[1, 1, 1]", "(20, 2)"])
        self.assertEqual([line.split()[0] for line in self.errors.splitlines()], ["cursor", "Link", "log"])


if __name__ == "__main__":
    unittest.main()
