"""Runs the tasks of a Celery application on the cluster.

With the setting ``worker_pool = "rc_node.celery:ClusterPool"``, ``celery -A APP worker`` takes tasks from the broker
as ever, keeps their states and results in the backend, and decides on retries. Only the functions run elsewhere.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future, wait
from functools import partial
from importlib import import_module
from typing import Any

from celery.concurrency.base import apply_target
from celery.concurrency.thread import TaskPool
from celery.exceptions import Reject, Retry
from celery.utils.log import get_logger

from ._client import Client
from ._errors import ConnectionLost, NoDevice, NoNode
from ._executor import Executor

_log = get_logger(__name__)
# Before a task is sent again that found no node or no device.
_PAUSE_SECONDS = 1.0
# Fields that a task may read from `self.request`.
_REQUEST = ("id", "retries", "root_id", "parent_id", "group", "correlation_id", "eta", "expires", "delivery_info")


class _ModuleReference:
    """Pickles as a module, which the device imports."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __reduce__(self) -> tuple[Any, ...]:
        return import_module, (self._name,)


class _CallReference:
    """Pickles as ``celery.call``, which only the package has that stands for Celery on the device."""

    def __init__(self, module: str) -> None:
        # Tells the executor which modules to send.
        self.__module__ = module

    def __call__(self, *args: Any) -> Any:
        raise NotImplementedError

    def __reduce__(self) -> tuple[Any, ...]:
        return getattr, (_ModuleReference("celery"), "call")


class _PoolJob:
    """A task that the worker has given to the pool."""

    def __init__(self, limits: tuple[float | None, float | None] = (None, None)) -> None:
        self.limits = limits
        self._lock = threading.Lock()
        self._call: Future[Any] | None = None
        self._is_terminated = False

    def result(self, call: Future[Any]) -> Any:
        with self._lock:
            self._call = call
            if self._is_terminated:
                call.cancel()
        wait([call])
        if self._is_terminated or call.cancelled():
            # The message goes back to the broker unless it is acknowledged, as that of a revoked task is.
            raise Reject("terminated", requeue=True)
        return call.result()

    def terminate(self, signal: Any = None) -> None:
        """Called by Celery for ``revoke(terminate=True)``, which has stored the state, and at a cold shutdown."""
        with self._lock:
            self._is_terminated = True
            call = self._call
        if call is not None:
            call.cancel()


class ClusterPool(TaskPool):  # type: ignore[misc]
    """A pool for Celery's worker. ``--concurrency`` is how many tasks the cluster gets at once.

    ``fields`` are those of the tasks on the cluster, e.g. ``requirements``; a Celery task adds its own ones with the
    option ``rc_node``: ``@app.task(rc_node={"requirements": {"min_memory_gb": 4}})``.
    """

    fields: Mapping[str, Any] = {}

    def on_start(self) -> None:
        self._client = Client()
        self._executors: dict[str, Executor] = {}
        # Devices may have Celery itself, which would look for the broker.
        self._modules = {"celery"}
        self._lock = threading.Lock()
        self._jobs: set[_PoolJob] = set()
        self._thread = threading.local()
        for task in self.app.tasks.values():
            # Celery's own tasks send others.
            if not task.name.startswith("celery."):
                # Automatic retries wrap the function, and are decided here.
                name = "_orig_run" if hasattr(task, "_orig_run") else "run"
                setattr(task, name, partial(self._run, task))

    def on_apply(
        self,
        target: Any,
        args: Any = None,
        kwargs: Any = None,
        callback: Any = None,
        accept_callback: Any = None,
        soft_timeout: float | None = None,
        timeout: float | None = None,
        **_: Any,
    ) -> _PoolJob:
        job = _PoolJob((soft_timeout, timeout))
        request = getattr(accept_callback, "__self__", None)

        def work() -> None:
            # It may have been revoked while it waited for a thread.
            if request is None or not request.revoked():
                self._thread.job = job
                apply_target(target, args, kwargs, callback, accept_callback)

        # Celery itself has only a weak reference.
        self._jobs.add(job)
        self.executor.submit(work).add_done_callback(lambda _: self._jobs.discard(job))
        return job

    def terminate_job(self, pid: int, signal: Any = None) -> None:
        """Does nothing: the process is the worker itself. Celery calls ``terminate`` of the job, too."""

    def on_stop(self) -> None:
        super().on_stop()
        self._close()

    def on_terminate(self) -> None:
        for job in list(self._jobs):
            job.terminate()
        self.on_stop()

    def _close(self) -> None:
        for executor in self._executors.values():
            executor.shutdown()
        self._client.close()

    def _executor(self, task: Any) -> Executor:
        fields = {"name": task.name, **self.fields, **(getattr(task, "rc_node", None) or {})}
        key = json.dumps(fields, sort_keys=True)
        with self._lock:
            if key not in self._executors:
                executor = self._executors[key] = Executor(self._client, max_tasks_per_child=1, **fields)
                # Modules that one task turned out to need are most likely needed by the others, too.
                executor._modules = self._modules
            return self._executors[key]

    def _run(self, task: Any, *args: Any, **kwargs: Any) -> Any:
        job = getattr(self._thread, "job", None) or _PoolJob()
        executor = self._executor(task)
        request = {name: getattr(task.request, name, None) for name in _REQUEST}
        module = task.__module__
        is_waiting = False
        while True:
            call = executor.submit(
                _CallReference(module), _ModuleReference(module), task.name, request, job.limits, args, kwargs
            )
            try:
                return job.result(call)
            except Retry as error:
                asked = error
                break
            except (NoDevice, NoNode, ConnectionLost) as error:
                if not is_waiting:
                    _log.warning("%s[%s] waits: %s", task.name, task.request.id, error)
                is_waiting = True
                time.sleep(_PAUSE_SECONDS)
        # Sends the task again and raises, or raises what `self.retry` got if that was the last try.
        return task.retry(**getattr(asked, "asked", {}))


#: Another name, which settings of workers use.
Pool = ClusterPool
