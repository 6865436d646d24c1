"""The originals that Python keeps, without a node."""

import shutil
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

from rc_node._undo import RunJournal, report_lost_originals


class Originals(unittest.TestCase):
    def setUp(self):
        self.top = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.top)

    def remove_in_a_run(self, size):
        """Removes a sparse file. Returns the sizes of all originals."""
        path = self.top / "file"
        with path.open("wb") as file:
            file.truncate(size)
        with RunJournal(self.top).change(path, "unlinks"):
            path.unlink()
        return {kept.stat().st_size for kept in self.top.glob("undo/py*/0")}

    def test_a_run_keeps_more_than_a_tenth_of_the_disk(self):
        size = shutil.disk_usage(self.top).total // 5
        with self.assertLogs("rc_node") as logs:
            self.assertEqual(self.remove_in_a_run(size), {size})
        self.assertIn("undo --forget", logs.output[0])

    def test_originals_that_the_node_has_evicted_are_reported_once(self):
        self.remove_in_a_run(1)
        (self.top / "undo" / "evicted").mkdir()
        (self.top / "undo" / "evicted" / "node").write_text("2 900\n1 100\n")
        with self.assertLogs("rc_node") as logs:
            report_lost_originals(self.top)
            report_lost_originals(self.top)
        self.assertEqual(len(logs.output), 1)
        self.assertIn("so 3 originals", logs.output[0])

    def test_a_jump_of_the_clock_expires_nothing(self):
        self.remove_in_a_run(1)
        now = time.time()
        for days, is_kept in [(900, True), (906, True), (908, False)]:
            with mock.patch("time.time", return_value=now + days * 86_400):
                self.assertEqual(1 in self.remove_in_a_run(2), is_kept, days)
