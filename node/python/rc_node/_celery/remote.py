"""Follows one run of a task on the cluster, in the worker's thread that traces the task."""

from __future__ import annotations

import base64
import logging
import os
import pickle
import sys
import threading
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Callable

from billiard.common import human_status
from celery.app.task import Context
from celery.exceptions import TimeLimitExceeded, WorkerLostError
from celery.utils.log import get_logger, get_task_logger

from .. import _command
from .._errors import ConnectionLost, Error, NoDevice, NoNode, RemoteError, RemoteTraceback, RequestRefused
from .._pool import _changes
from .._results import TaskOutcome
from .._undo import RunJournal
from .._wire import finish
from . import reports
from .launcher import TaskLauncher, data_hint
from .process import HARD_LIMIT, running

_log = get_logger("rc_node.celery")
# Before the node is asked again.
_PAUSE_SECONDS = 1.0
# As the cluster's default crash limit: a task that kills its devices must not go through all of them.
_LOSSES_MAX = 3
# Outcomes of an attempt whose device went away while the task may have run.
_LOSSES = ("lost", "crashed", "preempted", "released isolated")
_KILLED = 128
# HTTP statuses of refusals that may pass.
_BUSY = (429, 503)


class ProcessEnded(BaseException):
    """Leaves the tracer, as the death of a prefork child does. ``error`` is ``None`` if Celery has asked for it."""

    def __init__(self, error: Exception | None) -> None:
        super().__init__(error)
        self.error = error


class _DeviceLost(Exception):
    """The run will give no answer, through no fault of the task."""


class _InputLost(_DeviceLost):
    """The device could not get the task's files, so nothing has run."""


@dataclass
class RunEnd:
    """The device's answer: the result, and the attributes that the body has set."""

    device: str | None
    kind: str
    data: Any
    request_attributes: dict[str, str]
    task_attributes: dict[str, str]

    def result(self, task: Any) -> Any:
        """Returns or raises what the body did."""
        if self.kind == "value":
            return reports.loads(self.data, task)
        if self.kind == "opaque":
            name, text = self.data
            # Serializers refuse it as they refuse the value.
            return type(name, (), {"__repr__": lambda _: text})()
        data, text = self.data
        try:
            error = reports.loads(data, task)
        except Exception:
            error = RemoteError(text.strip().splitlines()[-1], code="task_error")
        raise error from RemoteTraceback(f"on {self.device}:\n{text}")


class RemoteRun:
    """Runs a task's body at most once, unless the task has ``acks_late`` and its device is lost."""

    def __init__(self, launcher: TaskLauncher, task: Any, limits: Any, on_soft_limit: Callable[[], object]) -> None:
        self.task = task
        self._launcher, self._client = launcher, launcher.client
        self._limits, self._on_soft_limit = limits, on_soft_limit
        self._terminated = threading.Event()
        self._task_id: str | None = None
        self._has_waited = False
        #: The files for which the run was stopped, and the number of prints and log records that it had shown by then.
        self._wanted: set[str] = set()
        self._shown_before = 0

    def terminate(self) -> None:
        self._terminated.set()
        self._cancel()

    def _cancel(self) -> None:
        if (task_id := self._task_id) is not None:
            with suppress(Error):
                self._client.cancel(task_id)

    def finish(self, call: dict[str, Any]) -> RunEnd:
        losses = 0
        while True:
            self._reader, self._offset, self._shown = reports.ReportReader(), 0, 0
            self._has_started = self._has_called = self._has_ended = False
            self._is_watched = True
            # A retry waits for the end of this run. If it ended first, the state RETRY would replace its FAILURE.
            self._successors: list[Callable[[], object]] = []
            try:
                if (end := self._try({**call, "limits": self._limits})) is not None:
                    return end
            except _DeviceLost as lost:
                self._cancel()
                self._check_terminated()
                self._launcher.bundle.forget_blobs()
                losses += 1
                # A run without grants has no effect but its reports.
                is_unseen = not self._has_started and self._is_watched and self._launcher.may_restart(self.task)
                if losses >= _LOSSES_MAX or not (self.task.acks_late or is_unseen or isinstance(lost, _InputLost)):
                    raise ProcessEnded(WorkerLostError(f"Worker exited prematurely: {lost}.")) from None
                _log.warning("%s[%s] starts again: %s", self.task.name, self.task.request.id, lost)
            except BaseException:
                self._cancel()
                raise
            finally:
                self._task_id = None

    def _check_terminated(self) -> None:
        if self._terminated.is_set():
            raise ProcessEnded(None)

    def _wait(self, why: Exception) -> None:
        if not self._has_waited:
            _log.warning("%s[%s] waits: %s", self.task.name, self.task.request.id, why)
        self._has_waited = True
        self._terminated.wait(_PAUSE_SECONDS)
        self._check_terminated()

    def _patiently(self, action: Callable[[], Any]) -> Any:
        while True:
            try:
                return action()
            except (NoNode, ConnectionLost) as error:
                self._wait(error)

    def _try(self, call: dict[str, Any]) -> RunEnd | None:
        """Submits the task once. Returns ``None`` if it has not begun, and can be submitted again."""
        self._check_terminated()
        request = self._patiently(lambda: self._launcher.request(self.task, call))
        try:
            accepted = finish(self._client._api._submit(request, prefer="follow"))
        except NoNode as error:
            self._wait(error)
            return None
        except RequestRefused as error:
            if error.code == "blob_missing":
                self._launcher.bundle.forget_blobs()
            elif error.status not in _BUSY:
                raise
            self._wait(error)
            return None
        except ConnectionLost as error:
            raise _DeviceLost("the node stopped while it accepted the task") from error
        task_id = self._task_id = str(accepted["task_id"])
        self._check_terminated()
        if accepted.get("reason"):
            try:
                finish(_command.check_device(self._client._api, task_id))
            except (NoDevice, NoNode, ConnectionLost) as error:
                self._check_terminated()
                if isinstance(error, NoDevice):
                    self._launcher.check_unfit(self.task)
                self._wait(error)
        self._patiently(lambda: self._follow(task_id))
        outcome = self._patiently(lambda: self._client.wait(task_id))
        self._check_terminated()
        try:
            return self._conclude(outcome)
        finally:
            finish(_command.release(self._client._api, outcome))

    def _follow(self, task_id: str) -> None:
        """Carries out reports as they come."""
        try:
            for line in self._client.logs(task_id):
                self._check_terminated()
                if line.event == "over" and line.raw["outcome"] in _LOSSES:
                    raise _DeviceLost(f"{line.raw['device']} went away ({line.raw['outcome']})")
                if line.stream == "stderr":
                    self._feed(line.data, int(line.raw["offset"]))
                elif line.event == "ended":
                    return
            raise ConnectionLost("the node stopped")
        except (NoNode, ConnectionLost):
            self._is_watched = False
            raise

    def _feed(self, data: bytes, offset: int) -> None:
        """Takes a part of the stream. After a gap it takes nothing more, until the result fills the gap."""
        if offset > self._offset:
            self._has_started = True
            return
        data = data[self._offset - offset :]
        self._offset += len(data)
        for kind, *fields in self._reader.feed(data):
            self._check_terminated()
            self._carry_out(kind, fields)

    def _carry_out(self, kind: str, fields: list[Any]) -> None:
        task = self.task
        if kind == "started":
            self._has_started = True
        elif kind == "ended":
            self._has_ended = True
        elif kind == "soft limit":
            self._on_soft_limit()
        elif kind == "warning":
            self._launcher.warn_once(*fields)
        elif kind == "output":
            self._shown += 1
            if self._shown > self._shown_before:
                _show(task, *fields)
        elif kind == "raw":
            with suppress(OSError):
                os.write(2, fields[0])
        elif kind == "call":
            target, method, data = fields
            args, kwargs = reports.loads(data, task)
            owners = {"app": task.app, "control": task.app.control, "task": task, "backend": task.backend}
            action = partial(getattr(owners.get(target, task.app.backend), method), *args, **kwargs)
            if method == "send_task" and kwargs["task_id"] == task.request.id:
                self._successors.append(action)
            else:
                self._has_called = True
                action()

    def _fetch(self, blob: str) -> bytes:
        try:
            return bytes(self._patiently(lambda: self._client.get_blob(blob)))
        except RequestRefused as error:
            raise _DeviceLost("its result was only on a device that went away") from error

    def _attempts(self, outcome: TaskOutcome) -> list[Any]:
        return list(self._patiently(lambda: self._client.task(outcome.task_id))["attempts"])

    def _conclude(self, outcome: TaskOutcome) -> RunEnd | None:
        value = outcome.value if isinstance(outcome.value, dict) else {}
        if not self._has_ended:
            self._feed(self._fetch(value["stderr_blob"]) if value.get("stderr_blob") else outcome.stderr, 0)
        if outcome.stdout.startswith(HARD_LIMIT):
            raise ProcessEnded(TimeLimitExceeded(self._limits[1]))
        if not outcome.ok or not outcome.stdout.endswith(b"\n"):
            self._failed(outcome, value.get("return_code"))
            return None
        files = value.get("files")
        kind, *fields = pickle.loads(base64.b64decode(self._fetch(files[0]["blob"]) if files else outcome.stdout))
        if kind == "again":
            attempts = self._attempts(outcome)
            self._launcher.note_epoch(attempts[0]["epoch"])
            if self._has_started or any(attempt["outcome"] in _LOSSES for attempt in attempts):
                raise _DeviceLost("its device went away")
        elif kind == "module":
            self._patiently(lambda: self._launcher.note_unfit(self.task, outcome, f"no module {fields[0]!r}"))
        elif kind == "unprepared":
            error = RemoteError(f"{outcome.device} cannot load {self.task.name}: {fields[0]}", code="task_error")
            raise error from RemoteTraceback(fields[1])
        elif not self._has_ended:
            text = f"{self.task.name} ran on {outcome.device}, but some of what it sent, stored or logged is lost"
            raise RemoteError(text, code="output_incomplete")
        elif kind == "wants":
            self._send_with(fields[0])
        else:
            *fields, changes = fields
            _changes.write(changes, RunJournal(self._client._wire.address.data))
            for send in self._successors:
                send()
            return RunEnd(outcome.device, kind, *fields)
        return None

    def _send_with(self, path: str) -> None:
        """The run was stopped at a file that had not been sent. It may begin again if it has had no effect so far."""
        self._launcher.grant(self.task, path)
        has_effects = self._has_called or (self._has_started and not self._launcher.may_restart(self.task))
        if has_effects or path in self._wanted:
            text = f"{self.task.name} needs {path}, which was not sent to the device"
            raise reports.refusal(text, data_hint(path), "input_failed")
        self._wanted.add(path)
        self._shown_before = max(self._shown, self._shown_before)

    def _failed(self, outcome: TaskOutcome, code: int | None) -> None:
        """Raises what a process without an answer means for the task, unless another device may do better."""
        if outcome.error_class == "network_error" and code is None and len(self._attempts(outcome)) == 1:
            raise _InputLost(outcome.error_message)
        if outcome.error_class in ("device_lost", "preempted", "network_error") and code is None:
            raise _DeviceLost(outcome.error_message)
        if outcome.status in ("cancelled", "timeout") or (code is None and not self._has_started):
            outcome.check()
        if self._has_started or (code or 0) > _KILLED:
            how = outcome.error_message if code is None else human_status(_KILLED - code if code > _KILLED else code)
            raise ProcessEnded(WorkerLostError(f"Worker exited prematurely: {how} on {outcome.device}."))
        last = outcome.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        self._launcher.note_unfit(
            self.task, outcome, f"no Python that can run Celery ({last or outcome.error_message})"
        )


def _show(task: Any, name: str, task_id: str | None, kind: str, content: Any, is_task_logger: bool = False) -> None:
    """Prints or logs what a task has on the device. Formatters take the task's name and id from Celery's stacks."""
    with ExitStack() as stack:
        if (name, task_id) != (task.name, task.request.id):
            stack.enter_context(running(task.app.tasks.get(name, task), Context(id=task_id)))
        if kind == "log":
            record = logging.makeLogRecord(content)
            (get_task_logger if is_task_logger else logging.getLogger)(record.name).callHandlers(record)
        else:
            getattr(sys, kind).write(content)
