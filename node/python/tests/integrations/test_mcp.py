"""The server for assistants, with the official client of their protocol."""

import re
import shutil
import tempfile
import unittest
from pathlib import Path

from mcp import Client, MCPError, StdioServerParameters

import rc_node
from support import NodeCase, environment


def server(home, *options):
    return Client(StdioServerParameters(command=rc_node.program(), args=["mcp", *options], env=environment(home)))


async def call(client, tool, **arguments):
    """The text that a tool answers with, and whether it failed."""
    result = await client.call_tool(tool, arguments)
    return "".join(part.text for part in result.content), result.is_error


class Assistant(NodeCase, unittest.IsolatedAsyncioTestCase):
    options = ("--allow", "command,serve")

    def server(self, *options):
        return server(self.home, "--data-dir", str(self.node.data), *options)

    async def test_commands_with_files_there_and_back(self):
        (self.directory / "local.txt").write_text("local")
        async with self.server("--files", str(self.directory)) as client:
            text, failed = await call(
                client,
                "run_command",
                command="cat a.txt local.txt - | tee all.txt; echo oops >&2; exit 3",
                files={"a.txt": "given "},
                local_files=["local.txt"],
                stdin=" typed",
                out=["*.txt"],
            )
            self.assertTrue(failed)
            for part in ("exit code: 3", "stdout:\ngiven local typed\n", "stderr:\noops\n"):
                self.assertIn(part, text)
            text, failed = await call(client, "run_command", command="printf 'ä%.0s' $(seq 9000) >b; cat b", out=["b"])
            self.assertFalse(failed, text)
            task, offset = re.search(r"task_id=(\w+), stream=stdout, offset=(\d+)", text).groups()
            rest, _ = await call(client, "read_output", task_id=task, offset=int(offset))
            self.assertEqual(text.count("ä") + rest.count("ä"), 9000)
            blob = re.search(r"file b: 18000 bytes, read_file with blob=(\w+)", text).group(1)
            text, _ = await call(client, "read_file", blob=blob, offset=-4)
            self.assertEqual(text, "ää")
            _, failed = await call(client, "read_file", blob=blob, save_as="saved")
            self.assertFalse(failed)
            self.assertEqual((self.directory / "saved").read_text("utf-8"), "ä" * 9000)
            text, failed = await call(client, "run_command", command="true", local_files=["../config.toml"])
            self.assertTrue(failed)
            self.assertIn("is not open to this server", text)

    async def test_a_task_goes_on_when_the_wait_ends(self):
        async with self.server() as client:
            text, failed = await call(client, "run_command", command="echo begun; sleep 600", wait_seconds=0)
            self.assertFalse(failed, text)
            task = re.search(r"task (\w+) is", text).group(1)
            while "begun" not in text:
                text, _ = await call(client, "read_output", task_id=task)
            self.assertIn("has not ended", text)
            self.assertIn(task, (await call(client, "list_tasks", status="running"))[0])
            self.assertIn("is running", (await call(client, "explain_task", task_id=task))[0])
            await call(client, "cancel_task", task_id=task)
            text, failed = await call(client, "wait_for_task", task_id=task)
            self.assertTrue(failed)
            self.assertIn("cancelled", text)

    async def test_a_task_that_fits_nowhere_is_explained(self):
        async with self.server() as client:
            needs = {"required_tags": ["quantum"]}
            text, failed = await call(client, "run_python", code="1", requirements=needs)
            self.assertTrue(failed)
            self.assertIn('lacks the tag "quantum"', text)
            self.assertIn('"name":"one"', (await call(client, "list_devices"))[0])
            text, failed = await call(client, "run_python", code="1", requirements={"min_memory": 1})
            self.assertTrue(failed)
            self.assertIn("unknown field `min_memory`", text)

    async def test_a_service_outlives_the_session(self):
        async with self.server() as client:
            said = await call(client, "add_service", name="bot", command="sh bot.sh", files={"bot.sh": "sleep 600"})
            self.assertEqual(said, ("bot is ready on one", False))
        async with self.server() as client:
            self.assertIn('"status":"ready"', (await call(client, "list_services"))[0])
            await call(client, "remove_service", name="bot")
            self.assertEqual(await call(client, "list_services"), ("[]", False))

    async def test_read_only(self):
        async with self.server("--read-only") as client:
            tools = {tool.name for tool in (await client.list_tools()).tools}
            self.assertIn("list_devices", tools)
            self.assertEqual(tools & {"run_command", "run_python", "cancel_task"}, set())
            with self.assertRaises(MCPError):
                await client.call_tool("run_command", {"command": "true"})


class Alone(unittest.IsolatedAsyncioTestCase):
    async def test_without_a_node(self):
        home = Path(tempfile.mkdtemp(prefix="rc-py-"))
        self.addCleanup(shutil.rmtree, home, ignore_errors=True)
        async with server(home) as client:
            self.assertIn("stdout:\nhere\n", (await call(client, "run_command", command="echo here"))[0])
            self.assertIn("result: {", (await call(client, "run_python", code="sum(range(10))"))[0])


if __name__ == "__main__":
    unittest.main()
