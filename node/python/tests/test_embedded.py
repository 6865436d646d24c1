"""Nodes that run only as long as a program needs them, and the programs of the manual, which use such nodes."""

import os
import re
import shutil
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import rc_node
from rc_node._paths import data_dir, socket_path
from support import environment, run_script

MANUAL = [Path(__file__).parents[2] / "docs/reference/programs" / page for page in ("python.md", "executor.md")]


class Embedded(unittest.TestCase):
    def setUp(self):
        self.home = Path(tempfile.mkdtemp(prefix="rc-py-"))
        self.addCleanup(shutil.rmtree, self.home, ignore_errors=True)
        variables = {**environment(self.home), "RC_NODE_PROGRAM": rc_node.program()}
        patch = mock.patch.dict(os.environ, variables, clear=True)
        patch.start()
        self.addCleanup(patch.stop)

    def test_a_node_runs_as_long_as_a_client_needs_it(self):
        with rc_node.Client() as client:
            self.assertEqual(client.run(["echo", "here"]).text, "here\n")
            task = client.submit("echo", "kept")
            with rc_node.Client(start=False) as other:
                self.assertEqual(other.result(task), "kept")
            # The node is still there for the first one.
            self.assertEqual(client.result(task), "kept")
        with rc_node.Client(start=False, patience=0) as client, self.assertRaises(rc_node.NoNode):
            client.node()
        with rc_node.Client() as client:
            self.assertEqual(client.result(task), "kept")

    def test_a_long_path(self):
        directory = self.home / ("long" * 20) / "data"
        with rc_node.Client(data_dir=directory) as client:
            self.assertEqual(client.call("echo", 1), 1)
            socket = socket_path(data_dir(directory))
            self.assertNotIn("long", socket)
            with mock.patch.dict(os.environ, RC_NODE_PROGRAM="/no/such/program"):
                self.assertEqual(socket_path(directory), socket, "the node has noted it")
            copy = directory.with_name("copy")
            copy.mkdir()
            # Like a node with a full disk, this one has no note now.
            shutil.move(directory / "socket-path", copy)
            self.assertEqual(socket_path(directory), socket)
            self.assertNotEqual(socket_path(copy), socket)
            (directory / "socket-path").write_text(f"{self.home}/gone.sock\n{directory.resolve()}\n")
            self.assertEqual(socket_path(directory), socket)
        self.assertEqual(socket_path(Path("/a")), "/a/node.sock")

    def test_a_program_that_cannot_start_says_why(self):
        with (
            mock.patch.dict(os.environ, RC_NODE_LISTEN="nonsense"),
            rc_node.Client() as client,
            self.assertRaises(rc_node.NoNode) as caught,
        ):
            client.node()
        self.assertIn("invalid setting", str(caught.exception))
        with mock.patch.dict(os.environ, RC_NODE_PROGRAM="/no/such/program"), self.assertRaises(rc_node.NoNode):
            rc_node.Client().node()

    def test_the_programs_of_the_manual(self):
        pages = "".join(page.read_text("utf-8") for page in MANUAL)
        programs = re.findall(r"^```python\n(.*?)^```", pages, re.MULTILINE | re.DOTALL)
        self.assertGreater(len(programs), 3)
        for program in programs:
            with self.subTest(program):
                said = run_script(self.home, program).split("\n")
                # A comment behind `print` tells the output.
                told = re.findall(r"print\(.*\)  # (.*)", program)
                self.assertEqual([line for line in told if line not in said], [])


if __name__ == "__main__":
    unittest.main()
