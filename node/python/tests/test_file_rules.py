"""The rules for a command's files are those of the command line."""

import json
import os
import unittest
from pathlib import Path

import rc_node
from rc_node._inputs import StoreOptions, with_files
from rc_node._naming import InputNaming
from rc_node._saver import decide
from support import NodeCase

CASES = Path(__file__).resolve().parents[3] / "tests/cases"


class SharedTables(unittest.TestCase):
    def test_results(self):
        for case in json.loads((CASES / "results.json").read_text()):
            expected = case.pop("action")
            self.assertEqual(decide(**case), expected, case)

    def test_names(self):
        for case in json.loads((CASES / "names.json").read_text()):
            naming = InputNaming(case["command"], case.get("outs", []))
            placed = naming.place([(Path(path), Path(path).name) for path in case["inputs"]])
            self.assertEqual([name for names in placed for name in names], case["names"], case)

    def test_moved_inputs(self):
        for command, path, cwd, expected in json.loads((CASES / "moved.json").read_text()):
            self.assertEqual(InputNaming(command).redirected(command, Path(path), cwd), expected)


class Saving(NodeCase):
    def folder(self):
        root = self.directory / self.id()
        root.mkdir()
        return root

    def test_a_changed_input_is_kept_if_the_command_has_not_seen_a_result(self):
        root = self.folder()
        (root / "inbox").write_text("precious")
        (root / "report").write_text("old")
        command = "[ -e report ] || { wc -c inbox > report; : > inbox; }"
        with self.assertLogs("rc_node"):
            self.client.run(command, files=[root / "inbox"], out=["inbox", "report"], out_dir=root)
        self.assertEqual({file.read_text() for file in root.glob(".rc-node-backup/*")}, {"old"})
        self.node.undo(".")
        self.assertEqual([(root / name).read_text() for name in ("inbox", "report")], ["precious", "old"])

    def test_a_result_that_cannot_be_written_does_not_stop_the_others(self):
        root = self.folder()
        (root / "a").mkdir()
        with self.assertRaisesRegex(rc_node.TaskFailed, "cannot write .*/a.*refused to make the link"):
            self.client.run("touch a b; ln -s ../other c", out="*", out_dir=root)
        self.assertEqual(sorted(path.name for path in root.iterdir()), ["a", "b"])

    def test_a_link_that_leads_out_brings_its_files_over_http_too(self):
        root = self.folder()
        for name in ("src", "shared"):
            (root / name).mkdir()
        (root / "shared/a").write_text("behind")
        (root / "src/link").symlink_to("../shared")
        with rc_node.Client(url=self.node.url, data_dir=self.node.data) as client:
            self.assertEqual(client.run("cat src/link/a", files=[root / "src"]).stdout, b"behind")

    def test_a_result_may_have_an_absolute_path_in_the_current_directory(self):
        root = self.folder().resolve()
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(root)
        command = f"echo 1 > {root}/c; mkdir -p {root}/d/e; echo 2 > {root}/d/e/f"
        self.client.run(command, out=[f"{root}/c", f"{root}/d/e/"]).check()
        self.assertEqual([(root / name).read_text() for name in ("c", "d/e/f")], ["1\n", "2\n"])
        with self.assertLogs("rc_node"):
            self.client.run("true", out=[f"{root.parent}/c"])

    def test_software_comes_from_a_file(self):
        listed = self.folder() / "requirements.txt"
        listed.write_text("pillow\n")
        self.assertEqual(with_files(["ffmpeg", f"@{listed}"], StoreOptions(None, False)), ["ffmpeg", "pip:pillow"])
