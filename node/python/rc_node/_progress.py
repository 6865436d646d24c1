"""Says what a task waits for: the progress of its software, as one changing line on a terminal and elsewhere in the
log, or a worker that nobody runs."""

from __future__ import annotations

import os
import re
import sys
import threading
import time
from collections import deque
from contextlib import closing, suppress
from typing import TYPE_CHECKING

from ._errors import Error
from ._files import log
from ._results import Json, TaskOutcome

if TYPE_CHECKING:
    from ._aio import AsyncClient

_LOOK_SECONDS = 1.0
_LOG_SECONDS = 10.0
# The rate is that of this much time, as on the command line.
_RATE_SECONDS = 10.0
_CLEAR_LINE = "\r\x1b[2K"

# Many tasks wait for the same software, and only one of them reports.
_turn = threading.Lock()

# Only a few of many waits ask regularly whether their task has a worker.
_worker_watchers = threading.Semaphore(4)
_WORKER_LOOK_SECONDS = 3.0
# A warning is not repeated within this time, however many tasks it concerns.
_WARNING_PAUSE_SECONDS = 60.0
_warned_at: dict[str, float] = {}


def _size(count: float) -> str:
    for unit in ("KiB", "MiB"):
        count /= 1024
        if count < 1000:
            return f"{count:.1f} {unit}"
    return f"{count / 1024:.1f} GiB"


def _terminal_columns() -> int | None:
    try:
        return os.get_terminal_size(sys.stderr.fileno()).columns or 80
    except (AttributeError, OSError, ValueError):
        return None


class SoftwareProgress:
    """The reports of one wait. Must be closed."""

    def __init__(self) -> None:
        self._has_turn = False
        self._is_drawn = False
        self._looked_at = time.monotonic()
        self._logged_at = time.monotonic()
        self._step = ""
        #: Times, and the bytes of the step that were done then.
        self._samples: deque[tuple[float, int]] = deque()

    def take_turn(self) -> bool:
        """Returns whether this wait is the one that reports."""
        self._has_turn = self._has_turn or _turn.acquire(blocking=False)
        return self._has_turn

    async def update(self, api: AsyncClient, device: str) -> None:
        """Reports on the software that ``device`` is getting, if that is due."""
        if not self.take_turn() or time.monotonic() - self._looked_at < _LOOK_SECONDS:
            return
        self._looked_at = time.monotonic()

        # The wait itself reports a node that is away.
        with suppress(Error, OSError):
            running = [each for each in (await api.get("/v1/software"))["activities"] if not each["failed"]]
            ids = {each["id"] for each in running if each["device"] == device}
            related = [each for each in running if each["id"] in ids]
            if related:
                # Other devices wait for the one that moves the most bytes.
                self._show(self._describe(max(related, key=lambda each: (each["bytes_total"], each["bytes_done"]))))

    def close(self) -> None:
        if self._has_turn:
            _turn.release()
        if self._is_drawn:
            with suppress(OSError):
                print(_CLEAR_LINE, end="", file=sys.stderr, flush=True)

    def _describe(self, activity: Json) -> str:
        subject = f"software on {activity['device']}: "
        done, total = activity["bytes_done"], activity["bytes_total"]
        if done == total:
            return f"{subject}{activity['text']}"

        now = time.monotonic()
        step = subject + re.split(r",? \d", activity["text"])[0]
        if step != self._step or self._samples[-1][1] > done:
            self._step = step
            self._samples.clear()
        while len(self._samples) > 1 and now - self._samples[0][0] > _RATE_SECONDS:
            self._samples.popleft()
        self._samples.append((now, done))

        since, before = self._samples[0]
        rate = f", {_size((done - before) / (now - since))}/s" if now > since else ""
        whole = f" of {_size(total)}" if total > done else ""
        return f"{step} {_size(done)}{whole}{rate}"

    def _show(self, line: str) -> None:
        # Another device has written part of it.
        line = "".join(filter(str.isprintable, line))
        if columns := _terminal_columns():
            self._is_drawn = True
            print(_CLEAR_LINE + line[: columns - 1], end="", file=sys.stderr, flush=True)
        elif time.monotonic() - self._logged_at >= _LOG_SECONDS:
            self._logged_at = time.monotonic()
            log.info("%s", line)


async def wait_with_progress(api: AsyncClient, task_id: str, timeout: float | None) -> TaskOutcome:
    """Waits for a task. Warns if it has no worker. On a terminal, shows the download of its software."""
    began = time.monotonic()
    with closing(SoftwareProgress()) as progress:
        is_shown = _terminal_columns() is not None and progress.take_turn()
        while is_shown and (timeout is None or time.monotonic() + _LOOK_SECONDS < began + timeout):
            status = await api._wire.wait(task_id, _LOOK_SECONDS)
            if status.ended:
                return status

            task_id = status.task_id
            cause = status.raw.get("cause") or {}
            is_shown = cause.get("code") == "preparing_software"
            if is_shown:
                await progress.update(api, cause["device"])

    end = None if timeout is None else began + timeout
    if _worker_watchers.acquire(blocking=False):
        try:
            while end is None or time.monotonic() + _WORKER_LOOK_SECONDS < end:
                status = await api._wire.wait(task_id, _WORKER_LOOK_SECONDS)
                if status.ended:
                    return status
                task_id = status.task_id
                _warn_of_missing_worker(status)
        finally:
            _worker_watchers.release()

    return await api._wire.wait(task_id, None if end is None else max(0.0, end - time.monotonic()))


def _warn_of_missing_worker(status: TaskOutcome) -> None:
    cause = status.raw.get("cause") or {}
    unknown = [unmet["task_type"] for unmet in cause.get("unmet", []) if unmet.get("code") == "type_unknown"]
    if cause.get("code") == "worker_stopped":
        why = status.why_waiting
    elif unknown:
        why = f"no suitable device offers {unknown[0]}; to start a worker, run the script that offers this type"
    else:
        return

    now = time.monotonic()
    if why not in _warned_at or now - _warned_at[why] > _WARNING_PAUSE_SECONDS:
        _warned_at[why] = now
        log.warning("task %s waits: %s", status.task_id, why)
