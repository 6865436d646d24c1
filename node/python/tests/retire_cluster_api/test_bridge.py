"""Retire-Cluster's HTTP bridge beside a node that has its port."""

import json
import os
import re
import socket
import subprocess
import sys
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

import rc_node
from retire_cluster.tasks import executor, task_registry
from retire_cluster.tasks.integrations import SimpleTaskBridge
from support import PATIENCE, SOURCES, NodeCase, environment, needs

ECHO = {"task_type": "echo", "payload": {"message": "Hello"}}
# The block of the document, and then its `curl` line.
AS_PRINTED = """
import subprocess, sys, rc_node
block, curl, with_node = sys.argv[1:]
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
if with_node:
    node = subprocess.Popen([rc_node.program(), "run"], stdout=subprocess.PIPE, text=True)
    assert "127.0.0.1:8081" in "".join(iter(lambda: node.stdout.readline().partition("Ctrl-C")[0], ""))
try:
    cluster_client = rc_node.Client()
    exec(block)
    answer = __import__("json").loads(subprocess.run(curl, shell=True, capture_output=True).stdout)
    print(answer["status"], cluster_client.result(answer["task_id"]))
finally:
    if with_node:
        node.terminate()
        node.wait()
"""


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "it did not happen"
        time.sleep(0.02)


class Bridge(NodeCase):
    @property
    def port(self):
        return int(self.node.url.rstrip("/").rpartition(":")[2])

    def ask(self, path, body=None, **headers):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://localhost:{self.port}{path}", data, headers)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
                return answer.status, json.load(answer)
        except urllib.error.HTTPError as refused:
            with refused:
                return refused.code, json.load(refused)

    def bridge(self):
        bridge = SimpleTaskBridge(self.client)
        self.addCleanup(bridge.stop)
        self.assertEqual(bridge.start_http_bridge(self.port), self.port)
        return bridge

    def test_the_document_as_printed(self):
        needs("curl", "ip", "unshare")
        text = Path(__file__).with_name("documents").joinpath("en.md").read_text("utf-8")
        block = re.search(r"HTTP API Bridge\n\n```python\n(.*?)```", text, re.DOTALL).group(1)
        curl = re.sub(r"(?m)^# ", "", block[block.index("# curl") :])
        variables = {name: value for name, value in environment(self.directory).items() if "proxy" not in name.lower()}
        variables.update(PYTHONPATH=str(SOURCES), RC_NODE_PROGRAM=rc_node.program())
        # In a network of its own, where port 8081 is nobody else's.
        alone = ["unshare", "--net", *(["--map-root-user"] if os.getuid() else [])]
        for with_node in ("yes", ""):
            with self.subTest(with_node=with_node):
                command = [*alone, sys.executable, "-c", AS_PRINTED, block, curl, with_node]
                done = subprocess.run(command, env=variables, capture_output=True, text=True)
                self.assertEqual(done.stdout, "submitted {'message': 'Hello'}\n", done.stderr)

    def test_own_types_run_and_nothing_else_is_opened(self):
        self.bridge()
        executor.register_handler("count", len)
        self.addCleanup(task_registry.unregister, "count")
        task = self.ask("/tasks", {"task_type": "count", "payload": {"a": 1, "b": 2}})[1]["task_id"]
        self.client.wait(task, PATIENCE)
        self.assertEqual(self.ask(f"/tasks/{task}")[1]["result"], 2)
        self.assertEqual(self.ask("/tasks", [ECHO])[0], 400)
        secret = {"task_type": "command", "payload": {"command": "true", "secrets": ["TOKEN"]}}
        self.assertIn("is not allowed here", self.ask("/tasks", secret)[1]["error"])
        self.assertEqual(self.ask("/v1/tasks", ECHO)[0], 401)
        self.assertEqual(self.ask("/tasks", ECHO, Authorization="Bearer wrong")[0], 401)
        for headers in ({"Origin": "http://example.org"}, {"Host": "example.org"}):
            self.assertEqual(self.ask("/tasks", ECHO, **headers)[0], 403)
            self.assertEqual(self.ask(f"/tasks/{task}", **headers)[0], 403)

    def test_the_port_needs_the_token_again_when_the_bridge_ends(self):
        self.bridge().stop()
        self.assertEqual(self.ask("/tasks", ECHO)[0], 401)
        code = (
            "import os, rc_node, retire_cluster.tasks.integrations as integrations\n"
            f"print(integrations.SimpleTaskBridge(rc_node.Client()).start_http_bridge({self.port}), flush=True)\n"
            "os._exit(0)"
        )
        self.assertEqual(int(self.script(code)), self.port)
        until(lambda: self.ask("/tasks", ECHO)[0] == 401)

    def test_it_outlasts_a_restart_of_the_node(self):
        self.bridge()
        self.node.kill()
        self.node.start(f"127.0.0.1:{self.port}")
        until(lambda: self.ask("/tasks", ECHO)[0] == 200)

    def test_a_port_of_another_program_is_refused(self):
        self.bridge()
        with socket.create_server(("127.0.0.1", 0)) as other:
            for port, why in ((other.getsockname()[1], "does not listen"), (self.port, "another program has a bridge")):
                with self.assertRaisesRegex(rc_node.Error, f"cannot open port {port}: .*{why}"):
                    SimpleTaskBridge(self.client).start_http_bridge(port)


if __name__ == "__main__":
    unittest.main()
