"""Decides whether a call that has raised on another device is tried once more on the caller's device.

The node does the like for the commands of a job. It cannot do it for calls, because their task succeeds.

An exception must not wait for that device. But a ``map`` fills every slot, so a second try waits while the executor's
own calls begin and end there in quick succession.
"""

from __future__ import annotations

import threading
import time
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Callable

from .._client import Client
from .._errors import Error
from .._rerun import CallTraits, may_rerun
from .._results import Json

if TYPE_CHECKING:
    from ._batch import CallFuture

# As in the node: a device keeps its work if it has this many successes for each failure of its own.
_SUCCESSES_PER_FAULT = 10
# A device is busy if no call has begun or ended there for this long, plus the time that a process needs to start.
_BUSY_SECONDS, _START_SECONDS_MAX = 1.0, 4.0
# A second try doubles the time until an exception arrives. The only call of a function gets one if it was this short.
_LONE_SECONDS_MAX = 1.0


class SecondTries:
    """The results of an executor's calls by device. ``fields`` are those of its tasks."""

    def __init__(self, client: Client, fields: Json) -> None:
        self._client, self._traits = client, CallTraits.of(fields)
        # A call with requirements may not be meant for this device.
        self._fits_here = not fields.get("requirements")
        #: The devices that are at work and run commands.
        self.devices: list[Json] = []
        #: The number of calls of each function.
        self.submitted: Counter[str] = Counter()
        self._successes: Counter[str | None] = Counter()
        self._failures: Counter[str | None] = Counter()
        self._faults: Counter[str | None] = Counter()
        #: When a call has last begun or ended on this device, and on any device.
        self._moved_here = self._moved = 0.0
        self._patience = _BUSY_SECONDS
        self._waiting: dict[CallFuture, Callable[[], None]] = {}
        self._lock = threading.Lock()

    def _device(self, name: str | None) -> Json | None:
        return next((each for each in self.devices if name in (each["name"], each.get("distinct_name"))), None)

    def note_progress(self, name: str | None) -> None:
        self._moved = time.monotonic()
        if (self._device(name) or {}).get("me"):
            self._moved_here = self._moved

    def _can_start(self) -> bool:
        if time.monotonic() - self._moved_here > self._patience:
            with suppress(Error):
                own = next(each for each in self._client.devices() if each["me"])
                if not own["blocked"] and own["active_tasks"] + own["queued_tasks"] < own["max_concurrent_tasks"]:
                    self._moved_here = time.monotonic()
        return time.monotonic() - self._moved_here <= self._patience

    def failed(self, name: str | None, kind: str, seconds: float, start_seconds: float) -> str | None:
        """Notes an exception on a device. Returns the id of the device for a second try, if there is to be one."""
        self._failures[name] += 1
        self._patience = _BUSY_SECONDS + min(start_seconds, _START_SECONDS_MAX)
        first = self._device(name)
        own = next((each for each in self.devices if each["me"]), None)
        if not self._fits_here or first is None or own is None or first is own:
            return None

        only_fails = self._failures[own["name"]] > 0 and self._successes[own["name"]] == 0
        is_useful = not only_fails and (self.submitted[kind] > 1 or seconds <= _LONE_SECONDS_MAX)
        sandboxes = sum(bool(device.get("sandbox_level")) for device in (first, own))
        is_allowed = may_rerun("failure_in_job", self._traits, sandboxes)
        return str(own["id"]) if is_allowed and is_useful and self._can_start() else None

    def watch(self, future: CallFuture, give_up: Callable[[], None]) -> None:
        """Calls ``give_up`` if the device becomes busy before the second try has begun."""
        # Python 3.12 starts no threads while it exits.
        with self._lock, suppress(RuntimeError):
            if not self._waiting:
                threading.Thread(target=self._give_up_late, name="rc-node-second-tries", daemon=True).start()
            self._waiting[future] = give_up

    def _give_up_late(self) -> None:
        while True:
            time.sleep(0.05)
            with self._lock:
                waiting = self._waiting = {future: end for future, end in self._waiting.items() if not future.done()}
                if not waiting:
                    return
            for future, give_up in list(waiting.items()):
                batch = future.batch
                # Without a task, it waits for any process of the executor to end.
                moved = self._moved if batch is None else max(self._moved_here, batch._start)
                if time.monotonic() - moved > self._patience and not (batch and batch.is_running(future)):
                    give_up()

    def succeeded(self, name: str | None, failed_on: str | None) -> str | None:
        """Notes a result, perhaps of a second try. Returns the id of a device that should get no more such calls."""
        self._successes[name] += 1
        if failed_on is None:
            return None

        self._faults[failed_on] += 1
        first = self._device(failed_on)
        is_spoiling = self._successes[failed_on] < _SUCCESSES_PER_FAULT * self._faults[failed_on]
        return str(first["id"]) if first and is_spoiling else None
