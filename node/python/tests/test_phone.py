"""A whole node, to which the kernel refuses what Android refuses."""

import os
import sys
import tempfile
import unittest
from pathlib import Path

from support import PATIENCE, Node

ANDROID = ["unshare", "--mount", "--net", sys.executable, str(Path(__file__).with_name("as_android.py"))]


class Phone(Node):
    def command(self, *words):
        # In a network of its own, it can listen and search as a node does by default.
        return ["env", "-uRC_NODE_LISTEN", "-uRC_NODE_NO_MDNS", "-uRC_NODE_SENSORS", *ANDROID, *super().command(*words)]


@unittest.skipUnless(sys.platform == "linux" and os.geteuid() == 0, "needs root on Linux")
class Refusals(unittest.TestCase):
    def test_it_works_without_netlink_load_landlock_and_namespaces(self):
        home = tempfile.TemporaryDirectory(prefix="rc-py-")
        self.addCleanup(home.cleanup)
        phone = Phone(home.name, "--allow", "command")
        self.addCleanup(phone.stop)
        with phone.client() as client:
            self.assertEqual(client.run(["echo", "hi"], timeout=PATIENCE).text, "hi\n")
            self.assertEqual(client.call("python_eval", {"expression": "6 * 7"})["result"], 42)
            [device] = client.devices()
            self.assertEqual((device["sandbox_level"], device["cpu_usage"]), (0, None))
            self.assertTrue(client.node()["listening"])
        self.assertIn("--peer", Path(home.name, "one.log").read_text())


if __name__ == "__main__":
    unittest.main()
