"""Makes the cluster's tasks for a worker, and keeps them from devices that cannot run them."""

from __future__ import annotations

import logging
import time
from typing import Any

from .. import _calls, _command
from .._client import Client
from .._errors import RemoteError
from .._rerun import CallTraits, may_rerun
from .._results import Json, TaskOutcome
from . import reports
from .bundle import WorkerBundle

_log = logging.getLogger("rc_node.celery")
# Importing Celery takes seconds on a phone, so a process stays for further tasks, as a prefork child does.
_WARM = "1m"
# Celery decides on retries.
_RETRY = {"max_retries": 0, "crash_limit": 1}
# After this long, a missing module may have been installed on the device.
_UNFIT_SECONDS = 600.0


class TaskLauncher:
    """Holds what the runs of one worker share."""

    def __init__(self, app: Any, hostname: str, fields: Json) -> None:
        self.client, self._fields = Client(), fields
        self.bundle = WorkerBundle(self.client, app, hostname)
        self._term = 1
        self._warned: set[str] = set()
        #: By task and device: what the device lacks, and since when that is known.
        self._unfit: dict[tuple[str, str], tuple[str, float]] = {}

    def close(self) -> None:
        self.client.close()

    def _options(self, task: Any) -> Json:
        return {"name": task.name, "warm": _WARM, **self._fields, **(getattr(task, "rc_node", None) or {})}

    def may_restart(self, task: Any) -> bool:
        """Whether a run that has begun, but has sent the worker no call, may begin again."""
        return may_rerun("call_restart", CallTraits.of(self._options(task))._replace(has_retries=True))

    def request(self, task: Any, call: Json) -> Json:
        fields = self._options(task)
        payload = self.bundle.payload(fields, {**call, "term": self._term})
        fields = _command.excluding(fields, self._unfit_devices(task))
        return _calls.task("command", payload, **_command.awaited(payload, {**fields, "retry": _RETRY}))

    def grant(self, task: Any, path: str) -> None:
        try:
            self.bundle.grant(self._options(task), path)
        except RemoteError as error:
            raise reports.refusal(error.message, data_hint(path), error.code) from None

    def note_epoch(self, epoch: int) -> None:
        """Takes the epoch of a first lease. Devices begin no task under a later term."""
        self._term = max(self._term, epoch >> 32)

    def warn_once(self, what: str, error: str) -> None:
        if what not in self._warned:
            self._warned.add(what)
            _log.warning("%s fails on devices; tasks lack whatever it would set in their process: %s", what, error)

    def note_unfit(self, task: Any, outcome: TaskOutcome, lack: str) -> None:
        """Keeps a task away from a device that lacks something. Raises an error if no other device is left."""
        self._unfit[task.name, outcome.raw["device_id"]] = (f"{outcome.device} has {lack}", time.monotonic())
        able = {device["id"] for device in self.client.devices() if "command" in device["task_types"]}
        if able <= self._unfit_devices(task).keys():
            self.check_unfit(task)

    def check_unfit(self, task: Any) -> None:
        """For a task that finds no device: raises an error if devices were left out for what they lack."""
        if unfit := self._unfit_devices(task):
            for device in unfit:
                # The next message asks them again.
                self._unfit.pop((task.name, device), None)
            hint = 'name packages, or "python", in the option rc_node={"software": […]} of the task'
            text = f"no device can run {task.name}: {'; '.join(unfit.values())}"
            raise reports.refusal(text, hint)

    def _unfit_devices(self, task: Any) -> dict[str, str]:
        since = time.monotonic() - _UNFIT_SECONDS
        return {device: why for (name, device), (why, at) in [*self._unfit.items()] if name == task.name and at > since}


def data_hint(path: str) -> str:
    return f'to send it, give the task the option rc_node={{"data": [{path!r}]}}'
