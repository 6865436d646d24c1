"""How tasks stand and end."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timezone
from typing import Any

import rc_node
from rc_node import _stored_results
from rc_node._worker.output import HEADER

from ._model import TaskStatus


def seconds_between(start: str | None, end: str | None) -> float | None:
    """The time between two moments as the node writes them; ``None`` for the end is now."""
    if start is None:
        return None
    until = _moment(end) if end else datetime.now(timezone.utc)
    return max((until - _moment(start)).total_seconds(), 0.0)


def _moment(text: str) -> datetime:
    # Before Python 3.11, `fromisoformat` knows no Z.
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


@dataclass
class TaskResult:
    """The end of a task."""

    task_id: str
    status: TaskStatus
    result_data: Any = None
    error_message: str = ""
    #: The class of the error, see ``TaskError``.
    error_type: str | None = None
    device_id: str | None = None
    #: Seconds that the attempt took.
    execution_time: float | None = None

    @property
    def type(self) -> str | None:
        """Another name of ``error_type``."""
        return self.error_type

    @property
    def success(self) -> bool:
        return self.status == TaskStatus.COMPLETED

    @classmethod
    def read(cls, client: rc_node.Client, end: rc_node.TaskOutcome) -> TaskResult:
        result = cls(end.task_id, TaskStatus(end.status), end.value, end.error_message, end.error_class, end.device)
        result.execution_time = seconds_between(end.raw.get("started_at"), end.raw.get("finished_at"))
        if end.stdout.startswith(_stored_results.FIRST_HEADER):
            result.result_data, message = _stored_results.first_handler_result(end, client.get_blob)
            if message is not None:
                result.status, result.error_message = TaskStatus.FAILED, message
        if not end.stdout.startswith(HEADER):
            return result
        # The result of a handler in Python.
        from rc_node._pool._job import read_call

        result.result_data, error = read_call(client, end) or (result.result_data, None)
        if error is not None:
            result.error_message = (
                str(error) if isinstance(error, rc_node.Error) else f"{type(error).__name__}: {error}"
            )
        return result


@dataclass
class TaskState:
    """How a task stands."""

    id: str
    status: TaskStatus
    #: Percent.
    progress: int = 0
    device_id: str | None = None
    task_type: str | None = None
    #: ``cpu`` in percent of one core, ``memory`` in MiB.
    resource_usage: dict[str, float] = field(default_factory=lambda: {"cpu": 0.0, "memory": 0.0})

    @property
    def value(self) -> str:
        """The status as text."""
        return self.status.value

    @classmethod
    def read(cls, view: dict[str, Any]) -> TaskState:
        status = TaskStatus(view["status"])
        progress = view.get("progress") or (100 if status == TaskStatus.COMPLETED else 0)
        state = cls(view["task_id"], status, progress, view.get("device"), view.get("task_type"))
        used = view.get("resource_usage") or {}
        start = [attempt.get("started_at") for attempt in view.get("attempts") or []]
        elapsed = seconds_between(start[-1], None) if start else None
        if elapsed and used.get("cpu_seconds"):
            state.resource_usage["cpu"] = round(100 * used["cpu_seconds"] / elapsed, 1)
        state.resource_usage["memory"] = used.get("max_memory_mb") or 0.0
        return state
