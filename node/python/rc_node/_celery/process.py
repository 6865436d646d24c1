"""The process on a device, which takes the place of a child of the prefork pool.

It reads a call from each line of its input and writes a line as the answer, as the node expects of a warm process.
An answer is ``value``, ``opaque`` or ``error`` for a task that has run; ``wants`` for one that has touched a file that
was not sent; and ``again``, ``module`` or ``unprepared`` for one that has not begun.
"""

from __future__ import annotations

import base64
import faulthandler
import json
import os
import pickle
import signal
import sys
import threading
import traceback
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from celery import _state, signals
from celery.app import trace
from celery.app.task import Context
from celery.exceptions import Reject, SoftTimeLimitExceeded
from celery.utils.serialization import get_pickleable_exception
from kombu import serialization

from .._worker.files import ProjectCopy
from . import relay, reports
from .application import DeviceApplication

#: The beginning of the text with which `faulthandler` ends the process.
HARD_LIMIT = b"Timeout ("
#: Holds an answer that is too long for the line, which is then empty.
ANSWER_FILE = "rc-celery-answer"
# A result has the first 64 KiB of the standard output.
_LINE_BYTES_MAX = 48 * 1024
_LATER_HOOKS = ("on_success", "on_failure", "on_retry", "after_return")
_ATTRIBUTE_BYTES_MAX = 1024 * 1024


class TaskProcess:
    """Runs tasks one after the other."""

    def __init__(self, worker: dict[str, Any]) -> None:
        self._worker, self._pid = worker, os.getpid()
        self._answers = os.fdopen(os.dup(1), "wb")
        os.dup2(2, 1)
        self._files = ProjectCopy(self._stop_for)
        self._files.update(pickle.loads(worker["files"]))
        os.chdir(self._files.prefix + worker["cwd"])
        sys.path[:0] = [self._files.prefix + path for path in worker["path"]]
        sys.dont_write_bytecode = True
        self._relay = relay.WorkerRelay(self._files.home, worker["levels"])
        self._application = DeviceApplication(worker, self._relay, self._files.prefix)
        #: The attributes of each task before its first run.
        self._attributes: dict[str, dict[str, Any]] = {}
        self._reported: set[str] = set()
        signal.signal(signal.SIGUSR1, _raise_soft_limit)

    def answer(self, fields: list[Any]) -> None:
        line = base64.b64encode(pickle.dumps(fields, 4))
        if len(line) > _LINE_BYTES_MAX:
            Path(self._files.home, ANSWER_FILE).write_bytes(line)
            line = b""
        self._answers.write(line + b"\n")
        self._answers.flush()

    def _stop_for(self, path: str) -> None:
        """Ends the process, because the task could catch an exception."""
        self._relay.writer.send("ended")
        self.answer(["wants", path])
        os._exit(0)

    def run(self, call: dict[str, Any]) -> list[Any]:
        if not _is_first_lease(call["term"]):
            return ["again"]
        self._files.update(call["changes"])
        self._files.guard.roots = call["roots"]
        with ExitStack() as stack:
            try:
                task = self._application.task(call["name"], call["module"], call["ancestors"])
                stack.enter_context(running(task, Context()))
                reports.assign(task.request, call["request"], task)
            except ModuleNotFoundError as error:
                return ["module", error.name]
            except Exception as error:
                return ["unprepared", f"{type(error).__name__}: {error}", traceback.format_exc()]
            stack.callback(setattr, self._relay, "task", None)
            answer = self._trace(task, call)
        if os.getpid() != self._pid:
            # A child that the task has forked must not answer.
            os._exit(0)
        self._relay.writer.send("ended")
        return answer

    def _prepare(self, task: Any, call: dict[str, Any]) -> None:
        """Repeats the hooks that come before a task, for what they set in its process: context variables, for example.
        Their other effects, and the attributes that they set, are those of the worker's run."""
        request, application = task.request, self._application
        if signals.task_prerun.has_listeners(task) or trace.task_has_custom(task, "before_start"):
            reports.assign(request, call["received"], task)
            args, kwargs = request.args, request.kwargs
            application.repeat(
                signals.task_prerun, sender=task, task_id=request.id, task=task, args=args, kwargs=kwargs
            )
            with self._relay.contained(), application.optional(f"before_start of {task.name}"):
                task.before_start(request.id, args, kwargs)
            reports.assign(request, call["request"], task)
        reports.assign(task, call["task"], task)
        for what in application.failures.keys() - self._reported:
            self._relay.writer.send("warning", what, application.failures[what])
            self._reported.add(what)

    def _trace(self, task: Any, call: dict[str, Any]) -> list[Any]:
        request = task.request
        self._relay.writer.send("started")
        if not self._attributes:
            self._relay.task = task
            task.app.loader.init_worker_process()
            signals.worker_process_init.send(sender=self._worker["hostname"])
            self._relay.task = None
        attributes = self._attributes.setdefault(task.name, dict(vars(task)))
        self._prepare(task, call)
        if self._files.is_changed:
            # The worker has written these files itself.
            self._files.undo()
        before = {name: value for name, value in vars(request).items() if name != "_children"}
        self._relay.task = task
        try:
            with self._limits(*call["limits"]):
                function = task if trace.task_has_custom(task, "__call__") else task.run
                value = function(*request.args, **request.kwargs)
            end = _returned(value, task)
        except (SystemExit, KeyboardInterrupt) as error:
            code = getattr(error, "code", 1) or 0
            os._exit(code if isinstance(code, int) else 1)
        except BaseException as error:
            end = _raised(error, task)
        # Only hooks can see them, and a task may keep a whole model there.
        has_hooks = any(trace.task_has_custom(task, name) for name in _LATER_HOOKS)
        kept = reports.changed(task, attributes, task) if has_hooks else {}
        kept = {name: text for name, text in kept.items() if len(text) <= _ATTRIBUTE_BYTES_MAX}
        return [*end, reports.changed(request, before, task), kept, self._files.changes()]

    @contextmanager
    def _limits(self, soft: float | None, hard: float | None) -> Iterator[None]:
        def interrupt() -> None:
            self._relay.writer.send("soft limit")
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR1)

        timer = threading.Timer(soft or 0, interrupt)
        if hard:
            # Its thread needs no GIL, and a task cannot catch it.
            faulthandler.dump_traceback_later(hard, file=self._answers, exit=True)
        try:
            if soft:
                timer.start()
            yield
        finally:
            timer.cancel()
            faulthandler.cancel_dump_traceback_later()
            if soft:
                timer.join()


@contextmanager
def running(task: Any, request: Any) -> Iterator[None]:
    """Makes a task the thread's current one."""
    _state._task_stack.push(task)
    task.request_stack.push(request)
    try:
        yield
    finally:
        task.request_stack.pop()
        _state._task_stack.pop()


def _raise_soft_limit(*_: object) -> None:
    raise SoftTimeLimitExceeded


def _is_first_lease(term: int) -> bool:
    """Whether no other device can have begun this task. The cluster starts a lost task again whatever its retry policy
    says, and here Celery must decide that. An epoch has the term above bit 32, and below it the number of the lease."""
    epoch = int(os.environ["RC_TASK_EPOCH"])
    return epoch >> 32 <= term and (epoch >> 24) & 0xFF == 0


def _returned(value: Any, task: Any) -> list[Any]:
    with suppress(Exception):
        return ["value", reports.dumps(value, task)]
    with suppress(Exception):
        # The backend would store no more of it than this.
        kind, encoding, data = serialization.dumps(value, task.backend.serializer)
        return ["value", reports.dumps(serialization.loads(data, kind, encoding, force=True), task)]
    # The task fails only if somebody wants the result.
    return ["opaque", [type(value).__name__, repr(value)]]


def _raised(error: BaseException, task: Any) -> list[Any]:
    text = "".join(traceback.format_exception(type(error), error, getattr(error.__traceback__, "tb_next", None)))
    try:
        data = reports.dumps(error, task)
        reports.loads(data, task)
    except Exception:
        plain = Reject(repr(error.reason), error.requeue) if isinstance(error, Reject) else error
        data = reports.dumps(get_pickleable_exception(plain), task)
    return ["error", [data, text]]


def serve() -> None:
    calls = os.fdopen(os.dup(0), "rb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    process = TaskProcess(pickle.loads(Path(sys.argv[1]).read_bytes()))
    for line in filter(bytes.strip, calls):
        if "RC_TASK_FILE" in os.environ:
            names = json.loads(Path(os.environ["RC_TASK_FILE"]).read_text())
            os.environ.update({name: str(value) for name, value in names.items()})
        process.answer(process.run(pickle.loads(base64.b64decode(line))))
    # Threads that a task has left must not keep the result back.
    os._exit(0)
