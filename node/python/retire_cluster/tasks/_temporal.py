"""The workflow and the activity that run a task on the cluster for Temporal."""

from __future__ import annotations

import asyncio
import pickle
from collections.abc import Awaitable
from datetime import timedelta
from typing import Any, Callable

from temporalio import activity, workflow
from temporalio.exceptions import ApplicationError

import rc_node
from rc_node.temporal import TaskActivities

from ._relayed import own_request, own_value
from ._scheduler import scheduler

RUN = "retire_cluster.run"
# An activity that is silent for longer is given to another worker, which goes on with the same task.
_HEARTBEAT = timedelta(seconds=30)
_LONGEST = timedelta(days=365)


class RunTask:
    """Runs one task."""

    async def run(self, task_type: str, payload: Any, sent: Any = None) -> Any:
        args = [task_type, payload] if sent is None else [task_type, payload, sent]
        return await workflow.execute_activity(
            RUN, args=args, heartbeat_timeout=_HEARTBEAT, start_to_close_timeout=_LONGEST
        )

    workflow.run(run)


# The sandbox would not let this package be imported; the workflow above needs none of it.
workflow.defn(name=RUN, sandboxed=False)(RunTask)


class _HandlerActivities(TaskActivities):
    """Runs tasks whose result is that of a handler in Python."""

    def __init__(self, client: rc_node.AsyncClient, blocking: rc_node.Client) -> None:
        super().__init__(client)
        self._blocking = blocking

    async def _read(self, end: rc_node.TaskOutcome) -> Any:
        return await asyncio.to_thread(own_value, self._blocking, end)


def activity_for(client: rc_node.AsyncClient, beside: rc_node.Client | None = None) -> Callable[..., Awaitable[Any]]:
    """An activity that runs a task on the cluster of this client. Handlers use the blocking client ``beside`` it."""
    blocking = beside or scheduler.client
    plain, own = TaskActivities(client), _HandlerActivities(client, blocking)

    async def run(task_type: str, payload: Any, sent: Any = None) -> Any:
        try:
            request = await asyncio.to_thread(own_request, blocking, task_type, payload) or sent
        except (pickle.PicklingError, TypeError, ValueError) as error:
            raise ApplicationError(str(error), type="invalid_payload", non_retryable=True) from error
        try:
            if request is None:
                return await plain.run_task({"task_type": task_type, "payload": payload})
            return await own.run_task(request)
        except ApplicationError as error:
            if not isinstance(error.__cause__, rc_node.TaskFailed):
                raise
            # The cluster has tried it again as often as that makes sense.
            raise ApplicationError(error.message, type=error.type, non_retryable=True) from error.__cause__

    named: Callable[..., Awaitable[Any]] = activity.defn(name=RUN)(run)
    return named
