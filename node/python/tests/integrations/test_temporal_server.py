"""The activity for Temporal with a real server, which the worker reaches through a link that the tests can cut."""

import asyncio
import os
import socket
import subprocess
import sys
import unittest
import uuid
from contextlib import suppress
from datetime import timedelta

from retire_cluster.tasks import executor, task_registry
from retire_cluster.tasks.integrations import TemporalIntegration
from support import PATIENCE, NodeCase, needs

if needs("temporalio", "temporal"):
    from temporalio import activity, workflow
    from temporalio.client import Client, WorkflowFailureError
    from temporalio.common import RetryPolicy
    from temporalio.worker import Worker

    from rc_node.temporal import RUN_TASK, TaskActivities, _key
    from test_temporal import EXAMPLE

LONG = {"task_type": "sleep", "payload": {"duration": 600}}


@workflow.defn(sandboxed=False)
class Steps:
    """Runs a task several times under one activity id. With `stays`, it goes on after the activity has failed."""

    @workflow.run
    async def run(self, task: dict, times: int = 1, attempts: int = 0, stays: bool = False) -> list:
        options = {
            "activity_id": "step",
            "heartbeat_timeout": timedelta(seconds=2),
            "start_to_close_timeout": timedelta(hours=1),
            "retry_policy": RetryPolicy(timedelta(seconds=0.1), 1.0, maximum_attempts=attempts),
        }
        try:
            return [await workflow.execute_activity(RUN_TASK, task, **options) for _ in range(times)]
        except Exception:
            await workflow.wait_condition(lambda: not stays)
            raise


class BreakableLink:
    """Passes connections on to the server, and holds all bytes back while it is not `up`."""

    def __init__(self, port):
        self.port, self.up = port, asyncio.Event()
        self.up.set()

    async def copy(self, reader, writer):
        with suppress(ConnectionError):
            try:
                while data := await reader.read(65536):
                    await self.up.wait()
                    writer.write(data)
            finally:
                writer.close()

    async def serve(self, reader, writer):
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.port)
        with suppress(asyncio.CancelledError):
            await asyncio.gather(self.copy(reader, far_writer), self.copy(far_reader, writer))


async def until(condition):
    while not (value := await condition()):
        await asyncio.sleep(0.05)
    return value


class TemporalServer(NodeCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        with socket.create_server(("127.0.0.1", 0)) as free:
            cls.port = free.getsockname()[1]
        cls.address = f"127.0.0.1:{cls.port}"
        # The SDK could start it, but waits only five seconds for it.
        command = ["temporal", "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--port", str(cls.port)]
        cls.start([*command, "--log-level", "never"], HOME=str(cls.home), TEMPORAL_VERSION_CHECK_DISABLED="1")

    @classmethod
    def start(cls, command, **variables):
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, env={**os.environ, **variables})
        cls.addClassCleanup(process.wait)
        cls.addClassCleanup(process.kill)

    async def connect(self):
        self.server = None
        with suppress(Exception):
            server = await Client.connect(self.address)
            await server.count_workflows()
            self.server = server
        return self.server

    def with_worker(self, work):
        async def main():
            await until(self.connect)
            self.link, self.queue = BreakableLink(self.port), uuid.uuid4().hex
            listener = await asyncio.start_server(self.link.serve, "127.0.0.1", 0)
            far = await Client.connect(f"127.0.0.1:{listener.sockets[0].getsockname()[1]}")
            async with self.node.aio() as self.cluster:
                self.activities, self.ends, self.keys = TaskActivities(self.cluster), [], []

                @activity.defn(name=RUN_TASK)
                async def observed(task: dict):
                    self.keys.append(_key(activity.info()))
                    try:
                        return await self.activities.run_task(task)
                    finally:
                        self.ends.append(activity.cancellation_details())

                async with Worker(far, task_queue=self.queue, workflows=[Steps], activities=[observed]):
                    try:
                        await work()
                    finally:
                        self.link.up.set()
            listener.close()

        asyncio.run(asyncio.wait_for(main(), 2 * PATIENCE))

    async def begin(self, *args):
        return await self.server.start_workflow(Steps.run, args=args, id=uuid.uuid4().hex, task_queue=self.queue)

    async def begin_long(self, *args):
        """Starts a workflow, and returns it with the id of its task once that runs."""
        name = uuid.uuid4().hex
        handle = await self.begin({**LONG, "name": name}, *args)

        async def running():
            views = [await self.cluster.task(task["task_id"]) for task in await self.cluster.tasks("running")]
            return [view["task_id"] for view in views if view["extra"]["name"] == name]

        return handle, (await until(running))[0]

    def test_the_example_of_the_manual(self):
        script = self.home / "worker.py"
        script.write_text(EXAMPLE.replace("localhost:7233", self.address))

        async def work():
            self.start([sys.executable, script], RC_NODE_DATA_DIR=str(self.node.data))
            value = await self.server.execute_workflow("Kernel", id="manual", task_queue="devices")
            self.assertIn(os.uname().release, value["stdout"])

        self.with_worker(work)

    def test_a_reused_activity_id_runs_again_and_long_output_ends_the_activity(self):
        def shell(line):
            return {"task_type": "command", "payload": {"command": line, "shell": True}}

        async def work():
            values = await (await self.begin(shell("echo $RC_TASK_ID"), 3)).result()
            self.assertEqual(len({value["stdout"] for value in values}), 3)
            (value,) = await (await self.begin(shell("seq 200000"))).result()
            self.assertEqual(len(value["stdout"].split()), 200000)
            with self.assertRaises(WorkflowFailureError) as caught:
                await (await self.begin(shell("seq 400000"))).result()
            self.assertEqual(caught.exception.cause.cause.type, "result_too_large")

        self.with_worker(work)

    def test_a_break_leaves_the_task_running_and_the_end_of_its_activity_does_not(self):
        async def work():
            handle, task_id = await self.begin_long()
            last, last_id = await self.begin_long(1, 1, True)

            async def pending(one):
                return (await one.describe()).raw_description.pending_activities

            async def timed_out():
                return (await pending(handle))[0].attempt > 1 and not await pending(last)

            async def replaced():
                (step,) = await pending(handle)
                return step.attempt > 1 and len(self.keys) > 2 and len(self.ends) >= 2

            self.link.up.clear()
            await until(timed_out)
            self.link.up.set()
            await until(replaced)
            # No attempt is left for this one, although its workflow goes on.
            self.assertEqual((await self.cluster.wait(last_id)).status, "cancelled")
            attempts = (await self.cluster.task(task_id))["attempts"]
            self.assertEqual([attempt["outcome"] for attempt in attempts], ["running"])
            self.assertEqual(len(await self.cluster.tasks("running")), 1)
            # An attempt finds the task by its key if no heartbeat has reached the server.
            self.assertEqual(len(set(self.keys)), 2)
            await handle.terminate()
            self.assertEqual((await self.cluster.wait(task_id)).status, "cancelled")
            await last.terminate()

        self.with_worker(work)

    def test_a_cancelled_or_terminated_workflow_cancels_its_task(self):
        async def work():
            for end in ("cancel", "terminate"):
                handle, task_id = await self.begin_long()
                await getattr(handle, end)()
                self.assertEqual((await self.cluster.wait(task_id)).status, "cancelled")

        self.with_worker(work)

    def test_own_types_through_the_integration(self):
        async def main():
            await until(self.connect)
            through = TemporalIntegration(self.client)
            await through.initialize(self.address)
            executor.register_handler("of_the_sender", len)
            sent = through.submit_task("of_the_sender", {"a": 1, "b": 2})
            task_registry.unregister("of_the_sender")
            kinds = {"of_the_worker": sorted, "failing": int, "odd": complex}
            ids = [through.submit_task(kind, 1 if kind == "odd" else {"b": 1, "a": 2}) for kind in [*kinds, "echo"]]
            for kind, handler in kinds.items():
                executor.register_handler(kind, handler)
                self.addCleanup(task_registry.unregister, kind)
            worker = asyncio.ensure_future(through.worker())
            own, failing, odd, echo = await asyncio.gather(*map(through.get_result, ids), return_exceptions=True)
            self.assertEqual((await through.get_result(sent), own, echo), (2, ["a", "b"], {"a": 2, "b": 1}))
            self.assertIn("TypeError: int()", failing.cause.cause.message)
            self.assertIn("cannot encode", odd.cause.cause.message)
            worker.cancel()
            with suppress(asyncio.CancelledError):
                await worker

        asyncio.run(asyncio.wait_for(main(), 2 * PATIENCE))


if __name__ == "__main__":
    unittest.main()
