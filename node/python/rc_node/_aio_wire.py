"""The transport for asyncio. Waiting tasks share their connections."""

from __future__ import annotations

import asyncio
import os
import socket
from collections import deque
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager, suppress
from typing import Any, Callable, TypeVar, cast

from . import _calls
from ._calls import ApiCall
from ._errors import Error, NoNode
from ._results import TaskOutcome
from ._wire import ANSWER_SECONDS, PAUSE_SECONDS, READ_BYTES, HttpExchange, NodeAddress, SyncTransport

T = TypeVar("T")

# A node serves 256 connections, and others need some, too.
_CONNECTIONS = 64
# With more streams, the tasks of all are put into one.
_WAITS = 8
_PARTS_MAX = 4

_inherited: list[object] = []


class LoopConnection(asyncio.Protocol):
    """A ``Connection`` of the event loop. Unlike a stream of asyncio, it keeps what came before a failed write."""

    def __init__(self) -> None:
        self._parts: deque[bytes] = deque()
        self._is_full = self._is_over = False
        self._changed = asyncio.Event()

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        self._parts.append(data)
        if len(self._parts) > _PARTS_MAX:
            self._transport.pause_reading()
        self._changed.set()

    def connection_lost(self, error: Exception | None) -> None:
        plain = not self._transport.get_extra_info("sslcontext") and self._transport.get_extra_info("socket")
        if error and plain:
            # After a failed write, the loop reads no more.
            with suppress(OSError), plain.dup() as unread:
                self._parts.append(unread.recv(READ_BYTES))
        self._is_over = True
        self._changed.set()

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full = False
        self._changed.set()

    async def _until(self, is_ready: Callable[[], bool]) -> None:
        while not is_ready():
            self._changed.clear()
            timer = asyncio.get_running_loop().call_later(ANSWER_SECONDS, self._changed.set)
            try:
                await self._changed.wait()
            finally:
                timer.cancel()
            if not is_ready() and asyncio.get_running_loop().time() >= timer.when():
                raise socket.timeout

    async def send(self, data: memoryview) -> int:
        await self._until(lambda: not self._is_full or self.is_readable())
        if self.is_readable() or self._transport.is_closing():
            raise BrokenPipeError
        self._transport.write(bytes(data))
        return len(data)

    async def receive(self) -> bytes:
        if not self.is_readable():
            self._transport.resume_reading()
        await self._until(self.is_readable)
        return self._parts.popleft() if self._parts else b""

    def is_readable(self) -> bool:
        return bool(self._parts) or self._is_over

    def close(self) -> None:
        self._transport.abort()


class AsyncTransport(SyncTransport):
    """Sends requests; belongs to one event loop."""

    def __init__(self, address: NodeAddress) -> None:
        super().__init__(address)
        self._room: asyncio.Semaphore | None = None
        self._waits = WaitMultiplexer(self)

    async def work(self, work: Callable[..., T], *args: Any) -> T:
        return await asyncio.get_running_loop().run_in_executor(None, work, *args)

    async def pause(self) -> None:
        await asyncio.sleep(PAUSE_SECONDS)

    async def shielded(self, work: Awaitable[T]) -> T:
        return await asyncio.shield(work)

    async def _open(self) -> LoopConnection:
        loop: Any = asyncio.get_running_loop()
        if self.address.host is not None:
            opening = loop.create_connection(LoopConnection, *self.address.host, ssl=self.address.is_tls or None)
        elif os.name != "nt":
            opening = loop.create_unix_connection(LoopConnection, str(self.address))
        elif hasattr(loop, "create_pipe_connection"):
            opening = loop.create_pipe_connection(LoopConnection, str(self.address))
        else:
            hint = "use asyncio's default loop, or pass url=…"
            raise NoNode("this event loop cannot open the node's pipe", hint=hint)
        transport, connection = await opening
        # For a pipe, the loop does this only after it has returned.
        connection.connection_made(transport)
        return cast(LoopConnection, connection)

    def _leave_parent(self) -> None:
        """Closing the parent's connections would remove them from its event loop."""
        if self._pid != os.getpid():
            _inherited.append((self._idle, self._waits))
            self._room, self._idle, self._waits, self._pid = None, [], WaitMultiplexer(self), os.getpid()

    async def close(self) -> None:
        self._leave_parent()
        await self._waits.close()
        await super().close()

    @asynccontextmanager
    async def ask(self, call: ApiCall) -> AsyncIterator[HttpExchange]:
        self._leave_parent()
        self._room = self._room or asyncio.Semaphore(_CONNECTIONS)
        async with self._room, super().ask(call) as exchange:
            yield exchange

    async def wait(self, task_id: str, timeout: float | None) -> TaskOutcome:
        """Thousands may wait at once."""
        self._leave_parent()
        if not _calls.is_id(task_id):
            task_id = (await super().wait(task_id, 0)).task_id
        with suppress(asyncio.TimeoutError):
            result = await asyncio.wait_for(self._waits.wait(task_id), timeout)
            if result.ended:
                return result
        # If the stream has named a task that nobody knows, this request says why.
        return await super().wait(task_id, 0)


class WaitMultiplexer:
    """Waits for any number of tasks over a few connections."""

    def __init__(self, wire: AsyncTransport) -> None:
        self._wire = wire
        self._futures: dict[str, asyncio.Future[TaskOutcome]] = {}
        self._new: set[str] = set()
        self._streams: set[asyncio.Task[None]] = set()

    async def wait(self, task_id: str) -> TaskOutcome:
        future = self._futures.get(task_id)
        if future is None or future.cancelled():
            future = self._futures[task_id] = asyncio.get_running_loop().create_future()
            if not self._new:
                # Tasks that are waited for in the same moment share a request.
                asyncio.get_running_loop().call_soon(self._open)
            self._new.add(task_id)
        # One of several that wait for the same task may give up.
        return await asyncio.shield(future)

    def _open(self) -> None:
        ids, self._new = self._new, set()
        if len(self._streams) >= _WAITS:
            for stream in self._streams:
                stream.cancel()
            self._streams = set()
            ids = set(self._futures)
        stream = asyncio.get_running_loop().create_task(self._follow(ids))
        self._streams.add(stream)
        stream.add_done_callback(self._streams.discard)

    async def _follow(self, rest: set[str]) -> None:
        try:
            async for result in self._wire.outcomes(rest):
                rest.discard(result.task_id)
                self._settle(result.task_id, result)
        except Error as error:
            for task_id in rest:
                self._settle(task_id, error)

    def _settle(self, task_id: str, end: TaskOutcome | Error) -> None:
        future = self._futures.pop(task_id, None)
        if future is None or future.done():
            return
        if isinstance(end, Error):
            future.set_exception(end)
            # Nobody may be waiting any more.
            future.exception()
        else:
            future.set_result(end)

    async def close(self) -> None:
        for future in self._futures.values():
            future.cancel()
        self._futures.clear()
        streams = list(self._streams)
        for stream in streams:
            stream.cancel()
        await asyncio.gather(*streams, return_exceptions=True)
