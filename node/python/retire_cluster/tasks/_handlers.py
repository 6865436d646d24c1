"""Task types of the program's own. Submitting such a task sends its handler along, so no device needs to know it; the
device needs Python, and an owner who allows commands."""

from __future__ import annotations

import logging
from typing import Any, Callable

from rc_node import Client

from ._model import Task

Handler = Callable[[Any], Any]


class BaseTaskHandler:
    """A task type: its name, and the work."""

    task_type: str = ""

    def execute(self, payload: Any) -> Any:
        raise NotImplementedError


class TaskRegistry:
    """The task types that this program defines."""

    def __init__(self) -> None:
        self._handlers: dict[str, tuple[Handler, dict[str, Any]]] = {}

    def register(self, handler: BaseTaskHandler) -> None:
        """Adds a handler under its ``task_type``, or replaces the one there."""
        if not handler.task_type:
            raise ValueError(f"{type(handler).__name__} has no task_type")
        self.add(handler.task_type, handler.execute, {})

    def add(self, task_type: str, handler: Handler, limits: dict[str, Any]) -> None:
        self._handlers[task_type] = (handler, limits)

    def unregister(self, task_type: str) -> None:
        self._handlers.pop(task_type, None)

    def list_types(self) -> list[str]:
        return sorted(self._handlers)

    def has_files(self, task: Task) -> bool:
        """Whether files can go into the task's directory and come out of it."""
        return task.task_type in self._handlers or (task.task_type == "command" and isinstance(task.payload, dict))

    def request(
        self, client: Client, task: Task, takes_files: bool = False, passes_files: bool = False
    ) -> dict[str, Any]:
        """The task as the node takes it. The two switches are for the steps of a chain."""
        request = task.request()
        if task.task_type not in self._handlers:
            if passes_files:
                request["payload"] = {"out": ["**"], **request["payload"]}
            return request
        # Slow to load, and only needed here.
        from rc_node._job import single_call

        handler, limits = self._handlers[task.task_type]
        for part, values in limits.items():
            request[part] = {**values, **request.get(part, {})}
        options = {"takes_files": takes_files, "passes_files": passes_files}
        payload = single_call(client, handler, [task.payload], {}, is_keyed="idempotency_key" in request, **options)
        return {"name": task.task_type, **request, "task_type": "command", "payload": payload}


task_registry = TaskRegistry()


class TaskExecutor:
    """Registers functions as task types, with limits for them.

    ``resource_limits`` are ``execution_time`` in seconds, ``memory_mb``, and ``cpu_percent``: a device that is busier
    takes none of these tasks. How many tasks a device runs at once is its owner's choice (``rc-node
    --max-concurrent-tasks``), and the sandbox is always on.
    """

    def __init__(
        self,
        max_concurrent_tasks: int = 5,
        resource_limits: dict[str, float] | None = None,
        sandbox_enabled: bool = True,
        log_level: str = "INFO",
    ) -> None:
        self.max_concurrent_tasks = max_concurrent_tasks
        self.resource_limits = dict(resource_limits or {})
        self.logger = logging.getLogger("retire_cluster.executor")
        self.logger.setLevel(log_level)
        if not sandbox_enabled:
            self.logger.warning("tasks run in the sandbox nevertheless")

    def register_handler(self, task_type: str, handler: Handler) -> None:
        """Makes a function a task type; it gets the payload and returns the result."""
        limits, requirements, sandbox = self.resource_limits, {}, {}
        if "execution_time" in limits:
            requirements["timeout_seconds"] = limits["execution_time"]
        if "cpu_percent" in limits:
            requirements["max_cpu_usage"] = limits["cpu_percent"]
        if "memory_mb" in limits:
            sandbox["memory_limit"] = f"{limits['memory_mb']}MiB"
        task_registry.add(task_type, handler, {"requirements": requirements, "sandbox": sandbox})


executor = TaskExecutor()
