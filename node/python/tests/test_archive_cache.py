"""The archives of packages that one run leaves for the next."""

import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

from rc_node._pool import _archive_cache


class ArchiveCache(unittest.TestCase):
    def setUp(self):
        home = tempfile.TemporaryDirectory()
        self.addCleanup(home.cleanup)
        self.data = Path(home.name)
        self.source = self.data / "module.py"
        self.source.write_text("first")
        self.packed = 0

    def archive(self, recipe="plain", seconds_later=10):
        def pack():
            self.packed += 1
            return self.source.read_bytes()

        with mock.patch("time.time_ns", return_value=self.source.stat().st_ctime_ns + seconds_later * 10**9):
            return _archive_cache.cached(self.data, recipe, [str(self.source)], pack)

    def kept(self):
        return list(self.data.glob("python-archives/*"))

    def test_a_package_is_packed_once_until_it_changes(self):
        self.assertEqual([self.archive(), self.archive(), self.packed], [b"first", b"first", 1])

        time.sleep(0.02)
        self.source.write_text("other")
        self.assertEqual([self.archive(), self.packed], [b"other", 2])

    def test_a_file_that_has_just_changed_is_not_remembered(self):
        self.assertEqual([self.archive(seconds_later=1), self.kept()], [b"first", []])

    def test_a_damaged_archive_is_packed_again(self):
        self.archive()
        [file] = self.kept()
        whole = file.read_bytes()
        for damaged in (b"", whole[:4], whole[:-1], bytes(4), bytes(len(whole))):
            file.write_bytes(damaged)
            self.assertEqual(self.archive(), b"first")

    def test_only_a_few_archives_stay(self):
        for recipe in range(20):
            self.archive(recipe)
        self.assertEqual(len(self.kept()), 8)


if __name__ == "__main__":
    unittest.main()
