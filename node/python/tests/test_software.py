"""Entries of ``software`` that need no download, and the progress of one."""

import asyncio
import io
import os
import unittest
from unittest import mock

import rc_node
from rc_node import _progress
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


class DownloadProgress(unittest.TestCase):
    def test_one_of_two_waits_shows_the_rate_without_the_cached_bytes(self):
        api, screen = mock.AsyncMock(), io.StringIO()
        waiting = {"device": "pi4", "id": "a", "failed": False, "text": "waiting", "bytes_done": 0, "bytes_total": 0}
        foreign = {**waiting, "device": "nas", "id": "b", "bytes_total": 1 << 40}
        clock = mock.Mock(**{"monotonic.return_value": 0})
        with mock.patch.multiple(_progress, time=clock, sys=mock.Mock(stderr=screen), _terminal_columns=lambda: 80):
            waits = [_progress.SoftwareProgress(), _progress.SoftwareProgress()]
            for seconds, done in [(2, 50), (4, 56)]:
                clock.monotonic.return_value = seconds
                step = {"text": f"downloading {seconds} of 9", "bytes_done": done << 20, "bytes_total": 90 << 20}
                api.get.return_value = {"activities": [waiting, foreign, {**waiting, "device": "nas", **step}]}
                for wait in waits:
                    asyncio.run(wait.update(api, "pi4"))
            for wait in waits:
                wait.close()

        first = "software on nas: downloading 50.0 MiB of 90.0 MiB"
        second = "software on nas: downloading 56.0 MiB of 90.0 MiB, 3.0 MiB/s"
        self.assertEqual(screen.getvalue().split("\r\x1b[2K"), ["", first, second, ""])

    def test_wait_shows_the_download_until_the_task_starts(self):
        api, screen = mock.AsyncMock(), io.StringIO()
        step = {"text": "downloading", "bytes_done": 1 << 20, "bytes_total": 9 << 20}
        api.get.return_value = {"activities": [{"device": "nas", "id": "a", "failed": False, **step}]}
        preparing = mock.Mock(ended=False, raw={"cause": {"code": "preparing_software", "device": "nas"}})
        end = mock.Mock(ended=True)
        api._wire.wait.side_effect = [preparing, mock.Mock(ended=False, raw={}), end]

        terminal = {"sys": mock.Mock(stderr=screen), "_terminal_columns": lambda: 80}
        with mock.patch.multiple(_progress, _LOOK_SECONDS=0, **terminal):
            self.assertIs(asyncio.run(_progress.wait_with_progress(api, "film", None)), end)
        self.assertIn("downloading 1.0 MiB of 9.0 MiB", screen.getvalue())


if __name__ == "__main__":
    unittest.main()
