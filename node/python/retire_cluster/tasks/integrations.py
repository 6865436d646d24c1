"""Tasks from other systems: plain HTTP, Celery and Temporal.

Each takes the client of a cluster: ``rc_node.Client()`` is the one of this device.
"""

from __future__ import annotations

import asyncio
import uuid
from typing import Any

import rc_node

from ._bridge import SimpleTaskBridge as SimpleTaskBridge
from ._relayed import own_request, own_value, task_arguments

#: The name of the Celery task, and of Temporal's workflow, activity and queue.
RUN = "retire_cluster.run"


class CeleryIntegration:
    """Sends tasks through a Celery broker. Some program at the cluster runs what arrives there: ``worker()``."""

    def __init__(self, client: rc_node.Client) -> None:
        self._client = client
        self.app: Any = None

    def initialize(self, broker_url: str, result_backend: str | None = None) -> None:
        """Chooses the broker, which also keeps the results unless there is another place for them."""
        from celery import Celery

        self.app = Celery("retire_cluster", broker=broker_url, backend=result_backend or broker_url)
        client = self._client

        def run(task_type: str, payload: Any, sent: dict[str, Any] | None = None) -> Any:
            request = own_request(client, task_type, payload) or sent
            if request is None:
                return client.call(task_type, payload)
            return own_value(client, client.wait(client.submit_all([request])[0]))

        self.app.task(run, name=RUN)

    def submit_task(self, task_type: str, payload: Any = None) -> str:
        """Sends a task and returns Celery's id of it."""
        return str(self.app.send_task(RUN, args=task_arguments(self._client, task_type, payload)).id)

    def get_result(self, task_id: str, timeout: float | None = None) -> Any:
        """Waits for the result of a task."""
        return self.app.AsyncResult(task_id).get(timeout=timeout)

    def worker(self, *options: str) -> None:
        """Runs what arrives on the cluster, until it is stopped."""
        # Threads, because the work is done elsewhere.
        self.app.worker_main(["worker", "--pool=threads", *options])


class TemporalIntegration:
    """Starts a Temporal workflow for each task. Some program at the cluster runs them: ``await worker()``."""

    def __init__(self, client: rc_node.Client) -> None:
        self._client = client
        self._temporal: Any = None
        self._starts: set[Any] = set()

    async def initialize(self, address: str, namespace: str = "default") -> None:
        """Connects to the Temporal server."""
        from temporalio.client import Client

        self._temporal = await Client.connect(address, namespace=namespace)

    def submit_task(self, task_type: str, payload: Any = None) -> str:
        """Starts a workflow, from within the event loop, and returns its id."""
        workflow_id = f"{task_type}-{uuid.uuid4()}"
        args = task_arguments(self._client, task_type, payload)
        start = self._temporal.start_workflow(RUN, args=args, id=workflow_id, task_queue=RUN)
        # The loop itself keeps only weak references.
        task = asyncio.get_running_loop().create_task(start)
        self._starts.add(task)
        task.add_done_callback(self._starts.discard)
        return workflow_id

    async def get_result(self, workflow_id: str) -> Any:
        """Waits for the result of a task."""
        await asyncio.gather(*self._starts)
        return await self._temporal.get_workflow_handle(workflow_id).result()

    async def worker(self) -> None:
        """Runs workflows on the cluster, until it is cancelled."""
        from temporalio.worker import Worker

        from ._temporal import RunTask, activity_for

        async with rc_node.AsyncClient.beside(self._client) as client:
            activity = activity_for(client, self._client)
            async with Worker(self._temporal, task_queue=RUN, workflows=[RunTask], activities=[activity]):
                await asyncio.Event().wait()
