"""The workflow and the activity that run a task on the cluster for Temporal."""

from __future__ import annotations

from collections.abc import Awaitable
from datetime import timedelta
from typing import Any, Callable

from temporalio import activity, workflow
from temporalio.exceptions import ApplicationError

import rc_node
from rc_node.temporal import TaskActivities

RUN = "retire_cluster.run"
# An activity that is silent for longer is given to another worker, which goes on with the same task.
_HEARTBEAT = timedelta(seconds=30)
_LONGEST = timedelta(days=365)


class RunTask:
    """Runs one task."""

    async def run(self, task_type: str, payload: Any) -> Any:
        return await workflow.execute_activity(
            RUN, args=[task_type, payload], heartbeat_timeout=_HEARTBEAT, start_to_close_timeout=_LONGEST
        )

    workflow.run(run)


# The sandbox would not let this package be imported; the workflow above needs none of it.
workflow.defn(name=RUN, sandboxed=False)(RunTask)


def activity_for(client: rc_node.AsyncClient) -> Callable[[str, Any], Awaitable[Any]]:
    """An activity that runs a task on the cluster of this client."""
    run_task = TaskActivities(client).run_task

    async def run(task_type: str, payload: Any) -> Any:
        try:
            return await run_task({"task_type": task_type, "payload": payload})
        except ApplicationError as error:
            # The cluster has tried it again as often as that makes sense.
            raise ApplicationError(error.message, type=error.type, non_retryable=True) from error.__cause__

    named: Callable[[str, Any], Awaitable[Any]] = activity.defn(name=RUN)(run)
    return named
