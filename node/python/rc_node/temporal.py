"""An activity for Temporal's workers that runs a task on the cluster."""

from __future__ import annotations

import asyncio
import hashlib
from contextlib import suppress
from typing import Any

from temporalio import activity
from temporalio.exceptions import ApplicationError
from temporalio.service import RPCError, RPCStatusCode

from . import _calls
from ._aio import AsyncClient
from ._errors import Error, RequestRefused, StillRunning, TaskFailed
from ._results import TaskOutcome

#: The name of the activity, for workflows.
RUN_TASK = "rc_node.run_task"
_BEAT_SECONDS = 5.0
# Trying these again changes nothing.
_FINAL = ("invalid_payload", "permission_denied", "unsupported_operation", "output_incomplete", "result_too_large")
# Only these HTTP statuses of a refusal may pass.
_BUSY = (429, 503)
# Temporal's default limit for a payload is 2 MiB, which includes its envelope.
_RESULT_BYTES_MAX = 2 * 1024 * 1024 - 1024
# An idempotency key has at most 256 bytes.
_NAME_BYTES_MAX = 200


class TaskActivities:
    """Holds the client that the activity uses: ``Worker(…, activities=[TaskActivities(client).run_task])``.

    ``result_bytes_max`` is the size of the largest result that the Temporal server accepts.
    """

    def __init__(self, client: AsyncClient, *, result_bytes_max: int = _RESULT_BYTES_MAX) -> None:
        self._client, self._result_bytes_max = client, result_bytes_max
        # The event loop keeps only weak references.
        self._watchers: set[asyncio.Future[None]] = set()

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
        submitted = asyncio.ensure_future(self._submit(task, info))
        try:
            task_id = await asyncio.shield(submitted)
            if info.attempt > 1:
                before = await self._client.status(task_id)
                if before.ended and not before.ok:
                    await self._client.retry(task_id)
            while True:
                activity.heartbeat(task_id)
                with suppress(StillRunning):
                    return await self._value(await self._client.wait(task_id, beat))
        except asyncio.CancelledError:
            details = activity.cancellation_details()
            if details is None or details.cancel_requested:
                with suppress(Error):
                    await self._client.cancel(await submitted)
            elif not details.worker_shutdown and (server := _server()) is not None:
                watcher = asyncio.ensure_future(self._cancel_when_unwanted(submitted, server, info, beat))
                self._watchers.add(watcher)
                watcher.add_done_callback(self._watchers.discard)
            raise
        except TaskFailed as error:
            raise ApplicationError(str(error), type=error.code, non_retryable=error.code in _FINAL) from error
        except RequestRefused as error:
            raise ApplicationError(str(error), type=error.code, non_retryable=error.status not in _BUSY) from error

    async def _submit(self, task: dict[str, Any], info: Any) -> str:
        """Returns the id of the activity's task, which is the same in all attempts."""
        for task_id in info.heartbeat_details[:1]:
            # The earlier worker may have been of a version with other keys.
            if isinstance(task_id, str) and _calls.is_id(task_id):
                with suppress(RequestRefused):
                    return (await self._client.status(task_id)).task_id
        accepted = await self._client._submit({"idempotency_key": _key(info), **task})
        return str(accepted["task_id"])

    async def _value(self, end: TaskOutcome) -> Any:
        """The result of a task, if Temporal can take it. Temporal itself would retry the activity for ever."""
        value = await self._read(end)
        try:
            size = activity.payload_converter().to_payloads([value])[0].ByteSize()
        except (TypeError, ValueError, RuntimeError) as error:
            text = f"Temporal cannot encode the result of task {end.task_id}: {error}"
            raise TaskFailed(text, code="unsupported_operation", result=end) from error
        if size > self._result_bytes_max and (server := _server()) is not None:
            # A codec may compress the result, or store it elsewhere.
            size = (await server.data_converter.encode([value]))[0].ByteSize()
        if size > self._result_bytes_max:
            text = f"the result of task {end.task_id} has {size} bytes, and Temporal takes {self._result_bytes_max}"
            raise TaskFailed(f"{text}; return it as a file with `out`", code="result_too_large", result=end)
        return value

    async def _read(self, end: TaskOutcome) -> Any:
        """The result of a task, with all of a command's output."""
        try:
            return end.whole()
        except TaskFailed:
            if not end.ok:
                raise
        return {**end.value, **{name: await self._output(end, name) for name in ("stdout", "stderr")}}

    async def _output(self, end: TaskOutcome, name: str) -> str:
        blob, why = end.value.get(f"{name}_blob"), "too long"
        # A stored result may not say which stream was cut.
        if blob or not end.truncated or name not in end.raw.get("cut", [name]):
            data: bytes = await self._client.get_blob(blob) if blob else getattr(end, name)
            with suppress(UnicodeDecodeError):
                return data.decode()
            why = "not UTF-8 text"
        text = f"the {name} of task {end.task_id} is {why}; return it as a file with `out`"
        raise TaskFailed(text, code="output_incomplete", result=end)

    async def _cancel_when_unwanted(self, submitted: asyncio.Future[str], server: Any, info: Any, beat: float) -> None:
        """Watches the task of an attempt that Temporal has given up. The attempt cannot tell whether another one
        follows: ``not_found`` stands for a replaced attempt as well as for a terminated workflow."""
        with suppress(Error):
            task_id = await submitted
            while await _may_go_on(server, info):
                with suppress(StillRunning):
                    await self._client.wait(task_id, beat)
                    return
            await self._client.cancel(task_id)


def _key(info: Any) -> str:
    """Names one execution of an activity. A workflow may use an activity's id again once that activity has ended."""
    name = f"{info.workflow_run_id or info.activity_run_id}/{info.activity_id}"
    if len(name.encode()) > _NAME_BYTES_MAX:
        name = hashlib.sha256(name.encode()).hexdigest()
    return f"{name}/{info.scheduled_time.timestamp():.6f}"


def _server() -> Any:
    """The worker's client of the Temporal server; older SDKs and test environments have none."""
    with suppress(AttributeError, RuntimeError):
        return activity.client()
    return None


async def _may_go_on(server: Any, info: Any) -> bool:
    """Whether Temporal still has the activity open, or cannot be asked."""
    try:
        if info.workflow_id is None:
            alone = await server.get_activity_handle(info.activity_id, run_id=info.activity_run_id).describe()
            return alone.close_time is None
        workflow = await server.get_workflow_handle(info.workflow_id, run_id=info.workflow_run_id).describe()
    except RPCError as error:
        return bool(error.status != RPCStatusCode.NOT_FOUND)
    if workflow.close_time is not None:
        return False
    # The server knows nothing of local activities.
    open_ids = [pending.activity_id for pending in workflow.raw_description.pending_activities]
    return bool(info.is_local or info.activity_id in open_ids)


#: Another name, which programs use.
Activities = TaskActivities
