"""The activity for Temporal, in the SDK's environment for activities; `test_temporal_server` has a real server."""

import asyncio
import base64
import dataclasses
import json
import re
import sys
import unittest
from datetime import timedelta
from pathlib import Path
from unittest import mock

from support import PATIENCE, NodeCase, needs

if needs("temporalio"):
    from temporalio import activity
    from temporalio.client import WorkflowHistory
    from temporalio.exceptions import ApplicationError
    from temporalio.testing import ActivityEnvironment
    from temporalio.worker import Replayer

    from rc_node.temporal import TaskActivities
    from retire_cluster.tasks._temporal import RUN, RunTask, activity_for


MANUAL = Path(__file__).parents[3] / "docs/reference/programs/temporal.md"
EXAMPLE = re.search(r"```python\n(.*?)```", MANUAL.read_text(), re.DOTALL).group(1)


def history(workflow, args, activity):
    """Returns a server's record of a workflow that has just started an activity."""
    queue = {"taskQueue": {"name": "q"}}
    kind, encoding = "WORKFLOW_TASK", base64.b64encode(b"json/plain").decode()
    data = [base64.b64encode(json.dumps(arg).encode()).decode() for arg in args]
    payloads = [{"metadata": {"encoding": encoding}, "data": one} for one in data]
    start = {
        "workflowType": {"name": workflow},
        "input": {"payloads": payloads},
        "originalExecutionRunId": "r",
        **queue,
    }
    scheduled = {"activityId": "1", "activityType": {"name": activity}, "workflowTaskCompletedEventId": "4", **queue}
    events = [
        ("WORKFLOW_EXECUTION_STARTED", start),
        (f"{kind}_SCHEDULED", queue),
        (f"{kind}_STARTED", {"scheduledEventId": "2"}),
        (f"{kind}_COMPLETED", {"scheduledEventId": "2", "startedEventId": "3"}),
        ("ACTIVITY_TASK_SCHEDULED", scheduled),
    ]
    listed = []
    for number, (name, fields) in enumerate(events, 1):
        first, *rest = name.lower().split("_")
        attributes = first + "".join(word.title() for word in rest) + "EventAttributes"
        time = "2026-01-01T00:00:00Z"
        listed.append(
            {"eventId": str(number), "eventTime": time, "eventType": f"EVENT_TYPE_{name}", attributes: fields}
        )
    return WorkflowHistory.from_json("one", {"events": listed})


def environment(name, attempt=1):
    one = ActivityEnvironment()
    one.info = dataclasses.replace(one.info, activity_id=name, attempt=attempt, heartbeat_timeout=timedelta(seconds=1))
    one.beats = []
    one.on_heartbeat = lambda *details: one.beats.append(details)
    return one


class Temporal(NodeCase):
    def run_with_client(self, work):
        async def main():
            async with self.node.aio() as client:
                await asyncio.wait_for(work(client, TaskActivities(client).run_task), PATIENCE)

        asyncio.run(main())

    def test_results_and_errors(self):
        async def work(client, run):
            task = {"task_type": "echo", "payload": {"n": 1}, "priority": "high"}
            self.assertEqual(await environment("good").run(run, task), {"n": 1})
            for name, task, is_final in (
                ("bad", {"task_type": "python_eval", "payload": {"expression": "1 / 0"}}, False),
                ("never", {"task_type": "echo", "priority": "now"}, True),
                ("nothing", {}, True),
            ):
                with self.assertRaises(ApplicationError) as caught:
                    await environment(name).run(run, task)
                self.assertEqual(caught.exception.non_retryable, is_final)
            old = activity_for(client, self.client)
            with self.assertRaises(ApplicationError) as caught:
                await environment("old").run(old, "python_eval", {"expression": "1 / 0"})
            self.assertEqual((caught.exception.type, caught.exception.non_retryable), ("task_error", True))

        self.run_with_client(work)

    def test_a_further_attempt_retries_the_same_task(self):
        async def work(client, run):
            task = {"task_type": "command", "payload": {"argv": ["false"]}}
            first, second = environment("flaky"), environment("flaky", attempt=2)
            for one in (first, second):
                with self.assertRaises(ApplicationError):
                    await one.run(run, task)
            self.assertEqual(first.beats[0], second.beats[0])
            self.assertEqual(len((await client.task(first.beats[0][0]))["attempts"]), 2)

        self.run_with_client(work)

    def test_cancelling_ends_the_task_and_a_stopped_worker_does_not(self):
        async def work(client, run):
            task = {"task_type": "sleep", "payload": {"duration": 600}}
            stopped = activity.ActivityCancellationDetails(worker_shutdown=True)
            for name, details, status in (("stopped", stopped, "running"), ("cancelled", None, "cancelled")):
                one = environment(name)
                waiting = asyncio.ensure_future(one.run(run, task))
                while not one.beats or (await client.status(one.beats[0][0])).status != "running":
                    await asyncio.sleep(0.01)
                # Beats go on while the task runs.
                while len(one.beats) < 2:
                    await asyncio.sleep(0.01)
                one.cancel(details) if details else one.cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await waiting
                if status == "cancelled":
                    await client.wait(one.beats[0][0])
                self.assertEqual((await client.status(one.beats[0][0])).status, status)
            await client.cancel((await client.tasks("running"))[0]["task_id"])

        self.run_with_client(work)

    def test_workflows_can_be_loaded_and_start_the_activity(self):
        (self.home / "manual_workflow.py").write_text(EXAMPLE)
        with mock.patch.object(sys, "path", [str(self.home), *sys.path]):
            from manual_workflow import Kernel

            for workflow, past in (
                (Kernel, history("Kernel", [], "rc_node.run_task")),
                (RunTask, history(RUN, ["echo", {}], RUN)),
            ):
                # Raises if a worker would refuse the workflow, or if it does anything else.
                asyncio.run(Replayer(workflows=[workflow]).replay_workflow(past))

    def test_long_output_arrives_whole_or_fails_for_good(self):
        async def work(client, run):
            def shell(line):
                return environment(line).run(run, {"task_type": "command", "payload": {"command": line, "shell": True}})

            numbers = "".join(f"{number}\n" for number in range(1, 20001))
            for line, streams in (("seq 20000", (numbers, "")), ("echo a; seq 20000 >&2", ("a\n", numbers))):
                value = await shell(line)
                self.assertEqual((value["stdout"], value["stderr"]), streams)
            for line, code in (
                ("seq 400000", "result_too_large"),
                ("seq 2000000", "output_incomplete"),
                ("printf '\\377'", "output_incomplete"),
                ("seq 20000; printf '\\377'", "output_incomplete"),
            ):
                with self.subTest(line), self.assertRaises(ApplicationError) as caught:
                    await shell(line)
                self.assertEqual((caught.exception.type, caught.exception.non_retryable), (code, True))

        self.run_with_client(work)

    def test_an_attempt_goes_on_with_the_task_of_an_older_worker(self):
        async def work(client, run):
            one = environment("ü" * 200, attempt=2)
            task = {"task_type": "echo", "payload": {"n": 1}}
            older = await client.submit("echo", {"n": "older"}, idempotency_key="run/1")
            self.assertEqual(await one.run(run, task), {"n": 1})
            one.info = dataclasses.replace(one.info, heartbeat_details=[older])
            self.assertEqual(await one.run(run, task), {"n": "older"})

        self.run_with_client(work)


if __name__ == "__main__":
    unittest.main()
