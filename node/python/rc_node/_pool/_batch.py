"""The futures of an executor, and the task that runs several of them in one process."""

from __future__ import annotations

import logging
import threading
import time
from concurrent.futures import Future
from contextlib import nullcontext, suppress
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from .. import _calls, _command, _reports
from .._client import iterate
from .._errors import Error, NoDevice, RequestRefused
from .._reports import BrokenProcessPool, ProcessDied, Report, ReportReader
from .._rerun import may_rerun
from .._results import Json, TaskOutcome
from .._wire import finish
from .._worker.main import LOOK_SECONDS
from . import _changes, _notes, _packages
from ._job import PackedJob, PreparedCall

if TYPE_CHECKING:
    from .._executor import Executor

#: What devices lack for a call, by their ids: the name of each, and the kind and the name of what it lacks.
Unfit = dict[str, tuple[str, str, str]]

# A task that ends in this time needs no connection for its log.
_QUICK_SECONDS = 0.05
# Starting a process rarely takes longer.
_START_SECONDS = 0.5
_WANTS_MAX, _LOSSES_MAX = 64, 5
# After so many conflicts, calls take turns, because only one of those that run at once can succeed.
_CONFLICTS_FREE = 1


class CallEffects(NamedTuple):
    """The last part of a report about a call that has ended; see ``_worker/main.py``."""

    changes: Any
    printed: int
    is_mixed: bool
    has_others: bool


class CallFuture(Future[Any]):
    """A future that can be cancelled until its result is there."""

    def __init__(self, prepared: PreparedCall | None, kind: str, is_mapped: bool) -> None:
        super().__init__()
        self.prepared, self.is_mapped = prepared, is_mapped
        #: Calls of one kind are expected to take equally long.
        self.kind = kind
        self.batch: CallBatch | None = None
        self.unfit: Unfit = {}
        self.described: Any = None
        #: The error of an import that would fail here, too, and whether the initializer has raised it.
        self.own_error: tuple[BaseException, bool] | None = None
        #: The device on which the call has raised before its second try.
        self.failed_on: str | None = None
        self.losses = self.conflicts = 0
        self.wants: list[str] = []
        self._end = threading.RLock()

    def running(self) -> bool:
        batch = self.batch
        return batch is not None and not self.done() and batch.current() is self

    def cancel(self) -> bool:
        with self._end:
            is_new = not self.done()
            if not super().cancel():
                return False
            if is_new:
                # Tells those who wait for several futures.
                self.set_running_or_notify_cancel()
        batch, self.batch, self.prepared = self.batch, None, None
        if batch is not None:
            batch.cancel_if_unwanted()
        return True

    def is_decided(self) -> bool:
        return self.done() or super().running()

    def decide(self) -> bool:
        """Returns true to the one thread that may set the outcome."""
        with self._end:
            return not self.is_decided() and self.set_running_or_notify_cancel()

    def settle(self, value: Any = None, error: BaseException | None = None) -> None:
        if not self.decide():
            return
        self.batch = self.prepared = self.described = None
        if error is None:
            self.set_result(value)
        else:
            self.set_exception(error)


class CallBatch:
    """Calls that go to a device together."""

    def __init__(self, executor: Executor, calls: list[tuple[CallFuture, PreparedCall]], mean: float) -> None:
        self._executor, self._client, self._mean = executor, executor._client, mean
        #: The calls that the process has yet to answer, by their numbers.
        self.open = dict(enumerate(calls))
        self.unfit: Unfit = dict(calls[0][0].unfit)
        self._count, self._start = len(calls), time.monotonic()
        self._id: str | None = None
        #: The calls whose files were written before this task was packed, or that belong to it.
        self._writes = 0
        self._seconds_in_calls = 0.0
        self._reader = ReportReader(shown=[call.shown for _, call in calls])
        #: The run of the task that has first returned calls.
        self._returned_in: int | None = None
        self._held: list[Report] = []
        self._is_cancelled = self._is_stopped = self._has_process = False

    def futures(self) -> list[CallFuture]:
        return [future for future, _ in list(self.open.values())]

    def current(self) -> CallFuture | None:
        return next(iter(self.futures()), None) if self._id is not None else None

    def is_running(self, future: CallFuture) -> bool:
        return self._has_process and self.current() is future

    def left(self) -> float:
        """How many calls are probably still to do."""
        done = max(time.monotonic() - self._start - _START_SECONDS, 0.0) / self._mean if self._mean > 0 else 0.0
        return min(max(self._count - done, 0.0), len(self.open))

    def cancel_if_unwanted(self, is_forced: bool = False) -> None:
        """Takes no lock, because the handler of a signal calls it."""
        futures = self.futures()
        self._is_cancelled |= is_forced or (bool(futures) and all(future.done() for future in reversed(futures)))
        if self._is_cancelled and self._id is not None:
            # If the node is away, the result is ignored.
            with suppress(Error):
                self._client.cancel(self._id)

    def report_delay(self) -> None:
        """Warns if the task is suspended, keeps losing its work, or is late and may not be taken over."""
        if self._id is None:
            return
        with suppress(Error):
            cause = finish(self._client._api._wire.call(_calls.result(self._id))).get("cause")
            for each in filter(None, [cause, cause and cause.get("also")]):
                if each["code"] == "held_up":
                    _notes.warn("held up", each["device"], each["text"])
                elif each["code"] == "suspended" and each["by"] == "policy":
                    _notes.warn("suspended", each["device"], each["why"])
                elif each["code"] == "lost_work":
                    _notes.warn("lost work", each["device"], each["text"])

    def _put_back(self, numbers: list[int]) -> None:
        self._executor._put_back([self.open.pop(number)[0] for number in numbers if number in self.open])

    # Sending.

    def run(self) -> None:
        """Returns when each call is settled or back in the queue."""
        takes_turns = any(future.conflicts > _CONFLICTS_FREE for future in self.futures())
        with self._executor._turn if takes_turns else nullcontext():
            self._writes = _changes.writes
            self._run()

    def _run(self) -> None:
        try:
            outcome, job = self._submit()
        except (NoDevice, RequestRefused) as error:
            # The request was valid before it excluded these devices.
            if not self.unfit or error.code not in ("no_device", "invalid_request"):
                raise
            for future in self.futures():
                future.settle(error=self._nowhere(future))
            return
        if not outcome.ended or outcome.truncated:
            self._follow(outcome.task_id)
            outcome = outcome if outcome.ended else self._client.wait(outcome.task_id)
        value = outcome.value if isinstance(outcome.value, dict) else {}
        try:
            reports, is_lost = self._reader.finish(self._client, outcome), False
        except RequestRefused as error:
            if error.code != "blob_missing" or not self._may_lose():
                raise
            # Long results were only on a device that is gone.
            reports, is_lost = self._reader.finish(self._client, replace(outcome, value=None)), True
        self._executor._second_tries.note_progress(outcome.device)
        self._executor._free(outcome, job)
        for rerun in (outcome.raw.get("cause") or {}).get("attempts") or ():
            _notes.warn("rerun", f"{rerun['device']}: {rerun['message']}")
        reports, self._held = [*self._held, *reports], []
        if outcome.status == "failed" and reports and reports[-1][0] == "interrupted":
            # The node has not run the task again, so the exception counts.
            reports[-1] = ("error", *reports[-1][1:])
        reports = [report for report in reversed(reports) if report[0] != "interrupted"]
        while reports:
            self._handle(reports.pop(), outcome)
        if outcome.status == "completed" and not outcome.raw.get("cause"):
            began, ended = (datetime.fromisoformat(outcome.raw[at].rstrip("Z")) for at in ("started_at", "finished_at"))
            self._executor._start_seconds = (ended - began).total_seconds() - self._seconds_in_calls
        self._end(outcome, value.get("return_code"), is_lost)

    def _submit(self) -> tuple[TaskOutcome, PackedJob]:
        executor = self._executor
        if executor._is_nowhere(self.unfit):
            raise NoDevice("no device is left")
        for tries in range(_LOSSES_MAX, -1, -1):
            calls = [call for _, call in self.open.values()]
            job = executor._packer.pack(
                calls, self._limits(), uses_data=True, heavy_max=executor._heavy_max(self._mean)
            )
            self._count = job.count
            self._put_back(list(self.open)[job.count :])
            request = self._request(job.payload, executor._place_of(job, self.futures()[0].kind))
            try:
                outcome = TaskOutcome.read(finish(self._client._api._submit(request, _QUICK_SECONDS, "follow")))
                break
            except RequestRefused as error:
                if error.code != "blob_missing" or tries == 0:
                    raise
                executor._packer.forget_blobs()
        self._id, job.payload = outcome.task_id, {}
        if not outcome.ended:
            self.cancel_if_unwanted()
        if not outcome.ended and outcome.raw.get("reason"):
            try:
                finish(_command.check_device(self._client._api, outcome.task_id))
            except NoDevice:
                finish(self._client._api._cancel_quietly(outcome.task_id))
                raise
        return outcome, job

    def _may_lose(self) -> bool:
        return all(future.losses < _LOSSES_MAX for future in self.futures())

    def _limits(self) -> Json:
        patience = max(0.25, 4 * self._mean) if self._executor._max_workers > 1 else 3600.0
        # The first call of a process may import what all need.
        first = max((self._executor._firsts.get(future.kind, 0.0) for future in self.futures()[:1]), default=0.0)
        is_alone = (self._executor._fields.get("requirements") or {}).get("exclusive")
        return {
            "seconds": self._executor._seconds,
            "patience": (max(patience, 2 * first), patience),
            "processes": 1 if is_alone else self._executor._max_workers,
            "has_grant": self._executor._traits.has_grant,
            "may_write": "write_files" in (self._executor._fields.get("required_permissions") or ()),
        }

    def _request(self, payload: Json, place: Json) -> Json:
        fields = {"name": "python", **self._executor._fields}
        # The program gets each failure as an exception, so only that of a long task is worth a notification.
        fields["labels"] = {"notify": "if-long", **place, **(fields.get("labels") or {})}
        fields = _command.excluding(fields, self.unfit)
        return _calls.task("command", payload, **_command.awaited(payload, fields))

    def _follow(self, task_id: str) -> None:
        for line in iterate(self._client._api._logs(task_id)):
            reports = self._reader.add(line)
            self._has_process |= line.stream == "stdout"
            if line.stream == "stdout" or line.event == "attempt":
                self._executor._second_tries.note_progress(self._reader.device)
            for report in reports:
                # The last answer waits for the end of the task, so that the next call finds its process free.
                if self._held or len(self.open) == 1 or report[0] not in ("value", "error", "returns"):
                    self._held.append(report)
                else:
                    self._handle(report, None)
                    self.cancel_if_unwanted()

    # Reading reports.

    def _handle(self, report: Report, outcome: TaskOutcome | None) -> None:
        kind, number, *details = report
        if kind == "returns":
            self._reader.returned_from = min(self._reader.returned_from, number)
            self._returned_in = self._returned_in or self._reader.runs
            self._put_back([later for later in self.open if later >= number])
            return
        self._is_stopped |= kind in ("wants", "broken") or (kind == "unfit" and details[2])
        if number not in self.open:
            return
        future, call = self.open[number]
        if kind in ("value", "error") and self._may_lack_files(details):
            self._put_back([number])
            return
        try:
            if kind in ("value", "error"):
                self._executor._took(future.kind, details[0], number == 0)
                self._seconds_in_calls += details[0]
                effects = CallEffects(*details[2])
                if kind == "value":
                    self._note_success(future, call)
                elif self._try_here(number, details[0], details[1], effects):
                    return
                del self.open[number]
                if not future.is_decided() and self._write(future, call, effects):
                    if kind == "value":
                        future.settle(_reports.loads(details[1]))
                    else:
                        future.settle(error=_reports.raised(details[1], self._reader.device))
            elif kind == "broken":
                self._break(_reports.raised(details[0], self._reader.device))
            elif kind == "wants":
                self._grant(future, call, *details)
                self._put_back([number])
            elif outcome is not None:
                self._send_elsewhere(number, outcome, *details)
        except Exception as error:
            self.open.pop(number, None)
            future.settle(error=error)

    def _may_lack_files(self, details: list[Any]) -> bool:
        """A process may report the files of a short call with a later one. That report is ignored if an earlier run of
        the task has returned the later call."""
        is_cut_short = self._returned_in not in (None, self._reader.runs)
        return is_cut_short and details[0] <= LOOK_SECONDS and not CallEffects(*details[2]).changes

    def _check_restart(self, error: BaseException, has_begun: bool, has_effects: bool) -> None:
        """Raises the error unless the call may begin again. A grant counts only if the call may have used it."""
        traits = self._executor._traits
        traits = traits._replace(has_grant=traits.has_grant and has_effects)
        if not may_rerun("call_restart" if has_begun else "not_started", traits):
            if isinstance(error, Error):
                error.message += "; the call had begun, and a restart could repeat its effects"
                error.hint += "; if it is safe to run twice: Executor(idempotent=True)" * traits.has_retries
            raise error

    def _try_here(self, number: int, seconds: float, described: Any, effects: CallEffects) -> bool:
        """Gives a call that has raised to the caller's device, if it may succeed there."""
        (future, call), device = self.open[number], self._reader.device
        second_tries = self._executor._second_tries
        own = second_tries.failed(device, future.kind, seconds, time.monotonic() - self._start - self._seconds_in_calls)
        if own is None or own in future.unfit or future.failed_on or effects.is_mixed:
            return False

        if effects.changes:
            self._executor._packer.forget_processes(call.setting)
        future.unfit = {other: (other, "fault", "") for other in self._executor._able - {own}}
        error = _reports.raised(described, device)
        future.failed_on, future.own_error = device, (error, False)
        self._put_back([number])
        second_tries.watch(future, lambda: self._give_up(future, call, error, effects))
        _notes.warn("second try", future.kind)
        return True

    def _give_up(self, future: CallFuture, call: PreparedCall, error: BaseException, effects: CallEffects) -> None:
        """Ends a call with the exception and the files of its first try."""
        if future.decide():
            with suppress(Error, OSError):
                self._executor._packer.write(call, effects.changes)
            future.set_exception(error)
        if batch := future.batch:
            batch.cancel_if_unwanted()

    def _note_success(self, future: CallFuture, call: PreparedCall) -> None:
        if spoiler := self._executor._second_tries.succeeded(self._reader.device, future.failed_on):
            self._executor._avoid(call, {spoiler: (str(future.failed_on), "fault", "")})
            _notes.warn("fault", str(future.failed_on))

    def _write(self, future: CallFuture, call: PreparedCall, effects: CallEffects) -> bool:
        """Writes the files of a call. If others have changed them meanwhile, the call runs again on what they left."""
        try:
            self._executor._packer.write(call, effects.changes)
        except _changes.WriteConflict as conflict:
            self._executor._packer.forget_processes(call.setting)
            # A call that has lost against another one will get its turn, but a program may write a file for ever.
            future.losses += self._writes == _changes.writes
            if effects.is_mixed or future.losses > _LOSSES_MAX:
                raise
            self._check_restart(conflict, True, effects.has_others)
            _notes.warn("conflict" if effects.printed else "silent conflict", conflict.path)
            future.conflicts += 1
            call.shown = {}
            self._executor._put_back([future])
            return False
        except OSError:
            self._executor._packer.forget_processes(call.setting)
            raise
        self._writes += bool(effects.changes)
        return True

    def _grant(self, future: CallFuture, call: PreparedCall, path: str, tree_bytes: int | None, *stop: Any) -> None:
        is_shared, has_effects = stop
        if future.wants.count(path) > 4 or len(future.wants) >= _WANTS_MAX:
            raise call.setting.project.refusal(path, "the call needs too many further files")
        self._executor._packer.grant(call, path, is_shared, tree_bytes)
        self._check_restart(call.setting.project.refusal(path, "it was not named"), not is_shared, has_effects)
        if not is_shared:
            _notes.warn("file", path)
        future.wants.append(path)

    def _send_elsewhere(self, number: int, outcome: TaskOutcome, kind: str, what: str, *details: Any) -> None:
        (future, call), (is_shared, has_effects, described) = self.open[number], details
        lack = {str(outcome.raw.get("device_id") or outcome.device): (str(outcome.device), kind, what)}
        future.unfit, future.described = {**future.unfit, **lack}, described
        if kind == "import" and not _packages.remedy(what):
            future.own_error = _reports.raised(described, outcome.device), is_shared
        elif is_shared:
            self._executor._avoid(call, lack)
        if kind == "import" and not is_shared:
            self._check_restart(self._nowhere(future), True, has_effects)
            if not self._executor._is_nowhere(future.unfit):
                _notes.warn("module", what)
        self._put_back([number])

    def _nowhere(self, future: CallFuture) -> BaseException:
        if future.own_error:
            error, is_initializers = future.own_error
            if is_initializers:
                self._break(error)
            return error

        lacks = {name: (kind, what) for name, kind, what in {**self.unfit, **future.unfit}.values()}
        return _reports.unfit_error(lacks, future.described)

    def _break(self, cause: BaseException) -> None:
        logging.getLogger("concurrent.futures").critical("Exception in initializer:", exc_info=cause)
        error = BrokenProcessPool(f"the initializer has failed, so the executor cannot be used any more: {cause!r}")
        error.__cause__ = cause
        self._executor._fail(error)

    def _end(self, outcome: TaskOutcome, code: int | None, is_lost: bool) -> None:
        """Deals with the calls that the process has not answered."""
        if not self.open:
            return
        first = next(iter(self.open))
        text = f"the process on {outcome.device} ended during the call: {outcome.error_message or outcome.status}"
        said = self._reader.last_words.decode(errors="replace").strip()
        failure = ProcessDied(f"{text}\n{said}".strip(), code=outcome.error_class or outcome.status, result=outcome)
        # Another program, or `rc-node blob prune`, may remove the inputs before the task has begun.
        lacks_input = code is None and outcome.error_class == "network_error" and self._may_lose()
        if lacks_input or (is_lost and may_rerun("lost_call", self._executor._traits)):
            self._executor._packer.forget_blobs()
            if is_lost:
                _notes.warn("rerun", f"{outcome.device}: it went offline with their results")
            for future in self.futures():
                future.losses += 1
        elif code in (126, 127) and not outcome.stdout:
            for number in list(self.open):
                self._send_elsewhere(number, outcome, "program", self._executor._python, True, False, None)
        elif code is None or is_lost or not outcome.stdout:
            for future in self.futures():
                future.settle(error=failure)
        elif not self._is_stopped and not outcome.stdout.endswith(b"\n"):
            # The others may do better without the call that has ended the process.
            self.open.pop(first)[0].settle(error=failure)
        self._put_back(list(self.open))
