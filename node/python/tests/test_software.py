"""Entries of ``software`` that need no download."""

import os
import unittest
from unittest import mock

import rc_node
from support import NodeCase


class LocalPrograms(NodeCase):
    options = ("--allow", "command,software")

    def test_a_script_on_the_path_travels(self):
        script = self.directory / "greet"
        script.write_text("#!/bin/sh\necho hello\n")
        script.chmod(0o755)
        with mock.patch.dict(os.environ, PATH=f"{self.directory}:{os.environ['PATH']}"), self.assertLogs("rc_node"):
            # A call would download Python, so a command uses the executor's entry.
            with rc_node.Executor(client=self.client, software=["local:greet", "apt:jq", "npm:x"]) as executor:
                _python, program, *others = executor._packer._software
            self.assertRegex(program, "^program:greet:script:")
            self.assertEqual(others, ["apt:jq", "npm:x"])
            for entry in (program, "local:greet"):
                self.assertEqual(self.client.run(["greet"], software=[entry]).stdout, b"hello\n")


if __name__ == "__main__":
    unittest.main()
