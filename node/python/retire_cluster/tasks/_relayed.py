"""Task types of the program's own, for tasks that come through Celery or Temporal.

The program that submits the task may have the handler, or the worker. The worker's handler counts first.
"""

from __future__ import annotations

from typing import Any

import rc_node

from ._handlers import task_registry
from ._model import Task
from ._results import TaskResult


def own_request(client: rc_node.Client, task_type: str, payload: Any) -> dict[str, Any] | None:
    """The task that runs this program's handler; ``None`` if it has none for the type."""
    if task_type not in task_registry.list_types():
        return None
    return task_registry.request(client, Task(task_type, {} if payload is None else payload))


def task_arguments(client: rc_node.Client, task_type: str, payload: Any) -> list[Any]:
    """The arguments for the worker. Older workers take only the first two."""
    request = own_request(client, task_type, payload)
    return [task_type, payload] if request is None else [task_type, payload, request]


def own_value(client: rc_node.Client, end: rc_node.TaskOutcome) -> Any:
    """Returns the handler's result, or raises ``TaskFailed`` with its error."""
    result = TaskResult.read(client, end)
    if result.success:
        return result.result_data
    text = f"task {end.task_id} {result.status.value}: {result.error_message}"
    raise rc_node.TaskFailed(text, code=result.error_type or result.status.value, result=end)
