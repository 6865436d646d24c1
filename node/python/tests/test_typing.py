"""The types of the package, as mypy applies them to a user's program."""

import inspect
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import rc_node
from rc_node import _fields
from support import SOURCES, needs

HEAD = """import rc_node, rc_node.joblib, retire_cluster.tasks
from typing_extensions import assert_type
async def main(client: rc_node.Client, aio: rc_node.AsyncClient, flag: bool) -> None:
"""
# Each line is correct without its `~`, and misspelt with an `x` there.
CALLS = [
    *(
        f"{client}.{method}('echo', "
        for client in ("client", "await aio")
        for method in ("submit", "call", "plan", "run")
    ),
    "client.add_schedule('a', 'every 1h', 'echo', ",
    "client.add_service('a', 'true', ",
    "rc_node.Executor(",
    "rc_node.Executor(2, initializer=print, warm=5, ",
    "rc_node.parallel_config(",
    "rc_node.joblib.ClusterBackend(",
]
FIELDS = ["priority~='high'", "requirements={'cores~': 2}", "retry={'max_retries~': 1}", "sandbox={'cpu_limit~': 1}"]
LINES = [
    *(f"{call}{field})" for call in CALLS for field in FIELDS),
    "client.tasks(device~='attic')",
    "client.events(kind~=['task_failed'])",
    "rc_node.Executor().map(abs, [1], chunksize~=2)",
    "rc_node.parallel_config(software~=['numpy'], verbose=1)",
    "retire_cluster.tasks.connect(token~='a')",
    "rc_node.Client~()",
    "client.run('true').returncode~",
    "assert_type(client.run('true', check~=True), rc_node.CompletedCommand)",
    "assert_type(client.run('true', capture_output~=True).stdout, bytes)",
    "assert_type(client.run('true', text~=True).check().stdout, str)",
    "assert_type((await aio.run('true', text~=True)).stderr, str)",
    "client.run('true', text~=flag)",
    "assert_type(client.call('echo', returns~=rc_node.LogLine), rc_node.LogLine)",
    "client.map('echo', [1], priority~='high')",
]


def keywords(function):
    parameters = inspect.signature(function).parameters.values()
    return {it.name for it in parameters if it.default is not it.empty}


def keys(kind):
    return set(kind.__annotations__)


class Typing(unittest.TestCase):
    def test_mypy_finds_each_misspelling_and_nothing_else(self):
        needs("mypy")
        right, wrong = ([f"    {line.replace('~', letter)}" for line in LINES] for letter in ("", "x"))
        lines = [*HEAD.splitlines(), *right, *wrong]
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "user.py").write_text("\n".join(lines))
            # On `PYTHONPATH`, mypy treats the package as an installed one.
            command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", os.devnull, "user.py"]
            variables = {**os.environ, "PYTHONPATH": str(SOURCES)}
            said = subprocess.run(command, cwd=directory, env=variables, stdout=subprocess.PIPE, text=True).stdout
        self.assertEqual({lines[int(at) - 1] for at in re.findall(r"user.py:(\d+): error", said)}, set(wrong), said)

    def test_the_fields_are_those_of_the_node(self):
        api = json.loads((SOURCES.parent / "daemon/server/src/openapi.json").read_text("utf-8"))
        # The document leaves out Retire-Cluster's names, and has `traceparent` as a header.
        for kind, schema, differing in [
            (
                _fields.TaskFields,
                "TaskRequest",
                {"task_type", "payload", "retry_policy", "sandbox_config", "traceparent"},
            ),
            (_fields.Requirements, "RequirementsRequest", set()),
            (_fields.RetryPolicy, "RetryRequest", {"retryable_errors"}),
            (_fields.SandboxOptions, "SandboxRequest", set()),
        ]:
            self.assertEqual(keys(kind) ^ set(api["components"]["schemas"][schema]["properties"]), differing)
        for kind, name in [(_fields.TaskFilters, "tasks"), (_fields.EventFilters, "events")]:
            known = {it["name"] for it in api["paths"][f"/v1/{name}"]["get"]["parameters"] if it["in"] == "query"}
            self.assertEqual(keys(kind) | keywords(getattr(rc_node.Client, name)), known)

    def test_the_options_are_those_of_the_functions(self):
        self.assertEqual(keys(_fields.RunOptions) - keys(_fields.TaskFields), keywords(rc_node.Client.run) - {"text"})
        self.assertEqual(keys(_fields.ClientOptions), keywords(rc_node.Client) - {"url"})
        self.assertLessEqual(keywords(rc_node.Executor), keys(_fields.BackendOptions))


if __name__ == "__main__":
    unittest.main()
