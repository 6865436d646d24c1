"""``Executor``: runs functions on the cluster's devices.

A process on a device takes several calls, because starting one takes longer than most calls. How many depends on how
many wait and how long they take, and after some seconds a process gives back what it has not begun, so that devices
that are free can take it.
"""

from __future__ import annotations

import math
import pickle
import sys
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator
from concurrent.futures import Executor as BaseExecutor
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, Callable, TypeVar

from . import _calls, _command, _serialize
from ._client import Client
from ._errors import Error, NoDevice, RemoteError, RequestRefused, TaskFailed
from ._results import Json, TaskOutcome

T = TypeVar("T")

# A process gives back what it has not begun after this time.
_SECONDS = 5.0
# Starting a process rarely takes longer.
_START_SECONDS = 0.5
_CALLS_MAX = 2_000
_BYTES_MAX = 16 * 1024 * 1024
# A node serves 256 connections, and others need some, too.
_LANES_MAX = 64
_DEVICES_SECONDS = 10.0
# After this long, a missing module may have been installed on the device.
_UNFIT_SECONDS = 600.0
# After this long, modules are stored again: the node drops what no open task needs.
_STORED_SECONDS = 60.0
_AT_WORK = ("idle", "working")


class _CallFuture(Future[Any]):
    """A future that can be cancelled until its result is there."""

    def __init__(self, function: bytes, args: bytes) -> None:
        super().__init__()
        self.function, self.args = function, args
        self.task: _CallBatch | None = None
        self.was_lost = False
        self._end = threading.RLock()

    def running(self) -> bool:
        return self.task is not None and not self.done()

    def cancel(self) -> bool:
        with self._end:
            is_new = not self.done()
            if not super().cancel():
                return False
            if is_new:
                # Tells those who wait for several futures.
                self.set_running_or_notify_cancel()
        task = self.task
        if is_new and task is not None:
            task.cancel_if_unwanted()
        return True

    def settle(self, value: Any = None, error: BaseException | None = None) -> None:
        with self._end:
            if self.done():
                return
            self.set_running_or_notify_cancel()
        if error is None:
            self.set_result(value)
        else:
            self.set_exception(error)


class _CallBatch:
    """Calls that went to a device together."""

    def __init__(self, client: Client, calls: list[_CallFuture]) -> None:
        self._client, self.calls = client, calls
        self.modules: frozenset[str] = frozenset()
        self._id: str | None = None
        self._start = time.monotonic()

    def sent(self, task_id: str) -> None:
        self._id = task_id
        for call in self.calls:
            call.task = self
        self.cancel_if_unwanted()

    def cancel_if_unwanted(self) -> None:
        if self._id is not None and all(call.cancelled() for call in self.calls):
            # If the node is away, the result is ignored.
            with suppress(Error):
                self._client.cancel(self._id)

    def left(self, mean: float) -> float:
        """How many calls are probably still to do."""
        done = (time.monotonic() - self._start - _START_SECONDS) / mean if mean > 0 else 0.0
        done = max(done, 0.0)
        return max(len(self.calls) - done, 0.0)


class Executor(BaseExecutor):
    """Runs functions on the cluster's devices, with the interface of ``concurrent.futures``.

    The devices need Python, and owners who allow commands. ``fields`` are those of a task, e.g. ``requirements``. With
    ``progress=True``, tqdm shows how far the calls are, if it is installed. Until its result is there, a call can be
    cancelled. A call may run twice if its device is lost.

    A process takes several calls, at most ``max_tasks_per_child``. With 1, a running call ends when it is cancelled;
    otherwise it goes on as long as other calls of its process are wanted.
    """

    def __init__(
        self,
        client: Client | None = None,
        *,
        python: str = "python3",
        max_workers: int | None = None,
        max_tasks_per_child: int | None = None,
        progress: bool = False,
        **fields: Any,
    ) -> None:
        if max_workers is not None and max_workers < 1:
            raise ValueError("max_workers must be greater than 0")
        if max_tasks_per_child is not None and max_tasks_per_child < 1:
            raise ValueError("max_tasks_per_child must be greater than 0")
        self._own = Client() if client is None else None
        self._client = client or self._own or Client()
        self._python, self._fields, self._most = python, fields, max_workers
        self._most_calls = min(max_tasks_per_child or _CALLS_MAX, _CALLS_MAX)
        self._lock = threading.Condition()
        self._queue: deque[_CallFuture] = deque()
        self._lanes = 0
        self._tasks: set[_CallBatch] = set()
        self._width = (1, -math.inf)
        self._mean = 0.0
        self._is_shut = False
        self._modules: set[str] = set()
        self._archive: tuple[frozenset[str], bytes] = (frozenset(), b"")
        self._stored = ("", math.inf)
        # Devices that cannot run these functions, why, and when that was found out.
        self._unfit: dict[str, tuple[str, float]] = {}
        self._able: set[str] = set()
        self._bar = _bar() if progress else None

    # The interface of `concurrent.futures`.

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        """Schedules ``fn(*args, **kwargs)``."""
        return self._enqueue(fn, [(args, kwargs)])[0]

    def map(
        self, fn: Callable[..., T], *iterables: Iterable[Any], timeout: float | None = None, **_: Any
    ) -> Iterator[T]:
        """Like ``map(fn, *iterables)``; the calls run on many devices. ``chunksize`` is not needed."""
        end = None if timeout is None else time.monotonic() + timeout
        futures = self._enqueue(fn, [(args, {}) for args in zip(*iterables)])

        def results() -> Iterator[T]:
            try:
                for future in futures:
                    yield future.result(None if end is None else end - time.monotonic())
            finally:
                for future in futures:
                    future.cancel()

        return results()

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no more calls; with ``wait``, returns when all have ended."""
        with self._lock:
            self._is_shut = True
            queued = list(self._queue) if cancel_futures else []
        for call in queued:
            call.cancel()
        with self._lock:
            self._lock.wait_for(lambda: self._lanes == 0 or not wait)
        self._close()

    def _close(self) -> None:
        """Closes what belongs to this executor, after the last call."""
        with self._lock:
            if not self._is_shut or self._lanes > 0:
                return
            own, self._own = self._own, None
        if own is not None:
            own.close()
        if self._bar is not None:
            self._bar.close()

    def __exit__(self, kind: Any, error: BaseException | None, trace: Any) -> bool | None:
        # After Ctrl-C, nobody wants to wait for what is still to do.
        if error is not None and not isinstance(error, Exception):
            with self._lock:
                self._is_shut = True
                open_calls = [*self._queue, *(call for task in self._tasks for call in task.calls)]
            for call in open_calls:
                call.cancel()
        self.shutdown()
        return None

    # Sending calls.

    def _pickled(self, function: Callable[..., Any]) -> bytes | Exception:
        try:
            data = _serialize.dumps(function)
        except Exception as error:
            return error
        with self._lock:
            # Modules that are imported in another way follow when they are missed.
            self._modules |= _serialize.reachable(function)
        return data

    def _enqueue(self, fn: Callable[..., Any], calls: Iterable[tuple[Any, Any]]) -> list[Future[Any]]:
        function = self._pickled(fn)
        if self._is_shut:
            raise RuntimeError("cannot schedule new futures after shutdown")
        made: list[Future[Any]] = []
        ready = []
        for args in calls:
            call = _CallFuture(b"", b"")
            made.append(call)
            try:
                if isinstance(function, Exception):
                    raise function
                call.function, call.args = function, _serialize.dumps(args)
                ready.append(call)
            except Exception as error:
                call.settle(error=error)
        if self._bar is not None:
            self._bar.total = (self._bar.total or 0) + len(made)
            self._bar.refresh()
            update = self._bar.update
            for future in made:
                future.add_done_callback(lambda _: update())
        with self._lock:
            self._queue.extend(ready)
            self._start_lanes()
        return made

    def _start_lanes(self) -> None:
        """Starts threads for what waits; each ends when nothing is left, so that the program can end."""
        while self._lanes < min(len(self._queue), self._width[0]) or (self._queue and self._lanes == 0):
            self._lanes += 1
            threading.Thread(target=self._lane, name="rc-node-executor").start()

    def _lane(self) -> None:
        task: _CallBatch | None = None
        try:
            while True:
                self._measure()
                with self._lock:
                    self._start_lanes()
                    task = _CallBatch(self._client, self._take())
                    if not task.calls:
                        return
                    self._tasks.add(task)
                try:
                    self._run(task)
                except BaseException as error:
                    for call in task.calls:
                        call.settle(error=error)
                finally:
                    with self._lock:
                        self._tasks.discard(task)
        finally:
            with self._lock:
                self._lanes -= 1
                # A call may have come since this lane found none.
                self._start_lanes()
                self._lock.notify_all()
            self._close()

    def _measure(self) -> None:
        """Learns how many processes the cluster can run at once."""
        now = time.monotonic()
        if now - self._width[1] < _DEVICES_SECONDS:
            return
        with self._lock:
            self._unfit = {name: (why, at) for name, (why, at) in self._unfit.items() if now - at < _UNFIT_SECONDS}
        slots = 0
        with suppress(Error):
            able = [device for device in self._client.devices() if "command" in device["task_types"]]
            self._able = {device["id"] for device in able}
            slots = sum(device.get("max_concurrent_tasks") or 1 for device in able if device["state"] in _AT_WORK)
        self._width = (min(max(slots, 1), self._most or _LANES_MAX, _LANES_MAX), time.monotonic())

    def _take(self) -> list[_CallFuture]:
        """So many calls that all lanes end at the same time."""
        left = len(self._queue) + sum(task.left(self._mean) for task in self._tasks)
        share = math.ceil(left / self._width[0])
        if self._mean > 0:
            share = min(share, math.ceil(_SECONDS / self._mean))
        calls: list[_CallFuture] = []
        size = 0
        while self._queue and len(calls) < min(max(share, 1), self._most_calls) and size < _BYTES_MAX:
            call = self._queue.popleft()
            if not call.cancelled():
                calls.append(call)
                size += len(call.args)
        return calls

    def _run(self, task: _CallBatch) -> None:
        if self._able and self._able <= self._unfit.keys():
            raise self._nowhere()
        request = self._request(task)
        accepted = self._client._call(_calls.submit(request))
        task_id = str(accepted["task_id"])
        task.sent(task_id)
        if accepted.get("reason"):
            try:
                self._client._take(_command.check_device(task_id))
            except NoDevice:
                self._client._cancel_quietly(task_id)
                if self._unfit:
                    raise self._nowhere() from None
                raise
        result = self._client.wait(task_id)
        try:
            left = self._settle(task, result)
        except RequestRefused as error:
            if error.code != "blob_missing" or any(call.was_lost for call in task.calls):
                raise
            # Long results were only on a device that is gone.
            left = [call for call in task.calls if not call.done()]
            for call in left:
                call.was_lost = True
        if request.get("keep_files") is False:
            self._client._take(_command.release(result))
        for call in left:
            call.task = None
        with self._lock:
            self._queue.extendleft(reversed(left))
            self._start_lanes()

    def _request(self, task: _CallBatch) -> Json:
        data, has_bytecode = _serialize.job([(call.function, call.args) for call in task.calls], _SECONDS)
        task.modules, archive = self._modules_blob({"cloudpickle"} if has_bytecode else set())
        payload = _serialize.payload(self._client, self._python, data, archive)
        fields = {"name": "python", **self._fields}
        if self._unfit:
            wanted = dict(fields.get("requirements") or {})
            wanted["exclude_devices"] = [*wanted.get("exclude_devices", []), *self._unfit]
            fields["requirements"] = wanted
        return _calls.task("command", payload, **_command.awaited(payload, fields))

    def _modules_blob(self, more: set[str]) -> tuple[frozenset[str], str]:
        with self._lock:
            self._modules |= more
            names = frozenset(self._modules)
            if names != self._archive[0]:
                self._archive, self._stored = (names, _serialize.pack(names)), ("", -math.inf)
            if time.monotonic() - self._stored[1] > _STORED_SECONDS:
                self._stored = (self._client.put_blob(self._archive[1]), time.monotonic())
            return names, self._stored[0]

    # Reading results.

    def _settle(self, task: _CallBatch, result: TaskOutcome) -> list[_CallFuture]:
        """Settles the calls that the device has answered; returns those that must be sent again."""
        calls = task.calls
        value = result.value if isinstance(result.value, dict) else {}
        answered: set[int] = set()
        for kind, *report in _serialize.reports(self._client, result):
            if kind == "unfit":
                return self._send_elsewhere(task, result, *report)
            number, seconds, data = report
            answered.add(number)
            self._mean = seconds if self._mean == 0 else 0.9 * self._mean + 0.1 * seconds
            _settle_one(calls[number], kind, data, result.device)
        rest = [call for number, call in enumerate(calls) if number not in answered and not call.cancelled()]
        code = value.get("return_code")
        if not rest or (code == 0 and answered):
            return rest
        if code in (126, 127) and not answered:
            return self._send_elsewhere(task, result, "program", self._python)
        # The process ended during the first call without an answer. The others may do better without it.
        error = result.stderr.decode(errors="replace").strip()[-2000:]
        text = f"the process on {result.device} ended during the call: {result.error_message or result.status}"
        failure = TaskFailed(f"{text}\n{error}".strip(), code=result.error_class or result.status, result=result)
        if code is None:
            for call in rest:
                call.settle(error=failure)
            return []
        rest[0].settle(error=failure)
        return rest[1:]

    def _send_elsewhere(self, task: _CallBatch, result: TaskOutcome, kind: str, what: str) -> list[_CallFuture]:
        device = result.device or "a device"
        mine = "{}.{}".format(*sys.version_info[:2])
        if kind == "module":
            name = what.partition(".")[0]
            if name not in task.modules and _serialize.own_source(name) is not None:
                with self._lock:
                    self._modules.add(name)
                return [call for call in task.calls if not call.cancelled()]
            why = f"{device} has no module {what!r}"
        elif kind == "version":
            why = f"{device} has Python {what}, and functions from a script or lambdas need {mine}, as here"
        else:
            why = f"{device} has no program {what!r}"
        with self._lock:
            self._unfit[str(result.raw.get("device_id") or device)] = (why, time.monotonic())
        return [call for call in task.calls if not call.cancelled()]

    def _nowhere(self) -> Error:
        return RemoteError(
            "no device can run this: " + "; ".join(why for why, _ in self._unfit.values()), code="unsupported_operation"
        )


def _settle_one(call: _CallFuture, kind: str, data: Any, device: str | None) -> None:
    if kind == "value":
        try:
            call.settle(pickle.loads(data))
        except Exception as error:
            call.settle(error=error)
        return
    call.settle(error=_serialize.raised(data, device))


def _bar() -> Any:
    try:
        from tqdm.auto import tqdm
    except ImportError:
        return None
    return tqdm(total=0, unit="call")
