"""Runs the tasks of a Celery application on the cluster.

With the setting ``worker_pool = "rc_node.celery:ClusterPool"``, ``celery -A APP worker`` takes tasks from the broker
as ever, keeps their states and results in the backend, and decides on retries. Only their bodies run elsewhere. The
pool reports to the worker as the prefork pool does.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Mapping
from contextlib import ExitStack
from typing import Any

from billiard.einfo import ExceptionInfo
from celery.app import trace
from celery.concurrency.thread import TaskPool
from celery.exceptions import TimeLimitExceeded
from celery.utils.log import get_logger

from ._celery import reports
from ._celery.application import ancestors
from ._celery.launcher import TaskLauncher
from ._celery.remote import ProcessEnded, RemoteRun

_log = get_logger(__name__)
# These call the application's tasks. Celery's other tasks only send tasks and read results.
_REMOTE_BUILT_INS = ("celery.map", "celery.starmap")
# Each task needs a connection; a node serves 256, and others need some, too.
_THREADS_MAX = 128
_thread = threading.local()


class _PoolJob:
    """A task that the worker has given to the pool. Celery keeps a weak reference to it."""

    def __init__(self, run: RemoteRun, request: dict[str, Any], lock: threading.RLock) -> None:
        self.run, self._lock = run, lock
        self._received = {name: request[name] for name in ("args", "kwargs")}
        self._held = ExitStack()

    def terminate(self, signal: Any = None) -> None:
        """Called by Celery for ``revoke(terminate=True)`` and at a cold shutdown, once it has stored the state."""
        self.run.terminate()

    def trace(self, target: Any, args: Any, kwargs: Any) -> Any:
        """Runs Celery's tracer, which calls the hooks here and ``call`` for the body."""
        task = self.run.task
        with self._held:
            # Hooks may keep values in the task's object, which all threads share.
            if trace.task_has_custom(task, "before_start"):
                self._held.enter_context(self._lock)
            self._attributes = dict(vars(task))
            _thread.job = self
            try:
                return target(*args, **kwargs)
            finally:
                _thread.job = None

    def call(self) -> Any:
        task = self.run.task
        request = reports.changed(task.request, {}, task)
        # Unlike other attributes, these must not be left out.
        request.update(
            {name: request.get(name) or reports.dumps(task.request.get(name), task) for name in self._received}
        )
        received = {name: reports.dumps(value, task) for name, value in self._received.items()}
        attributes = (
            reports.changed(task, self._attributes, task) if trace.task_has_custom(task, "before_start") else {}
        )
        self._held.close()
        call = {"name": task.name, "module": task.__module__, "ancestors": ancestors(task), "task": attributes}
        call.update(request=request, received={name: text for name, text in received.items() if text != request[name]})
        end = self.run.finish(call)
        if attributes or end.task_attributes:
            self._held.enter_context(self._lock)
        reports.assign(task, {**attributes, **end.task_attributes}, task)
        reports.assign(task.request, end.request_attributes, task)
        return end.result(task)


def _divert(task: Any) -> None:
    """Makes the tracer's call of a task go to the thread's job. Other calls stay here: those of error callbacks, and
    those that hooks make."""
    kind = type(task)
    plain = kind.__call__

    def call(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        job = getattr(_thread, "job", None)
        if job is None or job.run.task is not self:
            return plain(self, *args, **kwargs)
        _thread.job = None
        return job.call()

    kind.__call__ = call


class ClusterPool(TaskPool):  # type: ignore[misc]
    """A pool for Celery's worker. ``--concurrency`` is how many tasks the cluster gets at once.

    ``fields`` are keywords as ``Executor`` takes them, e.g. ``software`` and ``requirements``. The setting ``rc_node``
    adds to them, and so does a task's option: ``@app.task(rc_node={"requirements": {"min_memory_gb": 4}})``.
    """

    fields: Mapping[str, Any] = {}

    def __init__(self, limit: int | None = None, *args: Any, **options: Any) -> None:
        super().__init__(min(limit or 1, _THREADS_MAX), *args, **options)

    def on_start(self) -> None:
        self._hostname = self.options.get("initargs", (None, None))[1]
        fields = {**self.fields, **(self.app.conf.get("rc_node") or {})}
        if self.options.get("maxtasksperchild") or self.options.get("max_memory_per_child"):
            fields["warm"] = None
        self._launcher = TaskLauncher(self.app, self._hostname, fields)
        self._jobs: set[_PoolJob] = set()
        self._locks: dict[str, threading.RLock] = {}

    def on_apply(
        self,
        target: Any,
        args: Any = None,
        kwargs: Any = None,
        callback: Any = None,
        accept_callback: Any = None,
        soft_timeout: float | None = None,
        timeout: float | None = None,
        **more: Any,
    ) -> _PoolJob:
        name, _, request, *_ = args
        task = self.app.tasks[name]
        if name not in self._locks:
            self._locks[name] = threading.RLock()
            if name in _REMOTE_BUILT_INS or task.__module__ != "celery.app.builtins":
                _divert(task)
                task.__trace__ = trace.build_tracer(name, task, self.app.loader, self._hostname, app=self.app)
        soft, hard = soft_timeout or self.options.get("soft_timeout"), timeout or self.options.get("timeout")
        run = RemoteRun(self._launcher, task, (soft, hard), lambda: more["timeout_callback"](soft=True, timeout=soft))
        job = _PoolJob(run, request, self._locks[name])

        def work() -> None:
            # It may have been revoked while it waited for a thread.
            if hasattr(accept_callback, "__self__") and accept_callback.__self__.revoked():
                return
            accept_callback(os.getpid(), time.monotonic())
            try:
                result = job.trace(target, args, kwargs or {})
            except ProcessEnded as end:
                self._report(end.error, more["error_callback"])
                if isinstance(end.error, TimeLimitExceeded):
                    more["timeout_callback"](soft=False, timeout=hard)
            except BaseException as error:
                self._report(error, more["error_callback"])
            else:
                callback(result)

        def done(future: Any) -> None:
            self._jobs.discard(job)
            if not future.cancelled() and (error := future.exception()):
                _log.error("Pool callback raised exception: %r", error, exc_info=error)

        self._jobs.add(job)
        self.executor.submit(work).add_done_callback(done)
        return job

    @staticmethod
    def _report(error: BaseException | None, error_callback: Any) -> None:
        if error is not None:
            try:
                raise error
            except BaseException:
                error_callback(ExceptionInfo())

    def terminate_job(self, pid: int, signal: Any = None) -> None:
        """Does nothing: the process is the worker itself. Celery calls ``terminate`` of the job, too."""

    def on_stop(self) -> None:
        self.executor.shutdown(cancel_futures=True)
        self._launcher.close()

    def on_terminate(self) -> None:
        self.executor.shutdown(wait=False, cancel_futures=True)
        for job in list(self._jobs):
            job.terminate()
        self.on_stop()


#: Another name, which settings of workers use.
Pool = ClusterPool
