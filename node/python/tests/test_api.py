"""The document that describes the HTTP API, compared with the answers of a real node."""

import os
import subprocess
import unittest

from support import NodeCase, environment, needs

needs("schemathesis")

# Nobody waits for a task that never ends, and a stream of events ends when there are no more.
SETTINGS = """
request-timeout = 30.0

[parameters]
"query.wait" = 0
"query.follow" = false

# The page itself is tested in a browser.
[[operations]]
include-tag = ["owner", "page"]
enabled = false

# The node would send messages to a generated address.
[[operations]]
include-name = "POST /v1/notify/targets"
enabled = false
"""


class ApiTest(NodeCase):
    # It runs only tasks that reach nothing, because a generated one may be anything.
    options = ()

    def test_every_answer_is_as_described(self):
        echo = self.client.submit("echo", {"message": "hi"})
        self.client.wait(echo)
        self.client.submit_batch([{"task_type": "echo"}, {"task_type": "sleep", "payload": {"duration": 0}}])
        self.client.submit_flow({"tasks": {"a": {"task_type": "echo"}, "b": {"task_type": "echo", "after": ["a"]}}})
        settings = self.directory / "settings.toml"
        settings.write_text(SETTINGS)
        token = (self.node.data / "http-token").read_text().strip()
        done = subprocess.run(
            [
                *("schemathesis", "--config-file", settings, "run", f"{self.node.url}/openapi.json"),
                *("--header", f"Authorization: Bearer {token}", "--seed", "1", "--max-examples", "20"),
                *("--generation-database", "none", "--phases", "examples,fuzzing", "--no-color"),
                # The document gives the types of values, and the node knows more about them. It also reads a list of
                # values as an object, as 0.1.0 did.
                *("--exclude-checks", "positive_data_acceptance,negative_data_rejection"),
            ],
            cwd=self.directory,
            env={**environment(self.home), "PATH": os.environ["PATH"], "NO_PROXY": "*"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done.stdout[-8000:])
        self.assertIsNone(self.node.process.poll(), "the node has ended")


if __name__ == "__main__":
    unittest.main()
