"""``Executor``: runs functions on the cluster's devices.

A process on a device takes several calls, because starting one takes longer than most calls. How many depends on how
many wait and how long they take. A process gives back what it has not begun after some seconds, or when a call takes
much longer than expected, so that free devices can take it.
"""

from __future__ import annotations

import itertools
import math
import os
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor as BaseExecutor
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, Callable, TypeVar, overload

from . import _command
from ._client import Client
from ._errors import Error
from ._fields import ExecutorOptions, NoOptions, Unpack
from ._paths import AnyPath
from ._pool import _lifetime
from ._pool._batch import CallBatch, CallFuture, Unfit
from ._pool._job import JobOptions, JobPacker, PackedJob, PreparedCall
from ._pool._second_try import SecondTries
from ._rerun import CallTraits
from ._results import Json, TaskOutcome
from ._shell import names_devices
from ._wire import finish

T = TypeVar("T")

# A process gives back what it has not begun after this time. Giving back costs a warm process next to nothing.
_SECONDS, _WARM_SECONDS = 5.0, 0.5
_CALLS_MAX = 2_000
# Calls with much data share a process for this many times as long as its start takes.
_HEAVY_STARTS = 8
# A task takes this part of a process's remaining work, but at least this many times as long as its start.
_REST_PARTS, _STARTS_MIN = 4, 4
# If no task ends for this long, the node is asked what the open ones wait for.
_DELAY_SECONDS = 3.0
# Up to this many calls for each process begin one by one as long as their length is unknown.
_PROBED_MAX = 16
_BYTES_MAX = 16 * 1024 * 1024
# A node serves 256 connections, and others need some, too.
_LANES_MAX = 64
_DEVICES_SECONDS = 10.0
# After this long, a missing module may have been installed on the device.
_UNFIT_SECONDS = 600.0
_KINDS_MAX, _REMOVED_MAX = 1_000, 10_000
_REMOVAL_SECONDS = 0.2
# Smaller results are only released, because sending the worker again costs about as much.
_CACHED_BYTES_MAX = 256 * 1024
_AT_WORK = ("idle", "working")

_lane_of = threading.local()


class Executor(BaseExecutor):
    """Runs functions on the cluster's devices, as ``ProcessPoolExecutor`` does on this one.

    The first argument is ``max_workers``, or the ``Client`` to use. ``mp_context`` has no effect. The devices need
    Python, and owners who allow commands. ``fields`` are those of a task, e.g. ``requirements``.

    With ``software=["local"]``, calls run in this very Python with all its modules, on Linux devices with this
    architecture.

    ``software`` names packages that the cluster installs in the versions that this program has. ``packages`` names
    installed packages of plain Python, which travel as they are. ``data`` names files and directories that travel
    although they are large, hidden or ignored. ``env`` sets environment variables. With ``warm="5m"``, a process stays
    that long for the next call, so ``initializer`` runs once in it. ``progress=True`` shows a bar if tqdm is installed.
    With ``backup=False``, no copy is kept of a file that a call replaces or removes without having read it.

    Until its result is there, a call can be cancelled. A call may run twice if its device is lost. A process takes
    several calls, at most ``max_tasks_per_child``. With 1, a running call ends when it is cancelled; otherwise it goes
    on as long as other calls of its process are wanted.
    """

    @overload
    def __init__(self, client: Client | int | None = None, **options: Unpack[ExecutorOptions]) -> None: ...

    @overload
    def __init__(
        self,
        client: Client | int | None = None,
        mp_context: object = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        **options: Unpack[ExecutorOptions],
    ) -> None: ...

    def __init__(
        self,
        client: Client | int | None = None,
        mp_context: object = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        *,
        python: str = "python3",
        max_workers: int | None = None,
        max_tasks_per_child: int | None = None,
        progress: bool = False,
        software: Iterable[str] = (),
        packages: Iterable[str] = (),
        data: Iterable[AnyPath] = (),
        env: Mapping[str, str] | None = None,
        warm: str | float | None = None,
        backup: bool = True,
        **fields: Any,
    ) -> None:
        if client is not None and not isinstance(client, Client):
            if max_workers is not None:
                raise TypeError("max_workers was given twice")
            client, max_workers = None, client
        for name, number in (("max_workers", max_workers), ("max_tasks_per_child", max_tasks_per_child)):
            if number is not None and not hasattr(number, "__index__"):
                raise TypeError(f"{name} must be an integer, not {type(number).__name__}")
            if number is not None and number < 1:
                raise ValueError(f"{name} must be greater than 0")
        if initializer is not None and not callable(initializer):
            raise TypeError("initializer must be a callable")
        if warm and max_tasks_per_child:
            raise ValueError("a warm process takes any number of calls; leave out `warm` or `max_tasks_per_child`")
        first = None if initializer is None else (initializer, tuple(initargs))
        options = JobOptions(python, software, packages, data, dict(env or {}), first, str(warm) if warm else None)
        sandbox = fields.get("sandbox") or {}
        options.has_device_files = bool(sandbox.get("allow_filesystem") or sandbox.get("allowed_paths"))
        options.is_one_process = max_workers == 1 and not max_tasks_per_child
        self._traits = options.traits = CallTraits.of(fields)
        options.backup = backup
        options.is_pinned = names_devices(fields)
        self._packer = JobPacker(client or Client(), options)
        self._client = self._packer.client
        self._own = None if client else self._client
        if "://" in str(data) and not fields.get("idempotency_key"):
            # All calls share one check of each URL.
            fields["labels"] = {**(fields.get("labels") or {}), "job_began": str(time.time_ns() // 10**6)}
        self._python, self._fields, self._most = python, fields, max_workers
        self._most_calls = min(max_tasks_per_child or _CALLS_MAX, _CALLS_MAX)
        self._seconds = _WARM_SECONDS if warm else _SECONDS
        self._forget_calls()
        #: The usual seconds of each kind of call, and those of the latest one that was the first of its process.
        self._means: dict[str, float] = {}
        self._firsts: dict[str, float] = {}
        #: The time that the latest process has spent outside its calls.
        self._start_seconds = 0.0
        self._job_id = os.urandom(8).hex()
        self._is_shut = self._is_abandoned = False
        self._broken: BaseException | None = None
        #: The devices that cannot run a function, and when that was found out.
        self._unfit: dict[int, tuple[Unfit, float]] = {}
        self._able: set[str] = set()
        self._bar = _bar() if progress else None
        _lifetime.watch(self)

    def _forget_calls(self) -> None:
        """Also follows ``fork``: the parent's calls and threads are not the child's."""
        self._lock = threading.Condition()
        self._queue: deque[CallFuture] = deque()
        self._turn = threading.Lock()
        self._lanes = 0
        self._has_watcher = False
        self._batches: set[CallBatch] = set()
        #: The ended tasks whose files are removed at the end.
        self._kept: list[str] = []
        #: Those whose files are removed once no task runs. A running task could lose a blob that they share.
        self._spent: deque[str] = deque(maxlen=_REMOVED_MAX)
        self._remover: threading.Thread | None = None
        self._second_tries = SecondTries(self._client, self._fields)
        self._width = (1, -math.inf)
        self._packer.reset()

    # The interface of `concurrent.futures`.

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        """Schedules ``fn(*args, **kwargs)``."""
        return self._enqueue(fn, [(args, kwargs)])[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
        **_: Unpack[NoOptions],
    ) -> Iterator[T]:
        """Like ``map(fn, *iterables)``; the calls run on many devices. A chunk yields nothing if one of its
        calls raises, but the executor chooses which calls share a process. With ``buffersize``, only that many chunks
        are submitted ahead of the results that were taken."""
        if chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        if buffersize is not None and not isinstance(buffersize, int):
            raise TypeError("buffersize must be an integer or None")
        if buffersize is not None and buffersize < 1:
            raise ValueError("buffersize must be None or > 0")
        end = None if timeout is None else time.monotonic() + timeout
        calls: Iterator[Any] = ((args, {}) for args in zip(*iterables))
        first = itertools.islice(calls, buffersize and buffersize * chunksize)
        futures = deque(self._enqueue(fn, list(first), is_mapped=True))

        def results() -> Iterator[T]:
            try:
                while futures:
                    if more := list(itertools.islice(calls, chunksize)):
                        futures.extend(self._enqueue(fn, more, is_mapped=True))
                    count = min(chunksize, len(futures))
                    for index in range(count):
                        futures[index].result(None if end is None else end - time.monotonic())
                    for _ in range(count):
                        yield futures.popleft().result()
            finally:
                while futures:
                    futures.popleft().cancel()

        return results()

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no more calls; with ``wait``, returns when all have ended."""
        with self._lock:
            self._is_shut = True
            # Calls for which a process is free count as begun.
            queued = list(self._queue)[max(self._lanes - len(self._batches), 0) :]
            waiting = [*queued, *(call for batch in self._batches for call in batch.futures()[1:])]
        for call in waiting if cancel_futures else ():
            call.cancel()
        if wait and getattr(_lane_of, "executor", None) is self:
            raise RuntimeError("a callback cannot wait for the end of its own executor")
        try:
            with self._lock:
                self._lock.wait_for(lambda: self._lanes == 0 or not wait)
        except KeyboardInterrupt:
            self._fail(None)
            raise
        self._close()

    def __exit__(self, kind: Any, error: BaseException | None, trace: Any) -> bool | None:
        # After Ctrl-C, nobody wants to wait for what is still to do.
        if error is not None and not isinstance(error, Exception):
            self._fail(None)
        self.shutdown()
        return None

    @property
    def _max_workers(self) -> int:
        """The number of calls that can run at once. Dask reads it under this name."""
        self._measure()
        return self._width[0]

    # Ending.

    def _fail(self, error: BaseException | None) -> None:
        """Ends all calls with an error, or cancels them."""
        with self._lock:
            self._is_shut, self._broken = True, self._broken or error
            batches = list(self._batches)
            calls = [*self._queue, *(call for batch in batches for call in batch.futures())]
        for call in calls:
            if error is None:
                call.cancel()
            else:
                call.settle(error=error)
        for batch in batches if error else ():
            batch.cancel_if_unwanted(is_forced=True)

    def _abandon(self) -> None:
        """Cancels the tasks, because the program ends. Takes no lock."""
        self._is_abandoned = True
        for batch in list(self._batches):
            batch.cancel_if_unwanted(is_forced=True)

    def _close(self) -> None:
        """Frees files when no task runs, and all that belongs to this executor after the last call."""
        with self._lock:
            if self._lanes > 0:
                return
            spent = list(self._spent)
            self._spent.clear()
            if not self._is_shut:
                self._remove_files(spent)
                return
            own, self._own, kept, self._kept = self._own, None, self._kept, []
            self._remove_files(kept + spent)
            self._packer.close()
            if own is not None:
                own.close()
        if self._bar is not None:
            self._bar.close()
        _lifetime.unwatch()

    def _free(self, outcome: TaskOutcome, job: PackedJob) -> None:
        """Frees the blobs of an ended task. Its shared blobs go along, so large ones delay or prevent that."""
        if self._fields.get("keep_files") or self._fields.get("idempotency_key"):
            return
        finish(_command.release(self._client._api, outcome))
        files = (outcome.value.get("files") if isinstance(outcome.value, dict) else None) or []
        is_long = outcome.truncated or sum(file["bytes"] for file in files) > _CACHED_BYTES_MAX
        if job.has_large_files or not (job.has_large_state or job.has_own_blob or is_long):
            return
        (self._kept if job.has_large_state or job.has_packages else self._spent).append(outcome.task_id)

    def _remove_files(self, tasks: list[str]) -> None:
        """Waits only briefly, because the node answers when the device with the worst link has."""

        def remove() -> None:
            # After a failure, the node drops them later.
            with suppress(Error):
                for start in range(0, len(tasks), _REMOVED_MAX):
                    self._client.remove_files(tasks[start : start + _REMOVED_MAX])
                    self._packer.forget_blobs()

        if not tasks:
            return
        self._remover = remover = threading.Thread(target=remove, name="rc-node-remover", daemon=True)
        try:
            remover.start()
        except RuntimeError:
            # Python 3.12 starts no threads while it exits.
            remove()
        else:
            remover.join(_REMOVAL_SECONDS)

    # Sending calls.

    def _check_open(self) -> None:
        if self._broken is not None:
            raise type(self._broken)(*self._broken.args) from self._broken.__cause__
        if self._is_shut or _lifetime.is_exiting:
            raise RuntimeError(f"cannot schedule new futures after {'interpreter ' * _lifetime.is_exiting}shutdown")

    def _enqueue(self, fn: Callable[..., Any], calls: Sequence[Any], is_mapped: bool = False) -> list[CallFuture]:
        self._check_open()
        function = getattr(fn, "func", fn)
        kind = f"{getattr(function, '__module__', '')}.{getattr(function, '__qualname__', type(function))}"
        made = []
        for prepared in self._packer.prepare(fn, calls):
            made.append(CallFuture(None if isinstance(prepared, Exception) else prepared, kind, is_mapped))
            if isinstance(prepared, Exception):
                made[-1].settle(error=prepared)
        if self._bar is not None:
            self._bar.total = (self._bar.total or 0) + len(made)
            self._bar.refresh()
            update = self._bar.update
            for future in made:
                future.add_done_callback(lambda _: update())
        with self._lock:
            self._check_open()
            self._second_tries.submitted[kind] += len(made)
            self._queue.extend(future for future in made if not future.done())
            self._start_lanes()
        return made

    def _put_back(self, calls: list[CallFuture]) -> None:
        with self._lock:
            for call in reversed(calls):
                call.batch = None
                self._queue.appendleft(call)
            self._start_lanes()

    def _start_lanes(self) -> None:
        """Starts threads for what waits; each runs one task at a time, and ends when nothing is left."""
        while self._lanes < min(len(self._batches) + len(self._queue), self._width[0]):
            try:
                threading.Thread(target=self._lane, name="rc-node-executor", daemon=True).start()
            except RuntimeError:
                # Python 3.12 starts no threads while it exits.
                if self._lanes == 0:
                    raise
                return
            self._lanes += 1

    def _lane(self) -> None:
        batch: CallBatch | None = None
        _lane_of.executor = self
        while True:
            self._measure()
            with self._lock:
                self._batches.discard(batch)  # type: ignore[arg-type,unused-ignore]
                batch = self._take()
                if batch is None:
                    self._lanes -= 1
                    self._lock.notify_all()
                    is_watcher = self._lanes > 0 and not self._has_watcher
                    self._has_watcher |= is_watcher
                    break
                self._batches.add(batch)
                self._start_lanes()
            if self._remover and self._remover.is_alive():
                # The removal may already have taken the worker's blob from this node.
                self._packer.forget_blobs()
            try:
                batch.run()
            except BaseException as error:
                for call in batch.futures():
                    call.settle(error=error)
                batch.cancel_if_unwanted(is_forced=True)
        if is_watcher:
            self._report_delays()
        else:
            self._close()

    def _report_delays(self) -> None:
        """Tells the user what the last tasks wait for. The first lane that runs out of work does this."""
        while True:
            with self._lock:
                before = set(self._batches)
                if self._lock.wait_for(lambda: self._lanes == 0, _DELAY_SECONDS):
                    self._has_watcher = False
                    return
                unchanged = before if before == self._batches else set()
            for batch in unchanged:
                batch.report_delay()

    def _measure(self) -> None:
        """Learns how many processes the cluster can run at once."""
        now = time.monotonic()
        if now - self._width[1] < _DEVICES_SECONDS:
            return
        with self._lock:
            self._unfit = {key: found for key, found in self._unfit.items() if now - found[1] < _UNFIT_SECONDS}
        slots, wanted = 0, self._fields.get("requirements") or {}
        with suppress(Error):
            able = [device for device in self._client.devices() if "command" in device["task_types"]]
            chosen = [each for each in able if {each["name"], each["id"]} & set(wanted.get("only_devices") or ())]
            able = chosen if len(chosen) == len(wanted.get("only_devices") or ()) > 0 else able
            self._able = {device["id"] for device in able}
            self._second_tries.devices = at_work = [device for device in able if device["state"] in _AT_WORK]
            slots = sum(device.get("max_concurrent_tasks") or 1 for device in at_work)
        self._width = (min(max(slots, 1), self._most or _LANES_MAX, _LANES_MAX), time.monotonic())

    def _take(self) -> CallBatch | None:
        """So many calls that all lanes end at the same time."""
        width = self._width[0]
        share = math.ceil((len(self._queue) + sum(batch.left() for batch in self._batches)) / width)
        # Free lanes come first.
        share = 1 if len(self._queue) <= width - len(self._batches) else min(share, self._most_calls)
        calls: list[tuple[CallFuture, PreparedCall]] = []
        size, seconds, limit = 0, 0.0, self._task_seconds(share)
        while self._queue and len(calls) < share and size < _BYTES_MAX and seconds < limit:
            future, call = self._queue[0], self._queue[0].prepared
            if call is None or future.done() or self._is_abandoned:
                self._queue.popleft().cancel()
                continue
            known = self._unfit.get(hash(call.function.data)) if self._unfit else None
            future.unfit = {**known[0], **future.unfit} if known else future.unfit
            is_probed = future.kind not in self._means and share <= _PROBED_MAX and (width > 1 or not future.is_mapped)
            if calls and (is_probed or call.setting is not calls[0][1].setting or future.unfit != calls[0][0].unfit):
                break
            calls.append((self._queue.popleft(), call))
            size += call.size
            seconds += math.inf if is_probed else self._means.get(future.kind, 0.0)
        if not calls:
            return None
        batch = CallBatch(self, calls, self._means.get(calls[0][0].kind, 0.0))
        for future, _ in calls:
            future.batch = batch
        return batch

    def _task_seconds(self, share: int) -> float:
        """The work for the next task. Tasks get shorter towards the end, because a late one is repeated as a whole."""
        if self._width[0] == 1 or not self._queue:
            return self._seconds
        rest = share * self._means.get(self._queue[0].kind, 0.0)
        return min(max(rest / _REST_PARTS, _STARTS_MIN * self._start_seconds, _WARM_SECONDS), self._seconds)

    def _heavy_max(self, mean: float) -> int:
        """The calls with much data that one task takes: few, so that the node can choose which are worth sending."""
        if self._width[0] == 1:
            return _CALLS_MAX
        # Even a slower device should begin them all, or their data has been sent in vain.
        seconds = min(_HEAVY_STARTS * max(self._start_seconds, 0.05), self._seconds / 2)
        return max(round(seconds / mean), 1) if mean > 0 else 1

    def _place_of(self, job: PackedJob, kind: str) -> Json:
        """The labels by which the node weighs a task against the work that is left, and notices that it is late."""
        is_one_of_many = self._width[0] > 1 and self._second_tries.submitted[kind] > 1
        if not (job.is_heavy or is_one_of_many) or self._fields.get("idempotency_key"):
            return {}
        place = {"rc-pool": f"{self._job_id}-{hash(kind):x}", "map-following": str(self._calls_left() // job.count)}
        return {**place, "rc-calls": str(job.count)} if is_one_of_many and self._traits.has_retries else place

    def _calls_left(self) -> int:
        return len(self._queue)

    # What batches have learned.

    def _took(self, kind: str, seconds: float, is_first: bool) -> None:
        if len(self._means) > _KINDS_MAX:
            self._means, self._firsts = {}, {}
        if is_first:
            self._firsts[kind] = seconds
        self._means[kind] = 0.9 * self._means.get(kind, seconds) + 0.1 * seconds

    def _avoid(self, call: PreparedCall, lack: Unfit) -> None:
        with self._lock:
            key = hash(call.function.data)
            self._unfit[key] = ({**self._unfit.get(key, ({}, 0.0))[0], **lack}, time.monotonic())

    def _is_nowhere(self, unfit: Unfit) -> bool:
        return bool(self._able) and self._able <= unfit.keys()


def _bar() -> Any:
    try:
        from tqdm.auto import tqdm
    except ImportError:
        return None
    return tqdm(total=0, unit="call")
