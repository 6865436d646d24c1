"""The methods of both clients. ``Client`` runs them on a transport that blocks."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Callable, Literal, TypeVar, overload

from . import _calls, _command, _dataclasses, _inputs, _shell, _task_map, _trace
from ._calls import ApiCall, given, part, query
from ._errors import RequestRefused, StillRunning, TaskFailed
from ._fields import Argv, EventFilters, Files, Input, RunOptions, StoredTaskFields, TaskFields, TaskFilters, Unpack
from ._files import whole_file
from ._paths import AnyPath
from ._progress import wait_with_progress
from ._results import CompletedCommand, Json, LogLine, SubmittedBatch, TaskOutcome
from ._wire import NodeAddress, SyncTransport

if TYPE_CHECKING:
    from ._client import Client

T = TypeVar("T")

# A request that submits a task waits only so long: if the connection is lost, nothing else could tell the task's id.
_FIRST_WAIT_SECONDS = 1.0
# A batch with more tasks is sent as JSON lines.
_JSON_TASKS_MAX = 10_000


def _loop_transport(address: NodeAddress) -> SyncTransport:
    if address.is_in_handler:
        from ._in_handler.transport import AsyncHandlerTransport

        return AsyncHandlerTransport(address)

    # Loading asyncio takes as long as all the rest, which old devices notice.
    from ._aio_wire import AsyncTransport

    return AsyncTransport(address)


def _value_of(outcome: TaskOutcome, returns: Any) -> Any:
    """The task's result, as an instance of ``returns`` if that is given."""
    value = outcome.whole()
    try:
        return value if returns is None else _dataclasses.read_result(returns, value)
    except _dataclasses.Mismatch as mismatch:
        message = f"the result of task {outcome.task_id} has another type: {mismatch}"
        raise TaskFailed(message, code="invalid_result", result=outcome) from None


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
        self._wire = _loop_transport(NodeAddress(url, token, data_dir, start, patience))

    @classmethod
    def beside(cls, client: Client) -> AsyncClient:
        """A client of the same node as another one."""
        return cls._over(_loop_transport(client._wire.address.copy()))

    @classmethod
    def _over(cls, wire: SyncTransport) -> AsyncClient:
        client = cls.__new__(cls)
        client._wire = wire
        return client

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections, and ends the node if this program started it and no other client uses it."""
        await self._wire.close()

    async def _post(self, path: str, body: Any, key: str | None = None) -> Json:
        return dict(await self._wire.call(_calls.post(path, body, key)))

    async def _delete(self, path: str) -> Json:
        return dict(await self._wire.call(ApiCall("DELETE", path)) or {})

    # Tasks

    async def _submit(self, task: Mapping[str, Any], wait: float | None = None, prefer: str | None = None) -> Json:
        """With the preference ``follow``, a command's output waits for this client."""
        context, key = _trace.context(task.get("traceparent")), task.get("idempotency_key")
        try:
            call = _calls.post(f"/v1/tasks{query(wait=wait)}", _trace.labelled(task, context), key, prefer)
            return dict(await self._wire.call(call._replace(headers=given(**call.headers, traceparent=context))))
        except RequestRefused as error:
            accepted = None
            if error.code == "key_conflict" and error.matches:
                # Two requests that differ only in their traces are one task, which keeps the first trace.
                with suppress(RequestRefused):
                    first = _trace.of_stored(await self.task(error.matches[0]))
                    accepted = None if first == context else {**task, "traceparent": first}
            if accepted is None:
                raise
        return await self._submit(accepted, wait, prefer)

    async def _with_offer(self, tasks: list[Any]) -> list[Any]:
        if not any(map(_shell.wants_shell, tasks)):
            return tasks
        return await self._wire.work(_shell.with_offer, tasks, self._wire.address.data)

    async def submit(self, /, task_type: str, payload: Any = None, **fields: Unpack[TaskFields]) -> str:
        """Submits a task and returns its id. ``fields`` are those of a task in JSON, e.g. ``priority="high"``."""
        [task] = await self._with_offer([_calls.task(task_type, payload, **fields)])
        return str((await self._submit(task))["task_id"])

    async def submit_all(self, tasks: Iterable[Mapping[str, Any]]) -> list[str]:
        """Submits tasks, each a mapping with the fields of a task in JSON: all of them, or none."""
        return await self._submit_all(list(tasks), None)

    async def _submit_all(self, tasks: list[Any], traceparent: object) -> list[str]:
        call = _calls.post("/v1/tasks", await self._with_offer(tasks))
        call = call._replace(headers=given(traceparent=_trace.context(traceparent)))
        return [view["task_id"] for view in await self._wire.call(call)]

    @overload
    async def call(
        self, /, task_type: str, payload: Any = None, *, returns: None = None, **fields: Unpack[TaskFields]
    ) -> Any: ...

    @overload
    async def call(
        self, /, task_type: str, payload: Any = None, *, returns: type[T], **fields: Unpack[TaskFields]
    ) -> T: ...

    async def call(
        self, /, task_type: str, payload: Any = None, *, returns: Any = None, **fields: Unpack[TaskFields]
    ) -> Any:
        """Submits a task, waits for it and returns its result. Raises ``TaskFailed`` if it does not complete.

        The payload may be a dataclass. ``returns`` is the type of the result, such as a dataclass or a list of them.
        """
        [task] = await self._with_offer([_command.call(task_type, payload, fields)])
        result = TaskOutcome.read(await self._submit(task, _FIRST_WAIT_SECONDS))
        return _value_of(result if result.ended else await self.wait(result.task_id), returns)

    async def map(
        self,
        /,
        task_type: str,
        payloads: Iterable[Any],
        *,
        returns: Any = None,
        return_exceptions: bool = False,
        **fields: Unpack[TaskFields],
    ) -> list[Any]:
        """Runs a task for each payload, many at once, and returns their results in the order of the payloads.

        The first failure in that order raises ``TaskFailed`` and cancels the remaining tasks. With
        ``return_exceptions``, the exception takes the place of the result instead. ``returns`` is as for ``call``.
        """
        value_of = partial(_value_of, returns=returns)
        return await _task_map.run(self, task_type, payloads, dict(fields), value_of, return_exceptions)

    async def result(self, task_id: str, timeout: float | None = None, *, returns: Any = None) -> Any:
        """Waits for a task and returns its result. Raises ``TaskFailed``, or ``StillRunning`` after ``timeout``."""
        return _value_of(await self.wait(task_id, timeout), returns)

    async def wait(self, task_id: str, timeout: float | None = None) -> TaskOutcome:
        """Waits for a task and returns how it ended. Raises ``StillRunning`` after ``timeout`` seconds."""
        result = await wait_with_progress(self, task_id, timeout)
        if result.ended:
            return result
        why = f": {result.why_waiting}" if result.why_waiting else ""
        raise StillRunning(f"task {result.task_id} is {result.status}{why}", task_id=result.task_id)

    async def as_completed(self, task_ids: Iterable[str]) -> AsyncIterator[TaskOutcome]:
        """Yields the result of each task as soon as it has ended."""
        import asyncio

        waits = [asyncio.ensure_future(self.wait(task_id)) for task_id in task_ids]
        try:
            for first in asyncio.as_completed(waits):
                yield await first
        finally:
            for wait in waits:
                wait.cancel()

    async def status(self, task_id: str) -> TaskOutcome:
        """How a task stands now."""
        return TaskOutcome.read(await self._wire.call(_calls.result(task_id)))

    async def task(self, task_id: str) -> Json:
        """A task in full, with its attempts."""
        return dict(await self.get(f"/v1/tasks/{part(task_id)}"))

    async def tasks(self, /, status: str | None = None, limit: int = 100, **filters: Unpack[TaskFilters]) -> list[Json]:
        """The cluster's newest tasks. Filters: ``type``, ``device``, ``priority``, ``trace``."""
        return list(await self.get(f"/v1/tasks{query(status=status, limit=limit, **filters)}"))

    async def cancel(self, task_id: str) -> str:
        """Cancels a task and returns its status."""
        return str((await self._delete(f"/v1/tasks/{part(task_id)}"))["status"])

    async def _cancel_quietly(self, task_id: str) -> None:
        # The reason for cancelling is what the user must see.
        with suppress(RequestRefused, ConnectionError):
            await self._wire.shielded(self.cancel(task_id))

    async def retry(self, task_id: str) -> str:
        """Retries a failed, timed-out or cancelled task under the same id."""
        return str((await self._post(f"/v1/tasks/{part(task_id)}/retry", {}))["status"])

    async def explain(self, task_id: str) -> Json:
        """Why a task is where it is, or why it waits."""
        return dict(await self.get(f"/v1/tasks/{part(task_id)}/explain"))

    async def plan(self, /, task_type: str, payload: Any = None, **fields: Unpack[TaskFields]) -> Json:
        """Where a task would go; submits nothing."""
        return await self._post("/v1/plan", _trace.labelled(_calls.task(task_type, payload, **fields), None))

    def logs(self, task_id: str, follow: bool = True) -> AsyncIterator[LogLine]:
        """Yields a task's output and progress as they come, until it ends."""
        return self._logs(task_id, follow, resumes=False)

    async def _logs(self, task_id: str, follow: bool = True, resumes: bool = True) -> AsyncIterator[LogLine]:
        """If it ``resumes``, the log comes from its beginning again after a lost connection."""
        call = ApiCall("GET", f"/v1/tasks/{part(task_id)}/logs{query(follow=follow)}", repeatable=False)
        async for line in self._wire.lines(lambda: call, resumes):
            yield LogLine.read(line)

    # Commands

    @overload
    async def run(
        self, /, argv: Argv, *, text: Literal[False] = False, **options: Unpack[RunOptions]
    ) -> CompletedCommand[bytes]: ...

    @overload
    async def run(
        self, /, argv: Argv, *, text: Literal[True], **options: Unpack[RunOptions]
    ) -> CompletedCommand[str]: ...

    @overload
    async def run(self, /, argv: Argv, *, text: bool, **options: Unpack[RunOptions]) -> CompletedCommand[Any]: ...

    async def run(
        self,
        /,
        argv: Argv,
        *,
        check: bool = False,
        text: bool = False,
        capture_output: bool = True,
        here: bool = False,
        software: Iterable[str] = (),
        project: bool = False,
        secrets: Iterable[str] = (),
        cache: Iterable[str] = (),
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
        volume: str | None = None,
        **fields: Unpack[TaskFields],
    ) -> CompletedCommand[Any]:
        """Runs a command on the best device, as ``subprocess.run`` does here; a text is a line for the shell.

        ``check``, ``text`` and ``capture_output`` work as in ``subprocess.run``, but output is captured by default.

        With ``here``, it starts in a copy of the current directory, and what it changes there is changed here.

        ``software`` names what the cluster installs for it, as ``--with`` does: ``["ffmpeg", "pip:pillow>=10"]``.
        With ``["local"]``, it has the programs, libraries and variables of this process instead.
        ``secrets`` names secrets of the cluster, as ``--secret`` does: ``["API_KEY", "DEPLOY_KEY:id"]``.
        ``project`` is ``--project``, and ``cache`` is ``--cache``: ``["npm:.npm"]``.

        ``input`` is text, bytes or the path of a file. ``files`` go with the command: paths of files and directories,
        or a mapping from names to paths or bytes. ``data`` takes the same, and URLs; it is read-only and stays on the
        device for later commands. ``yes`` confirms that a home directory, or a very large one, is meant.

        Files that match a pattern of ``out`` come back into ``out_dir``; with ``backup``, a file there that the command
        has not seen is kept in ``.rc-node-backup``. ``on_log`` gets the output as it comes. If the wait is interrupted
        or cancelled, so is the command.

        ``checkpoint`` names a directory or a file with the command's state, which is there again when it starts anew.
        ``volume`` is ``--volume``: ``"notes:data"``. Either is copied every ``checkpoint_every`` seconds.
        """
        payload = _command.payload(argv, env, cwd, out, software, secrets, cache)
        payload.update(given(checkpoint=checkpoint, checkpoint_every=checkpoint_every, volume=volume))
        options = _inputs.StoreOptions(self._wire.address.data, yes)
        inputs = _command.CommandInputs(input, files, data, options, project, here)
        tell = on_log if capture_output else _command.OutputPrinter(on_log)
        done = await _command.run(self, payload, inputs, Path(out_dir), backup, tell, _command.fields(fields, timeout))
        if isinstance(tell, _command.OutputPrinter):
            tell.check(done)
        return _command.as_asked(done, argv, check, text, capture_output)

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
        fields, listed = given(name=name, description=description), await self._with_offer(list(tasks))
        if len(listed) <= _JSON_TASKS_MAX:
            return SubmittedBatch.read(await self._post("/v1/batches", {**fields, "tasks": listed}, idempotency_key))

        call = _calls.post("/v1/batches", fields, idempotency_key)
        lines = b"\n".join(map(_calls.encode, [fields, *listed]))
        call = call._replace(body=lines, headers={**call.headers, "Content-Type": "application/jsonl"})
        return SubmittedBatch.read(await self._wire.call(call))

    async def submit_flow(
        self, /, flow: Mapping[str, Any], *, idempotency_key: str | None = None, **variables: Any
    ) -> SubmittedBatch:
        """Submits tasks that use each other's results: a flow as the manual describes it, and its variables."""
        flow = await self._wire.work(_shell.flow_with_offer, flow, self._wire.address.data)
        body = {**flow, "set": variables} if variables else dict(flow)
        return SubmittedBatch.read(await self._post("/v1/flows", body, idempotency_key))

    async def batch(self, batch_id: str, tasks: str = "failed", limit: int = 100) -> Json:
        """How many tasks of a batch or flow are in which state, and the failed (``open``, ``all``, ``none``) ones."""
        return dict(await self.get(f"/v1/batches/{part(batch_id)}{query(tasks=tasks, limit=limit)}"))

    async def cancel_batch(self, batch_id: str) -> Json:
        """Cancels the tasks of a batch or flow that have not ended."""
        return await self._delete(f"/v1/batches/{part(batch_id)}")

    async def retry_batch(self, batch_id: str, cancelled: bool = False) -> Json:
        """Retries the failed and timed-out tasks of a batch or flow, and the cancelled ones if asked to."""
        return await self._post(f"/v1/batches/{part(batch_id)}/retry-failed{query(cancelled=cancelled)}", {})

    # Schedules

    async def add_schedule(
        self,
        /,
        name: str,
        when: str,
        task_type: str,
        payload: Any = None,
        *,
        zone: str | None = None,
        missed: str | None = None,
        overlap: str | None = None,
        late: float | str | None = None,
        **fields: Unpack[StoredTaskFields],
    ) -> Json:
        """Runs a task at certain times, e.g. ``"0 2 * * *"`` or ``"every 15m"``. Returns the schedule with its next
        five due times."""
        terms = given(zone=zone, missed=missed, overlap=overlap, late=late)
        task = _calls.task(task_type, payload, **fields)
        return await self._post("/v1/schedules", {"name": name, "when": when, "task": task, **terms})

    async def schedules(self) -> list[Json]:
        """The cluster's schedules, with the next and the last run of each."""
        return list(await self.get("/v1/schedules"))

    async def remove_schedule(self, name: str) -> Json:
        """Deletes a schedule; runs that were submitted keep going."""
        return await self._delete(f"/v1/schedules/{part(name)}")

    # Services

    async def add_service(
        self,
        /,
        name: str,
        command: str | Sequence[str] | Mapping[str, Any],
        *,
        port: int | None = None,
        replicas: int | None = None,
        ready: str | None = None,
        idle: float | str | None = None,
        start_timeout: float | str | None = None,
        stop_timeout: float | str | None = None,
        publish: bool | None = None,
        volume: str | None = None,
        failover: float | str | None = None,
        publish_port: int | None = None,
        replicas_max: int | None = None,
        move_after: float | str | None = None,
        scale_ahead: bool | None = None,
        **fields: Unpack[StoredTaskFields],
    ) -> Json:
        """Keeps a command running: a line for the shell, a list of words, or the payload of a ``command`` task.
        Replaces the service of this name, and does not wait for its replicas. ``volume`` and ``failover`` are
        ``--volume`` and ``--failover``."""
        if isinstance(command, str):
            command = {"command": command, "shell": True}
        payload = dict(command) if isinstance(command, Mapping) else {"argv": list(command)}
        task = _calls.task("command", {**payload, **given(volume=volume, failover=failover)}, **fields)
        terms = given(port=port, replicas=replicas, ready=ready, idle=idle, start_timeout=start_timeout)
        terms.update(given(stop_timeout=stop_timeout, publish=publish, publish_port=publish_port))
        terms.update(given(replicas_max=replicas_max, move_after=move_after, scale_ahead=scale_ahead))
        return await self._post("/v1/services", {"name": name, "task": task, **terms})

    async def services(self) -> list[Json]:
        """The cluster's services, with the status and the replicas of each."""
        return list(await self.get("/v1/services"))

    async def scale_service(self, name: str, replicas: int, replicas_max: int | None = None) -> Json:
        """Changes the number of replicas. Up to ``replicas_max``, it follows the load."""
        return await self._post(f"/v1/services/{part(name)}/scale", given(replicas=replicas, replicas_max=replicas_max))

    async def restart_service(self, name: str) -> Json:
        """Replaces the replicas, one at a time."""
        return await self._post(f"/v1/services/{part(name)}/restart", {})

    async def remove_service(self, name: str) -> Json:
        """Deletes a service, and stops its replicas."""
        return await self._delete(f"/v1/services/{part(name)}")

    async def volumes(self) -> list[Json]:
        """The cluster's volumes, with the device, the copies and the snapshots of each."""
        return list(await self.get("/v1/volumes"))

    async def move_volume(self, name: str, device: str, *, force: bool = False) -> Json:
        """Moves a volume, and waits until it has arrived. With ``force``, a lost device is not waited for."""
        return await self._post(f"/v1/volumes/{part(name)}/move", {"device": device, "force": force})

    async def remove_volume(self, name: str, *, snapshot: int | None = None) -> Json:
        """Deletes a volume, or one of its snapshots that was set aside."""
        return await self._delete(f"/v1/volumes/{part(name)}{query(snapshot=snapshot)}")

    # Large data

    async def stores(self, limit: int = 50) -> Json:
        """The use of each device's blob store, and its largest blobs with the reasons why they are there."""
        return dict(await self.get(f"/v1/stores?limit={limit}"))

    async def prune_stores(self, dry_run: bool = False) -> Json:
        """Drops cached data and the inputs of ended tasks on every device that is online."""
        return await self._post(f"/v1/stores/prune{query(dry_run=dry_run)}", {})

    async def remove_files(self, ids: str | Iterable[str]) -> Json:
        """Removes the files of ended tasks and batches from all devices."""
        return await self._post("/v1/stores/remove", {"ids": [ids] if isinstance(ids, str) else list(ids)})

    async def put_blob(self, source: bytes | AnyPath | IO[bytes]) -> str:
        """Stores bytes, the file at a path, or what an open file yields. Returns the hash that names them."""
        if isinstance(source, (str, os.PathLike)):
            with open(source, "rb") as file:
                return await self.put_blob(file)
        return str((await self._upload("/v1/blobs", source))["blob"])

    async def _upload(self, path: str, body: bytes | IO[bytes]) -> Json:
        body = bytes(body) if isinstance(body, (bytearray, memoryview)) else body
        headers = {"Content-Type": "application/octet-stream"}
        return dict(await self._wire.call(ApiCall("POST", path, body, headers, repeatable=isinstance(body, bytes))))

    async def put_path(self, path: AnyPath, name: str | None = None, *, yes: bool = False) -> Json:
        """Stores a file or a directory. Returns its entry for the ``in`` or ``data`` of a command's payload."""
        options = _inputs.StoreOptions(self._wire.address.data, yes)
        entry, _ = await _inputs.store(self, Path(path), name or _inputs.name_of(path), options)
        return entry

    @overload
    async def get_blob(self, blob: str) -> bytes: ...

    @overload
    async def get_blob(self, blob: str, target: AnyPath | IO[bytes]) -> None: ...

    async def get_blob(self, blob: str, target: AnyPath | IO[bytes] | None = None) -> bytes | None:
        """Fetches a blob: into a file that appears as a whole, into an open file, or as bytes."""
        return await self._fetch(f"/v1/blobs/{part(blob)}", target)

    async def work_dir(self, task_id: str, path: str | None = None, *, device: str | None = None) -> Json:
        """Lists the work directory that a failed command has left: ``files``, ``device``, ``kept_until``."""
        return dict(await self.get(f"/v1/tasks/{part(task_id)}/workdir{query(path=path, device=device)}"))

    async def get_work_file(
        self, task_id: str, path: str, target: AnyPath | IO[bytes] | None = None, *, device: str | None = None
    ) -> bytes | None:
        """Fetches one file of that directory, in the ways of :meth:`get_blob`."""
        return await self._fetch(f"/v1/tasks/{part(task_id)}/workdir/file{query(path=path, device=device)}", target)

    async def get_work_archive(
        self, task_id: str, target: AnyPath | IO[bytes] | None = None, *, device: str | None = None
    ) -> bytes | None:
        """Fetches all of its regular files as a tar archive, in the ways of :meth:`get_blob`."""
        return await self._fetch(f"/v1/tasks/{part(task_id)}/workdir/archive{query(device=device)}", target)

    async def _fetch(self, route: str, target: AnyPath | IO[bytes] | None) -> bytes | None:
        if isinstance(target, (str, os.PathLike)):
            with whole_file(Path(target)) as file:
                await self._fetch(route, file)
            return None
        async with self._wire.ask(ApiCall("GET", route)) as answer:
            if target is None:
                return await answer.body()
            async for data in answer.parts():
                await self._wire.work(target.write, data)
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
        return dict(await self.get(f"/v1/stats{query(period=period, by=by)}"))

    async def events(
        self, /, *, follow: bool = True, last_event_id: str | None = None, **filters: Unpack[EventFilters]
    ) -> AsyncIterator[Json]:
        """Yields events of tasks and devices, also after the node was away. Filters: ``task``, ``type``, ``device``,
        ``kind`` (one or a list)."""
        if isinstance(kinds := filters.get("kind"), (list, tuple)):
            filters["kind"] = ",".join(kinds)

        def call() -> ApiCall:
            path = f"/v1/events{query(follow=follow, last_event_id=last_event_id, **filters)}"
            return ApiCall("GET", path, headers={"Accept": "application/jsonl"})

        while True:
            async for event in self._wire.lines(call, resumes=follow):
                last_event_id = event.get("id", last_event_id)
                yield event
            if not follow:
                return
            await self._wire.pause()

    async def get(self, path: str) -> Any:
        """The JSON that the HTTP API answers to a ``GET`` request, e.g. ``client.get("/v1/policy")``."""
        return await self.request("GET", path)

    async def request(self, method: str, path: str, body: Any = None) -> Any:
        """Sends any other request of the HTTP API, and returns the JSON of the answer."""
        data = b"" if body is None else _calls.encode(body)
        return await self._wire.call(ApiCall(method, path, data, repeatable=method == "GET"))
