"""The client for asyncio."""

from __future__ import annotations

import asyncio
import io
import os
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Callable, TypeVar, cast, overload

from . import _calls, _command, _inputs
from ._aio_wire import AsyncTransport
from ._calls import ApiCall
from ._client import Client, still_running
from ._command import Argv, Files, Input, OutputCollector
from ._errors import ConnectionLost, RequestRefused, StillRunning
from ._files import whole_file
from ._inputs import Steps
from ._paths import AnyPath
from ._results import CompletedCommand, Json, LogLine, SubmittedBatch, TaskOutcome
from ._wire import LARGE_SECONDS, PAUSE_SECONDS, READ_BYTES, NodeAddress, ReconnectBudget

T = TypeVar("T")


class AsyncClient:
    """``Client`` for asyncio, with the same methods. Thousands of tasks may be waited for at once."""

    def __init__(
        self,
        url: str | None = None,
        *,
        token: str | None = None,
        data_dir: AnyPath | None = None,
        start: bool = True,
        patience: float = 15.0,
    ) -> None:
        self._wire = AsyncTransport(NodeAddress(url, token, data_dir, start, patience))

    @classmethod
    def beside(cls, client: Client) -> AsyncClient:
        """A client of the same node as another one."""
        other = cls.__new__(cls)
        other._wire = AsyncTransport(client._wire.address.copy())
        return other

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections, and ends the node if this program started it and no other client uses it."""
        await self._wire.close()

    async def _call(self, call: ApiCall[T], wait: float = 0) -> T:
        return await self._wire.call(call, wait)

    # Tasks

    async def submit(self, task_type: str, payload: Any = None, **fields: Any) -> str:
        """Submits a task and returns its id."""
        return str((await self._call(_calls.submit(_calls.task(task_type, payload, **fields))))["task_id"])

    async def submit_all(self, tasks: Iterable[Mapping[str, Any]]) -> list[str]:
        """Submits tasks: all of them, or none."""
        return await self._call(_calls.submit_all(tasks))

    async def call(self, task_type: str, payload: Any = None, **fields: Any) -> Any:
        """Submits a task, waits for it and returns its result. Raises ``TaskFailed`` if it does not complete."""
        task = _command.call(task_type, payload, fields)
        result = await self._call(_calls.submit_and_wait(task), _calls.FIRST_WAIT_SECONDS)
        return (result if result.ended else await self.wait(result.task_id)).whole()

    async def result(self, task_id: str, timeout: float | None = None) -> Any:
        """Waits for a task and returns its result."""
        return (await self.wait(task_id, timeout)).whole()

    async def wait(self, task_id: str, timeout: float | None = None) -> TaskOutcome:
        """Waits for a task and returns how it ended. Raises ``StillRunning`` after ``timeout`` seconds."""
        if not _calls.is_id(task_id):
            task_id = (await self.status(task_id)).task_id
        try:
            result = await asyncio.wait_for(self._wire.wait(task_id), timeout)
        except StillRunning:
            raise
        except asyncio.TimeoutError:
            result = await self.status(task_id)
            if not result.ended:
                raise still_running(result) from None
        if not result.ended:
            # The stream names a task that nobody knows; this request says why.
            return await self.status(task_id)
        return result

    async def as_completed(self, task_ids: Iterable[str]) -> AsyncIterator[TaskOutcome]:
        """Yields the result of each task as soon as it has ended."""
        waits = [asyncio.ensure_future(self.wait(task_id)) for task_id in task_ids]
        try:
            for first in asyncio.as_completed(waits):
                yield await first
        finally:
            for wait in waits:
                wait.cancel()

    async def status(self, task_id: str) -> TaskOutcome:
        """How a task stands now."""
        return await self._call(_calls.result(task_id))

    async def task(self, task_id: str) -> Json:
        """A task in full, with its attempts."""
        return dict(await self.get(f"/v1/tasks/{_calls.part(task_id)}"))

    async def tasks(self, status: str | None = None, limit: int = 100, **filters: Any) -> list[Json]:
        """The cluster's newest tasks. Filters: ``type``, ``device``, ``priority``, ``trace``."""
        return await self._call(_calls.tasks(status, limit, filters))

    async def cancel(self, task_id: str) -> str:
        """Cancels a task and returns its status."""
        return await self._call(_calls.cancel(task_id))

    async def retry(self, task_id: str) -> str:
        """Retries a failed, timed-out or cancelled task under the same id."""
        return await self._call(_calls.retry(task_id))

    async def explain(self, task_id: str) -> Json:
        """Why a task is where it is, or why it waits."""
        return dict(await self.get(f"/v1/tasks/{_calls.part(task_id)}/explain"))

    async def plan(self, task_type: str, payload: Any = None, **fields: Any) -> Json:
        """Where a task would go; submits nothing."""
        return await self._call(_calls.plan(_calls.task(task_type, payload, **fields)))

    def logs(self, task_id: str, follow: bool = True) -> AsyncIterator[LogLine]:
        """Yields a task's output and progress as they come, until it ends."""
        return self._wire.lines(_calls.logs(task_id, follow))

    # Commands

    async def run(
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
        """Runs a command on the best device, see ``Client.run``. Cancelling the call cancels the command."""
        payload, fields = _command.payload(argv, env, cwd, out, software, secrets), _command.fields(fields, timeout)
        payload.update(_command.checkpoint(checkpoint, checkpoint_every))
        inputs = _command.CommandInputs(input, files, data, _inputs.StoreOptions(self._wire.address.data, yes))
        return cast(
            CompletedCommand,
            await self._take(_command.run(payload, inputs, Path(out_dir), backup, on_log, fields)),
        )

    async def _take(self, steps: Steps) -> Any:
        """Takes steps to their end."""
        try:
            todo = next(steps)
            while True:
                try:
                    value = await todo(self)
                except BaseException as error:
                    todo = steps.throw(error)
                else:
                    todo = steps.send(value)
        except StopIteration as end:
            return end.value

    async def _work(self, work: Callable[..., T], *args: Any) -> T:
        return await _in_thread(work, *args)

    async def _gather(self, task_id: str, gathered: OutputCollector) -> None:
        """Reads a task's log to its end."""
        patience = ReconnectBudget(self._wire.address.patience)
        while not gathered.ended:
            try:
                async for line in self.logs(task_id):
                    gathered.add(line)
                return
            except ConnectionLost:
                if not patience.again():
                    raise
                await asyncio.sleep(PAUSE_SECONDS)

    async def _cancel_quietly(self, task_id: str) -> None:
        # The reason for cancelling is what the user must see.
        with suppress(RequestRefused, ConnectionError):
            await asyncio.shield(self.cancel(task_id))

    # Batches and flows

    async def submit_batch(
        self,
        tasks: Iterable[Mapping[str, Any]],
        *,
        name: str | None = None,
        description: str | None = None,
        idempotency_key: str | None = None,
    ) -> SubmittedBatch:
        """Submits up to 1,000,000 tasks as one batch; ``task_ids`` has at most the first 10,000."""
        return await self._call(_calls.submit_batch(tasks, name, description, idempotency_key))

    async def submit_flow(
        self, flow: Mapping[str, Any], *, idempotency_key: str | None = None, **variables: Any
    ) -> SubmittedBatch:
        """Submits tasks that use each other's results: a flow as the manual describes it, and its variables."""
        return await self._call(_calls.submit_flow(flow, variables, idempotency_key))

    async def batch(self, batch_id: str, tasks: str = "failed", limit: int = 100) -> Json:
        """How many tasks of a batch or flow are in which state, and the failed (``open``, ``all``, ``none``) ones."""
        return await self._call(_calls.batch(batch_id, tasks, limit))

    async def cancel_batch(self, batch_id: str) -> Json:
        """Cancels the tasks of a batch or flow that have not ended."""
        return await self._call(_calls.cancel_batch(batch_id))

    async def retry_batch(self, batch_id: str, cancelled: bool = False) -> Json:
        """Retries the failed and timed-out tasks of a batch or flow, and the cancelled ones if asked to."""
        return await self._call(_calls.retry_batch(batch_id, cancelled))

    # Schedules

    async def add_schedule(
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
        return await self._call(_calls.add_schedule(name, when, task, terms))

    async def schedules(self) -> list[Json]:
        """The cluster's schedules, with the next and the last run of each."""
        return list(await self.get("/v1/schedules"))

    async def remove_schedule(self, name: str) -> Json:
        """Deletes a schedule; runs that were submitted keep going."""
        return await self._call(_calls.remove_schedule(name))

    # Services

    async def add_service(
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
        return await self._call(_calls.add_service(name, command, fields, terms))

    async def services(self) -> list[Json]:
        """The cluster's services, with the status and the replicas of each."""
        return list(await self.get("/v1/services"))

    async def scale_service(self, name: str, replicas: int) -> Json:
        """Changes the number of replicas."""
        return await self._call(_calls.change_service(name, "scale", {"replicas": replicas}))

    async def restart_service(self, name: str) -> Json:
        """Replaces the replicas, one at a time."""
        return await self._call(_calls.change_service(name, "restart", {}))

    async def remove_service(self, name: str) -> Json:
        """Deletes a service, and stops its replicas."""
        return await self._call(_calls.remove_service(name))

    # Large data

    async def stores(self, limit: int = 50) -> Json:
        """The use of each device's blob store, and its largest blobs with the reasons why they are there."""
        return dict(await self.get(f"/v1/stores?limit={limit}"))

    async def prune_stores(self, dry_run: bool = False) -> Json:
        """Drops cached data and the inputs of ended tasks on every device that is online."""
        return await self._call(_calls.prune_stores(dry_run))

    async def remove_files(self, ids: str | Iterable[str]) -> Json:
        """Removes the files of ended tasks and batches from all devices."""
        return await self._call(_calls.remove_files(ids))

    async def put_blob(self, source: bytes | AnyPath | IO[bytes]) -> str:
        """Stores bytes, the file at a path, or what an open file yields. Returns the hash that names them."""
        if isinstance(source, (str, os.PathLike)):
            with open(source, "rb") as file:
                return await self._put(file)
        return await self._put(io.BytesIO(source) if isinstance(source, bytes) else source)

    async def _put(self, file: IO[bytes]) -> str:
        return str((await self._post("/v1/blobs", file))["blob"])

    async def _post(self, path: str, file: IO[bytes]) -> Any:
        headers = {"Content-Type": "application/octet-stream"}
        async with self._wire.ask("POST", path, _parts(file), headers, LARGE_SECONDS) as answer:
            return _calls.decode(await answer.body())

    async def put_path(self, path: AnyPath, name: str | None = None, *, yes: bool = False) -> Json:
        """Stores a file or a directory. Returns its entry for the ``in`` or ``data`` of a command's payload."""
        options = _inputs.StoreOptions(self._wire.address.data, yes)
        entry, _ = await self._take(_inputs.store(Path(path), name or _inputs.name_of(path), options))
        return dict(entry)

    @overload
    async def get_blob(self, blob: str) -> bytes: ...

    @overload
    async def get_blob(self, blob: str, target: AnyPath | IO[bytes]) -> None: ...

    async def get_blob(self, blob: str, target: AnyPath | IO[bytes] | None = None) -> bytes | None:
        """Fetches a blob: into a file that appears as a whole, into an open file, or as bytes."""
        return await self._fetch(f"/v1/blobs/{_calls.part(blob)}", target)

    async def work_dir(self, task_id: str, path: str | None = None, *, device: str | None = None) -> Json:
        """Lists the work directory that a failed command has left: ``files``, ``device``, ``kept_until``."""
        return dict(await self.get(_calls.work_dir(task_id, "", path, device)))

    async def get_work_file(
        self, task_id: str, path: str, target: AnyPath | IO[bytes] | None = None, *, device: str | None = None
    ) -> bytes | None:
        """Fetches one file of that directory, in the ways of :meth:`get_blob`."""
        return await self._fetch(_calls.work_dir(task_id, "/file", path, device), target)

    async def get_work_archive(
        self, task_id: str, target: AnyPath | IO[bytes] | None = None, *, device: str | None = None
    ) -> bytes | None:
        """Fetches all of its regular files as a tar archive, in the ways of :meth:`get_blob`."""
        return await self._fetch(_calls.work_dir(task_id, "/archive", None, device), target)

    async def _fetch(self, route: str, target: AnyPath | IO[bytes] | None) -> bytes | None:
        if isinstance(target, (str, os.PathLike)):
            with whole_file(Path(target)) as file:
                await self._fetch(route, file)
            return None
        async with self._wire.ask("GET", route, None, {}, LARGE_SECONDS) as answer:
            if target is None:
                return await answer.body()
            async for part in answer.parts():
                await _in_thread(target.write, part)
        return None

    # Devices and events

    async def devices(self) -> list[Json]:
        """The cluster's devices: state, capacity, task types, and why one takes no work."""
        return list(await self.get("/v1/peers"))

    async def node(self) -> Json:
        """This device's node: name, version, addresses, devices online."""
        return dict(await self.get("/v1/cluster"))

    async def stats(self, period: str = "24h", by: str = "device") -> Json:
        """Statistics of the tasks that ended in a period, by ``device`` or ``type``."""
        return await self._call(_calls.stats(period, by))

    async def events(
        self, *, follow: bool = True, last_event_id: str | None = None, **filters: Any
    ) -> AsyncIterator[Json]:
        """Yields events of tasks and devices, also after the node was away. Filters: ``task``, ``type``, ``device``,
        ``kind`` (one or a list)."""
        patience = ReconnectBudget(self._wire.address.patience)
        while True:
            try:
                async for event in self._wire.lines(_calls.events(follow, last_event_id, filters)):
                    last_event_id = event.get("id", last_event_id)
                    yield event
            except ConnectionLost:
                if not follow or not patience.again():
                    raise
            if not follow:
                return
            await asyncio.sleep(PAUSE_SECONDS)

    async def get(self, path: str) -> Any:
        """The JSON that the HTTP API answers to a ``GET`` request."""
        return await self._call(_calls.request("GET", path))

    async def request(self, method: str, path: str, body: Any = None) -> Any:
        """Sends any other request of the HTTP API, and returns the JSON of the answer."""
        return await self._call(_calls.request(method, path, body))


async def _in_thread(work: Callable[..., T], *args: Any) -> T:
    """For files, whose disk may be slow."""
    return await asyncio.get_running_loop().run_in_executor(None, work, *args)


async def _parts(file: IO[bytes]) -> AsyncIterator[bytes]:
    while True:
        part = await _in_thread(file.read, READ_BYTES)
        if not part:
            return
        yield part
