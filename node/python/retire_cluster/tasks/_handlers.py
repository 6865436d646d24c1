"""Task types of the program's own.

When this program submits such a task, it sends the handler along, so no device needs to know it; the device needs
Python, and an owner who allows commands. ``TaskExecutor.serve`` offers the handlers to all other programs instead.
"""

from __future__ import annotations

import logging
from typing import Any, Callable

import rc_node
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

    def add_to(self, worker: rc_node.Worker) -> None:
        """Registers all handlers with a worker."""
        for task_type, (handler, limits) in self._handlers.items():
            timeout = limits.get("requirements", {}).get("timeout_seconds")
            memory = limits.get("sandbox", {}).get("memory_limit")
            memory_bytes = None if memory is None else int(float(memory.removesuffix("MiB")) * 2**20)
            worker.task(task_type, timeout=timeout, memory_bytes=memory_bytes)(handler)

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
        from rc_node._pool._job import single_call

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

    def register_handler(self, task_type: str, handler: Handler | BaseTaskHandler) -> None:
        """Makes a function a task type; it gets the payload and returns the result."""
        if isinstance(handler, BaseTaskHandler) and not callable(handler):
            handler = handler.execute
        limits, requirements, sandbox = self.resource_limits, {}, {}
        if "execution_time" in limits:
            requirements["timeout_seconds"] = limits["execution_time"]
        if "cpu_percent" in limits:
            requirements["max_cpu_usage"] = limits["cpu_percent"]
        if "memory_mb" in limits:
            sandbox["memory_limit"] = f"{limits['memory_mb']}MiB"
        task_registry.add(task_type, handler, {"requirements": requirements, "sandbox": sandbox})

    def serve(self, client: Client | None = None, **options: Any) -> None:
        """Makes this program a worker: offers all registered handlers to the cluster, until Ctrl-C.

        Takes the arguments of ``rc_node.Worker``.
        """
        if "cpu_percent" in self.resource_limits:
            advice = f"rc-node policy set cpu.max={self.resource_limits['cpu_percent']:g}"
            self.logger.warning("a worker cannot set `cpu_percent` for its device; run: %s", advice)

        worker = rc_node.Worker(client, **options)
        task_registry.add_to(worker)
        worker.serve()


executor = TaskExecutor()
