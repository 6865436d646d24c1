"""Calls methods of the program when something happens to its tasks, from the node's events."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any

import rc_node

from ._model import Task, TaskStatus
from ._results import TaskResult

_log = logging.getLogger("retire_cluster.hooks")


class TaskLifecycleHandler:
    """The methods that a handler for ``scheduler.add_handler`` may have. It need not derive from this class."""

    def on_submit(self, task: Task) -> None:
        """The task was submitted."""

    def on_schedule(self, task: Task, device: Any) -> None:
        """It was assigned to a device, which has ``id`` and ``name``."""

    def on_start(self, task: Task) -> None:
        """It runs."""

    def on_progress(self, task: Task, progress: int) -> None:
        """It reported its progress in percent."""

    def on_complete(self, task: Task, result: TaskResult) -> None:
        """It has completed."""

    def on_error(self, task: Task, error: TaskResult) -> None:
        """It has failed for good."""


class FailoverHandler:
    """Further methods that a handler may have. The cluster tries failed tasks again by itself, and runs those of a lost
    device elsewhere."""

    def on_device_failure(self, device_id: str, running_tasks: list[Task]) -> None:
        """A device was lost, with these tasks of this program."""

    def on_task_failure(self, task: Task, error: TaskResult) -> None:
        """A task has failed for good."""


class HookDispatcher:
    """Follows the node's events in a thread of its own."""

    def __init__(self, client: rc_node.Client) -> None:
        self._client = client
        self._handlers: list[Any] = []
        self._tasks: dict[str, Task] = {}
        self._devices: dict[str, Any] = {}
        self._lock = threading.RLock()
        # A node records events once somebody has asked for them.
        recorded = [event["id"] for event in client.events(follow=False) if "id" in event]
        # Without an id, the thread would miss the events before it has connected. No event precedes "0.0".
        threading.Thread(target=self._follow, args=(recorded[-1] if recorded else "0.0",), daemon=True).start()

    def add(self, handler: Any) -> None:
        self._handlers.append(handler)

    @contextmanager
    def submitting(self, tasks: list[Task]) -> Iterator[None]:
        """Holds events back until the ids of these tasks are known."""
        with self._lock:
            yield
            self._tasks.update({task.id: task for task in tasks})
            for task in tasks:
                self._call("on_submit", task)

    def _follow(self, last: str) -> None:
        try:
            for event in self._client.events(last_event_id=last):
                try:
                    self._tell(event)
                except Exception:
                    _log.exception("a handler failed")
        except rc_node.Error as error:
            _log.warning("the handlers hear nothing any more: %s", error)

    def _tell(self, event: dict[str, Any]) -> None:
        kind = event["event"]
        with self._lock:
            if kind == "peer.lost":
                lost = [task for task in self._tasks.values() if self._devices.get(task.id) == event.get("device")]
                self._call("on_device_failure", event.get("device"), lost)
                return
            task = self._tasks.get(event.get("task_id", ""))
        if task is None:
            return
        task.status = TaskStatus(event.get("status") or task.status)
        device = event.get("device")
        if kind == "on_schedule" or (task.id not in self._devices and device):
            # A task that ends at once has no events of its own for the steps before.
            self._devices[task.id] = device
            self._call("on_schedule", task, SimpleNamespace(id=device, name=device))
            if kind in ("on_complete", "on_error"):
                self._call("on_start", task)
        if kind == "on_start":
            self._call(kind, task)
        elif kind == "on_progress":
            self._call(kind, task, event.get("progress") or 0)
        elif kind in ("on_complete", "on_error"):
            result = TaskResult.read(self._client, self._client.wait(task.id))
            with self._lock:
                self._tasks.pop(task.id, None)
                self._devices.pop(task.id, None)
            self._call(kind, task, result)
            if kind == "on_error":
                self._call("on_task_failure", task, result)

    def _call(self, name: str, *args: Any) -> None:
        for handler in self._handlers:
            method = getattr(handler, name, None)
            if method is not None:
                method(*args)
