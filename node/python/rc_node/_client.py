"""The synchronous client."""

from __future__ import annotations

import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Callable, TypeVar, cast, overload

from . import _calls, _command, _inputs
from ._calls import ApiCall
from ._command import Argv, Files, Input, OutputCollector
from ._errors import ConnectionLost, RequestRefused, StillRunning
from ._files import whole_file
from ._inputs import Steps
from ._paths import AnyPath
from ._results import CompletedCommand, Json, LogLine, SubmittedBatch, TaskOutcome
from ._wire import PAUSE_SECONDS, NodeAddress, ReconnectBudget, SyncTransport

T = TypeVar("T")


class Client:
    """A client of the node on this device, or of the one at ``url``. May be used by several threads at once.

    Without ``url`` it uses the node's socket, which needs no token; if no node runs, it starts one for as long as this
    program needs it (not with ``start=False``). With ``url`` it uses HTTP and the given token; for an address of this
    device it finds the token by itself.

    ``patience`` is how many seconds to wait for a node that goes away, for example to be updated.
    """

    def __init__(
        self,
        url: str | None = None,
        *,
        token: str | None = None,
        data_dir: AnyPath | None = None,
        start: bool = True,
        patience: float = 15.0,
    ) -> None:
        self._wire = SyncTransport(NodeAddress(url, token, data_dir, start, patience))

    def __enter__(self) -> Client:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections, and ends the node if this program started it and no other client uses it."""
        self._wire.close()

    def _call(self, call: ApiCall[T], wait: float = 0) -> T:
        return self._wire.call(call, wait)

    # Tasks

    def submit(self, task_type: str, payload: Any = None, **fields: Any) -> str:
        """Submits a task and returns its id. ``fields`` are those of a task in JSON, e.g. ``priority="high"``."""
        return str(self._call(_calls.submit(_calls.task(task_type, payload, **fields)))["task_id"])

    def submit_all(self, tasks: Iterable[Mapping[str, Any]]) -> list[str]:
        """Submits tasks, each a mapping with the fields of a task in JSON: all of them, or none."""
        return self._call(_calls.submit_all(tasks))

    def call(self, task_type: str, payload: Any = None, **fields: Any) -> Any:
        """Submits a task, waits for it and returns its result. Raises ``TaskFailed`` if it does not complete."""
        task = _command.call(task_type, payload, fields)
        result = self._call(_calls.submit_and_wait(task), _calls.FIRST_WAIT_SECONDS)
        return (result if result.ended else self.wait(result.task_id)).whole()

    def result(self, task_id: str, timeout: float | None = None) -> Any:
        """Waits for a task and returns its result. Raises ``TaskFailed``, or ``StillRunning`` after ``timeout``."""
        return self.wait(task_id, timeout).whole()

    def wait(self, task_id: str, timeout: float | None = None) -> TaskOutcome:
        """Waits for a task and returns how it ended. Raises ``StillRunning`` after ``timeout`` seconds."""
        end = None if timeout is None else time.monotonic() + timeout
        while True:
            rest = _calls.WAIT_SECONDS if end is None else min(_calls.WAIT_SECONDS, max(0.0, end - time.monotonic()))
            result = self._call(_calls.result(task_id, rest), rest)
            if result.ended:
                return result
            if end is not None and time.monotonic() >= end:
                raise still_running(result)
            # A name may mean a newer task in the meantime.
            task_id = result.task_id

    def as_completed(self, task_ids: Iterable[str]) -> Iterator[TaskOutcome]:
        """Yields the result of each task as soon as it has ended."""
        rest = dict.fromkeys(name if _calls.is_id(name) else self.status(name).task_id for name in task_ids)
        patience = ReconnectBudget(self._wire.address.patience)
        while rest:
            try:
                for result in self._wire.lines(_calls.wait(rest)):
                    rest.pop(result.task_id, None)
                    yield result
                if rest:
                    raise ConnectionLost("the node stopped")
            except ConnectionLost:
                if not patience.again():
                    raise
                time.sleep(PAUSE_SECONDS)

    def status(self, task_id: str) -> TaskOutcome:
        """How a task stands now."""
        return self._call(_calls.result(task_id))

    def task(self, task_id: str) -> Json:
        """A task in full, with its attempts."""
        return dict(self.get(f"/v1/tasks/{_calls.part(task_id)}"))

    def tasks(self, status: str | None = None, limit: int = 100, **filters: Any) -> list[Json]:
        """The cluster's newest tasks. Filters: ``type``, ``device``, ``priority``, ``trace``."""
        return self._call(_calls.tasks(status, limit, filters))

    def cancel(self, task_id: str) -> str:
        """Cancels a task and returns its status."""
        return self._call(_calls.cancel(task_id))

    def retry(self, task_id: str) -> str:
        """Retries a failed, timed-out or cancelled task under the same id."""
        return self._call(_calls.retry(task_id))

    def explain(self, task_id: str) -> Json:
        """Why a task is where it is, or why it waits."""
        return dict(self.get(f"/v1/tasks/{_calls.part(task_id)}/explain"))

    def plan(self, task_type: str, payload: Any = None, **fields: Any) -> Json:
        """Where a task would go; submits nothing."""
        return self._call(_calls.plan(_calls.task(task_type, payload, **fields)))

    def logs(self, task_id: str, follow: bool = True) -> Iterator[LogLine]:
        """Yields a task's output and progress as they come, until it ends."""
        return self._wire.lines(_calls.logs(task_id, follow))

    # Commands

    def run(
        self,
        argv: Argv,
        *,
        software: Iterable[str] = (),
        secrets: Iterable[str] = (),
        input: Input = None,
        files: Files = (),
        data: Files = (),
        yes: bool = False,
        out: Iterable[str] = (),
        out_dir: AnyPath = ".",
        backup: bool = True,
        env: Mapping[str, str] | None = None,
        cwd: str | None = None,
        timeout: float | None = None,
        on_log: Callable[[LogLine], object] | None = None,
        checkpoint: str | None = None,
        checkpoint_every: float | str | None = None,
        **fields: Any,
    ) -> CompletedCommand:
        """Runs a command on the best device, as ``subprocess.run`` does here; a text is a line for the shell.

        ``software`` names what the cluster installs for it, as ``--with`` does: ``["ffmpeg", "pip:pillow>=10"]``.
        ``secrets`` names secrets of the cluster, as ``--secret`` does: ``["API_KEY", "DEPLOY_KEY:id"]``.

        ``input`` is text, bytes or the path of a file. ``files`` go with the command: paths of files and directories,
        or a mapping from names to paths or bytes. ``data`` takes the same, and URLs; it is read-only and stays on the
        device for later commands. ``yes`` confirms that a home directory, or a very large one, is meant.

        Files that match a pattern of ``out`` come back into ``out_dir``; with ``backup``, a file there that the command
        has not seen is kept in ``.rc-node-backup``. ``on_log`` gets the output as it comes. If the wait is interrupted,
        the command is cancelled.

        ``checkpoint`` names a directory with the command's state, which is there again when it starts anew; it is
        copied every ``checkpoint_every`` seconds.
        """
        payload, fields = _command.payload(argv, env, cwd, out, software, secrets), _command.fields(fields, timeout)
        payload.update(_command.checkpoint(checkpoint, checkpoint_every))
        inputs = _command.CommandInputs(input, files, data, _inputs.StoreOptions(self._wire.address.data, yes))
        return cast(CompletedCommand, self._take(_command.run(payload, inputs, Path(out_dir), backup, on_log, fields)))

    def _take(self, steps: Steps) -> Any:
        """Takes steps to their end."""
        try:
            todo = next(steps)
            while True:
                try:
                    value = todo(self)
                except BaseException as error:
                    todo = steps.throw(error)
                else:
                    todo = steps.send(value)
        except StopIteration as end:
            return end.value

    def _work(self, work: Callable[..., T], *args: Any) -> T:
        return work(*args)

    def _gather(self, task_id: str, gathered: OutputCollector) -> None:
        """Reads a task's log to its end."""
        patience = ReconnectBudget(self._wire.address.patience)
        while not gathered.ended:
            try:
                for line in self.logs(task_id):
                    gathered.add(line)
                return
            except ConnectionLost:
                if not patience.again():
                    raise
                time.sleep(PAUSE_SECONDS)

    def _cancel_quietly(self, task_id: str) -> None:
        # The reason for cancelling is what the user must see.
        with suppress(RequestRefused, ConnectionError):
            self.cancel(task_id)

    # Batches and flows

    def submit_batch(
        self,
        tasks: Iterable[Mapping[str, Any]],
        *,
        name: str | None = None,
        description: str | None = None,
        idempotency_key: str | None = None,
    ) -> SubmittedBatch:
        """Submits up to 1,000,000 tasks as one batch; ``task_ids`` has at most the first 10,000."""
        return self._call(_calls.submit_batch(tasks, name, description, idempotency_key))

    def submit_flow(
        self, flow: Mapping[str, Any], *, idempotency_key: str | None = None, **variables: Any
    ) -> SubmittedBatch:
        """Submits tasks that use each other's results: a flow as the manual describes it, and its variables."""
        return self._call(_calls.submit_flow(flow, variables, idempotency_key))

    def batch(self, batch_id: str, tasks: str = "failed", limit: int = 100) -> Json:
        """How many tasks of a batch or flow are in which state, and the failed (``open``, ``all``, ``none``) ones."""
        return self._call(_calls.batch(batch_id, tasks, limit))

    def cancel_batch(self, batch_id: str) -> Json:
        """Cancels the tasks of a batch or flow that have not ended."""
        return self._call(_calls.cancel_batch(batch_id))

    def retry_batch(self, batch_id: str, cancelled: bool = False) -> Json:
        """Retries the failed and timed-out tasks of a batch or flow, and the cancelled ones if asked to."""
        return self._call(_calls.retry_batch(batch_id, cancelled))

    # Schedules

    def add_schedule(
        self,
        name: str,
        when: str,
        task_type: str,
        payload: Any = None,
        *,
        zone: str | None = None,
        missed: str | None = None,
        overlap: str | None = None,
        late: float | str | None = None,
        **fields: Any,
    ) -> Json:
        """Runs a task at certain times, e.g. ``"0 2 * * *"`` or ``"every 15m"``. Returns the schedule with its next
        five due times."""
        terms = {"zone": zone, "missed": missed, "overlap": overlap, "late": late}
        task = _calls.task(task_type, payload, **fields)
        return self._call(_calls.add_schedule(name, when, task, terms))

    def schedules(self) -> list[Json]:
        """The cluster's schedules, with the next and the last run of each."""
        return list(self.get("/v1/schedules"))

    def remove_schedule(self, name: str) -> Json:
        """Deletes a schedule; runs that were submitted keep going."""
        return self._call(_calls.remove_schedule(name))

    # Services

    def add_service(
        self,
        name: str,
        command: str | Sequence[str] | Mapping[str, Any],
        *,
        port: int | None = None,
        replicas: int | None = None,
        ready: str | None = None,
        idle: float | str | None = None,
        start_timeout: float | str | None = None,
        **fields: Any,
    ) -> Json:
        """Keeps a command running: a line for the shell, a list of words, or the payload of a ``command`` task.
        Replaces the service of this name, and does not wait for its replicas."""
        terms = {"port": port, "replicas": replicas, "ready": ready, "idle": idle, "start_timeout": start_timeout}
        return self._call(_calls.add_service(name, command, fields, terms))

    def services(self) -> list[Json]:
        """The cluster's services, with the status and the replicas of each."""
        return list(self.get("/v1/services"))

    def scale_service(self, name: str, replicas: int) -> Json:
        """Changes the number of replicas."""
        return self._call(_calls.change_service(name, "scale", {"replicas": replicas}))

    def restart_service(self, name: str) -> Json:
        """Replaces the replicas, one at a time."""
        return self._call(_calls.change_service(name, "restart", {}))

    def remove_service(self, name: str) -> Json:
        """Deletes a service, and stops its replicas."""
        return self._call(_calls.remove_service(name))

    # Large data

    def stores(self, limit: int = 50) -> Json:
        """The use of each device's blob store, and its largest blobs with the reasons why they are there."""
        return dict(self.get(f"/v1/stores?limit={limit}"))

    def prune_stores(self, dry_run: bool = False) -> Json:
        """Drops cached data and the inputs of ended tasks on every device that is online."""
        return self._call(_calls.prune_stores(dry_run))

    def remove_files(self, ids: str | Iterable[str]) -> Json:
        """Removes the files of ended tasks and batches from all devices."""
        return self._call(_calls.remove_files(ids))

    def put_blob(self, source: bytes | AnyPath | IO[bytes]) -> str:
        """Stores bytes, the file at a path, or what an open file yields. Returns the hash that names them."""
        if isinstance(source, (str, os.PathLike)):
            with open(source, "rb") as file:
                return str(self._wire.put(file)["blob"])
        return str(self._wire.put(source)["blob"])

    def _post(self, path: str, file: IO[bytes]) -> Any:
        return self._wire.put(file, path)

    def put_path(self, path: AnyPath, name: str | None = None, *, yes: bool = False) -> Json:
        """Stores a file or a directory. Returns its entry for the ``in`` or ``data`` of a command's payload."""
        options = _inputs.StoreOptions(self._wire.address.data, yes)
        entry, _ = self._take(_inputs.store(Path(path), name or _inputs.name_of(path), options))
        return dict(entry)

    @overload
    def get_blob(self, blob: str) -> bytes: ...

    @overload
    def get_blob(self, blob: str, target: AnyPath | IO[bytes]) -> None: ...

    def get_blob(self, blob: str, target: AnyPath | IO[bytes] | None = None) -> bytes | None:
        """Fetches a blob: into a file that appears as a whole, into an open file, or as bytes."""
        return self._fetch(f"/v1/blobs/{_calls.part(blob)}", target)

    def work_dir(self, task_id: str, path: str | None = None, *, device: str | None = None) -> Json:
        """Lists the work directory that a failed command has left: ``files``, ``device``, ``kept_until``."""
        return dict(self.get(_calls.work_dir(task_id, "", path, device)))

    def get_work_file(
        self, task_id: str, path: str, target: AnyPath | IO[bytes] | None = None, *, device: str | None = None
    ) -> bytes | None:
        """Fetches one file of that directory, in the ways of :meth:`get_blob`."""
        return self._fetch(_calls.work_dir(task_id, "/file", path, device), target)

    def get_work_archive(
        self, task_id: str, target: AnyPath | IO[bytes] | None = None, *, device: str | None = None
    ) -> bytes | None:
        """Fetches all of its regular files as a tar archive, in the ways of :meth:`get_blob`."""
        return self._fetch(_calls.work_dir(task_id, "/archive", None, device), target)

    def _fetch(self, route: str, target: AnyPath | IO[bytes] | None) -> bytes | None:
        if target is None:
            parts: list[bytes] = []
            self._wire.get(route, parts.append)
            return b"".join(parts)
        if isinstance(target, (str, os.PathLike)):
            with whole_file(Path(target)) as file:
                self._wire.get(route, file.write)
        else:
            self._wire.get(route, target.write)
        return None

    # Devices and events

    def devices(self) -> list[Json]:
        """The cluster's devices: state, capacity, task types, and why one takes no work."""
        return list(self.get("/v1/peers"))

    def node(self) -> Json:
        """This device's node: name, version, addresses, devices online."""
        return dict(self.get("/v1/cluster"))

    def stats(self, period: str = "24h", by: str = "device") -> Json:
        """Statistics of the tasks that ended in a period, by ``device`` or ``type``."""
        return self._call(_calls.stats(period, by))

    def events(self, *, follow: bool = True, last_event_id: str | None = None, **filters: Any) -> Iterator[Json]:
        """Yields events of tasks and devices, also after the node was away. Filters: ``task``, ``type``, ``device``,
        ``kind`` (one or a list)."""
        patience = ReconnectBudget(self._wire.address.patience)
        while True:
            try:
                for event in self._wire.lines(_calls.events(follow, last_event_id, filters)):
                    last_event_id = event.get("id", last_event_id)
                    yield event
            except ConnectionLost:
                if not follow or not patience.again():
                    raise
            if not follow:
                return
            time.sleep(PAUSE_SECONDS)

    def get(self, path: str) -> Any:
        """The JSON that the HTTP API answers to a ``GET`` request, e.g. ``client.get("/v1/policy")``."""
        return self._call(_calls.request("GET", path))

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Sends any other request of the HTTP API, and returns the JSON of the answer."""
        return self._call(_calls.request(method, path, body))


def still_running(result: TaskOutcome) -> StillRunning:
    why = result.why_waiting
    text = f"task {result.task_id} is {result.status}" + (f": {why}" if why else "")
    return StillRunning(text, task_id=result.task_id)
