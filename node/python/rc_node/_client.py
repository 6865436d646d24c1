"""The synchronous client. Its methods are those of ``AsyncClient``, on a transport that blocks."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Awaitable, Iterable, Iterator
from contextlib import suppress
from typing import IO, TYPE_CHECKING, Any, Callable, Literal, TypeVar, overload

from . import _calls
from ._aio import AsyncClient
from ._fields import Argv, RunOptions, TaskFields, Unpack
from ._paths import AnyPath
from ._results import CompletedCommand, TaskOutcome
from ._wire import NodeAddress, SyncTransport, finish

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")
T = TypeVar("T")


def iterate(items: AsyncIterator[T]) -> Iterator[T]:
    """``finish`` for a generator."""
    generator: Any = items
    try:
        with suppress(StopAsyncIteration):
            while True:
                yield finish(items.__anext__())
    finally:
        finish(generator.aclose())


def _described_as(method: Any, function: T) -> T:
    """``functools.wraps`` for a method that is no longer asynchronous. ``mock`` asks ``__wrapped__`` about that."""
    function.__name__, function.__doc__ = method.__name__, method.__doc__  # type: ignore[attr-defined]
    vars(function)["__signature__"] = inspect.signature(method)
    return function


def _blocking(method: Callable[Concatenate[AsyncClient, P], Awaitable[T]]) -> Callable[Concatenate[Client, P], T]:
    def blocking(self: Client, /, *args: P.args, **named: P.kwargs) -> T:
        return finish(method(self._api, *args, **named))

    return _described_as(method, blocking)


def _iterating(
    method: Callable[Concatenate[AsyncClient, P], AsyncIterator[T]],
) -> Callable[Concatenate[Client, P], Iterator[T]]:
    def iterating(self: Client, /, *args: P.args, **named: P.kwargs) -> Iterator[T]:
        return iterate(method(self._api, *args, **named))

    return _described_as(method, iterating)


def _blocking_transport(address: NodeAddress) -> SyncTransport:
    if address.is_in_handler:
        from ._in_handler.transport import HandlerTransport

        return HandlerTransport(address)
    return SyncTransport(address)


class Client:
    """A client of the node on this device, or of the one at ``url``. May be used by several threads at once.

    Without ``url`` it uses the node's socket, which needs no token; if no node runs, it starts one for as long as this
    program needs it (not with ``start=False``). With ``url`` it uses HTTP and the given token; for an address of this
    device it finds the token by itself. In a worker's handler, it works on behalf of the handler's task.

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
        self._wire = _blocking_transport(NodeAddress(url, token, data_dir, start, patience))
        self._api = AsyncClient._over(self._wire)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        self.close()

    def as_completed(self, task_ids: Iterable[str]) -> Iterator[TaskOutcome]:
        """Yields the result of each task as soon as it has ended."""
        ids = (name if _calls.is_id(name) else self.status(name).task_id for name in task_ids)
        return iterate(self._wire.outcomes(ids))

    @overload
    def get_blob(self, blob: str) -> bytes: ...

    @overload
    def get_blob(self, blob: str, target: AnyPath | IO[bytes]) -> None: ...

    def get_blob(self, blob: str, target: AnyPath | IO[bytes] | None = None) -> bytes | None:
        """Fetches a blob: into a file that appears as a whole, into an open file, or as bytes."""
        return finish(self._api.get_blob(blob) if target is None else self._api.get_blob(blob, target))

    close = _blocking(AsyncClient.close)
    submit = _blocking(AsyncClient.submit)
    submit_all = _blocking(AsyncClient.submit_all)
    map = _blocking(AsyncClient.map)
    result = _blocking(AsyncClient.result)
    wait = _blocking(AsyncClient.wait)
    status = _blocking(AsyncClient.status)
    task = _blocking(AsyncClient.task)
    tasks = _blocking(AsyncClient.tasks)
    cancel = _blocking(AsyncClient.cancel)
    retry = _blocking(AsyncClient.retry)
    explain = _blocking(AsyncClient.explain)
    plan = _blocking(AsyncClient.plan)
    logs = _iterating(AsyncClient.logs)

    if TYPE_CHECKING:
        # The type of `_blocking` keeps only the first overload.
        @overload
        def call(
            self, /, task_type: str, payload: Any = None, *, returns: None = None, **fields: Unpack[TaskFields]
        ) -> Any: ...

        @overload
        def call(
            self, /, task_type: str, payload: Any = None, *, returns: type[T], **fields: Unpack[TaskFields]
        ) -> T: ...

        def call(self, /, task_type: str, payload: Any = None, **fields: Any) -> Any: ...

        @overload
        def run(
            self, /, argv: Argv, *, text: Literal[False] = False, **options: Unpack[RunOptions]
        ) -> CompletedCommand[bytes]: ...

        @overload
        def run(
            self, /, argv: Argv, *, text: Literal[True], **options: Unpack[RunOptions]
        ) -> CompletedCommand[str]: ...

        @overload
        def run(self, /, argv: Argv, *, text: bool, **options: Unpack[RunOptions]) -> CompletedCommand[Any]: ...

        def run(self, /, argv: Argv, **options: Any) -> CompletedCommand[Any]: ...
    else:
        call = _blocking(AsyncClient.call)
        run = _blocking(AsyncClient.run)

    submit_batch = _blocking(AsyncClient.submit_batch)
    submit_flow = _blocking(AsyncClient.submit_flow)
    batch = _blocking(AsyncClient.batch)
    cancel_batch = _blocking(AsyncClient.cancel_batch)
    retry_batch = _blocking(AsyncClient.retry_batch)

    add_schedule = _blocking(AsyncClient.add_schedule)
    schedules = _blocking(AsyncClient.schedules)
    remove_schedule = _blocking(AsyncClient.remove_schedule)

    add_service = _blocking(AsyncClient.add_service)
    services = _blocking(AsyncClient.services)
    scale_service = _blocking(AsyncClient.scale_service)
    restart_service = _blocking(AsyncClient.restart_service)
    remove_service = _blocking(AsyncClient.remove_service)
    volumes = _blocking(AsyncClient.volumes)
    move_volume = _blocking(AsyncClient.move_volume)
    remove_volume = _blocking(AsyncClient.remove_volume)

    stores = _blocking(AsyncClient.stores)
    prune_stores = _blocking(AsyncClient.prune_stores)
    remove_files = _blocking(AsyncClient.remove_files)
    put_blob = _blocking(AsyncClient.put_blob)
    put_path = _blocking(AsyncClient.put_path)
    work_dir = _blocking(AsyncClient.work_dir)
    get_work_file = _blocking(AsyncClient.get_work_file)
    get_work_archive = _blocking(AsyncClient.get_work_archive)

    devices = _blocking(AsyncClient.devices)
    node = _blocking(AsyncClient.node)
    stats = _blocking(AsyncClient.stats)
    events = _iterating(AsyncClient.events)
    get = _blocking(AsyncClient.get)
    request = _blocking(AsyncClient.request)
