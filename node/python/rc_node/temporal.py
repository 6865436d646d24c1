"""An activity for Temporal's workers that runs a task on the cluster."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

from temporalio import activity
from temporalio.exceptions import ApplicationError

from . import _calls
from ._aio import AsyncClient
from ._errors import RequestRefused, StillRunning, TaskFailed

#: The name of the activity, for workflows.
RUN_TASK = "rc_node.run_task"
_BEAT_SECONDS = 5.0
# Trying these again changes nothing.
_FINAL = ("invalid_payload", "permission_denied", "unsupported_operation")
# Only these HTTP statuses of a refusal may pass.
_BUSY = (429, 503)


class TaskActivities:
    """Holds the client that the activity uses: ``Worker(…, activities=[TaskActivities(client).run_task])``."""

    def __init__(self, client: AsyncClient) -> None:
        self._client = client

    @activity.defn(name=RUN_TASK)  # type: ignore[untyped-decorator]
    async def run_task(self, task: dict[str, Any]) -> Any:
        """Runs a task, given as JSON, and returns its result.

        A further attempt goes on with the same task, and retries it if it has failed. Cancelling the activity cancels
        the task. For both, the workflow must set ``heartbeat_timeout``.
        """
        info = activity.info()
        beat = _BEAT_SECONDS
        if info.heartbeat_timeout:
            beat = min(beat, info.heartbeat_timeout.total_seconds() / 3)
        key = f"{info.workflow_run_id}/{info.activity_id}"
        submitted = asyncio.ensure_future(self._client._call(_calls.submit({"idempotency_key": key, **task})))
        try:
            task_id = (await asyncio.shield(submitted))["task_id"]
            if info.attempt > 1:
                before = await self._client.status(task_id)
                if before.ended and not before.ok:
                    await self._client.retry(task_id)
            while True:
                activity.heartbeat(task_id)
                with suppress(StillRunning):
                    return await self._client.result(task_id, beat)
        except asyncio.CancelledError:
            if _is_unwanted():
                with suppress(RequestRefused):
                    await self._client.cancel((await submitted)["task_id"])
            raise
        except TaskFailed as error:
            raise ApplicationError(str(error), type=error.code, non_retryable=error.code in _FINAL) from error
        except RequestRefused as error:
            raise ApplicationError(str(error), type=error.code, non_retryable=error.status not in _BUSY) from error


def _is_unwanted() -> bool:
    """Whether nobody wants the result. Otherwise, for example when this worker stops, another one goes on."""
    details = activity.cancellation_details()
    return details is None or details.cancel_requested or details.not_found


#: Another name, which programs use.
Activities = TaskActivities
