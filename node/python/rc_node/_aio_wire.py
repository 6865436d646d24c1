"""HTTP for the asyncio client, on connections that are kept open. Waiting tasks share theirs."""

from __future__ import annotations

import asyncio
import os
import ssl
import time
from collections.abc import AsyncIterator, Awaitable, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, TypeVar

from . import _calls
from ._calls import ApiCall
from ._errors import ConnectionLost, Error, NoNode, RequestRefused
from ._results import TaskOutcome
from ._wire import ANSWER_SECONDS, PAUSE_SECONDS, READ_BYTES, NodeAddress, ReconnectBudget, lives, lost

T = TypeVar("T")
Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]

# A node serves 256 connections, and others need some, too.
_CONNECTIONS = 64
# With more streams, the tasks of all are put into one.
_WAITS = 8

_inherited: list[object] = []


class StreamedResponse:
    """An answer whose head has been read."""

    def __init__(self, reader: asyncio.StreamReader, status: int, headers: Mapping[str, str]) -> None:
        self.status = status
        #: Whether the answer was read to its end, so that the connection can be used again.
        self.is_read = False
        #: Whether it came before the request was sent, so that the connection cannot be used again.
        self.is_early = False
        self._reader = reader
        self._length = int(headers.get("content-length", 0))
        self._is_chunked = headers.get("transfer-encoding", "").lower() == "chunked"

    async def parts(self) -> AsyncIterator[bytes]:
        if self._is_chunked:
            while True:
                rest = await _checked(self._chunk_bytes())
                async for part in self._exactly(rest):
                    yield part
                await _checked(self._reader.readexactly(2))
                if rest == 0:
                    break
        else:
            async for part in self._exactly(self._length):
                yield part
        self.is_read = True

    async def _chunk_bytes(self) -> int:
        line = await self._reader.readline()
        if not line:
            raise EOFError("the node went away in the middle of an answer")
        return int(line.split(b";")[0], 16)

    async def _exactly(self, rest: int) -> AsyncIterator[bytes]:
        while rest > 0:
            part = await _checked(self._reader.read(min(rest, READ_BYTES)))
            if not part:
                raise ConnectionLost("the node went away in the middle of an answer")
            rest -= len(part)
            yield part

    async def body(self) -> bytes:
        return b"".join([part async for part in self.parts()])


class AsyncTransport:
    """Sends requests; belongs to one event loop."""

    def __init__(self, address: NodeAddress) -> None:
        self.address = address
        self._room: asyncio.Semaphore | None = None
        self._idle: list[Stream] = []
        self._waits = WaitMultiplexer(self)
        self._pid = os.getpid()

    def _leave_parent(self) -> None:
        """After ``fork``, the connections are the parent's. Closing them would remove them from its event loop."""
        if self._pid != os.getpid():
            _inherited.append((self._idle, self._waits))
            self._room, self._idle, self._waits, self._pid = None, [], WaitMultiplexer(self), os.getpid()

    async def close(self) -> None:
        self._leave_parent()
        await self._waits.close()
        for _, writer in self._idle:
            writer.close()
        self._idle = []
        await asyncio.get_running_loop().run_in_executor(None, self.address.close)

    async def _connect(self) -> Stream:
        while self._idle:
            reader, writer = self._idle.pop()
            if not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        since = time.monotonic()
        address = self.address
        while True:
            try:
                if address.host is None:
                    stream = await _open_local(str(address))
                else:
                    tls = ssl.create_default_context() if address.is_tls else None
                    stream = await asyncio.open_connection(*address.host, ssl=tls, limit=READ_BYTES)
            except (FileNotFoundError, ConnectionRefusedError, ConnectionResetError) as error:
                # It may start a node, which takes a moment.
                await asyncio.get_running_loop().run_in_executor(None, address.absent, error, since)
            except OSError as error:
                raise NoNode(f"cannot reach the node at {address}: {error.strerror or error}") from None
            else:
                address.answered()
                return stream

    @asynccontextmanager
    async def ask(
        self, method: str, path: str, body: Any, headers: Mapping[str, str], wait: float | None
    ) -> AsyncIterator[StreamedResponse]:
        """Sends a request. ``body`` is bytes or an asynchronous iterator of them."""
        self._leave_parent()
        self._room = self._room or asyncio.Semaphore(_CONNECTIONS)
        async with self._room:
            reader, writer = await self._connect()
            answer = None
            exchange = asyncio.ensure_future(self._exchange(reader, writer, method, path, body, headers))
            try:
                while not (await asyncio.wait({exchange}, timeout=wait))[0]:
                    if not await asyncio.get_running_loop().run_in_executor(None, lives, self.address):
                        raise lost(TimeoutError())
                answer = await _checked(exchange)
                if answer.status >= _calls.REFUSED:
                    try:
                        said = await answer.body()
                    except ConnectionLost:
                        # The node had no use for the rest of a long request.
                        said = b""
                    raise _calls.refused(answer.status, said)
                yield answer
            finally:
                exchange.cancel()
                if answer is not None and answer.is_read and not answer.is_early:
                    self._idle.append((reader, writer))
                else:
                    writer.close()

    async def _exchange(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        method: str,
        path: str,
        body: Any,
        headers: Mapping[str, str],
    ) -> StreamedResponse:
        is_stream = hasattr(body, "__aiter__")
        length = {"Transfer-Encoding": "chunked"} if is_stream else {"Content-Length": len(body or b"")}
        fields = {**self.address.headers, **headers, **length}
        lines = [f"{method} {path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items()), "", ""]
        head = "\r\n".join(lines).encode("latin-1")
        if not is_stream:
            # In one piece: a node that needs no body may answer and close after the head.
            writer.write(head + (body or b""))
            return await _answer(reader)
        writer.write(head)
        # The node may refuse a request before it has read it all; a failed write would make its answer unreadable.
        answering = asyncio.ensure_future(_answer(reader))
        sending = asyncio.ensure_future(_send(writer, body))
        try:
            await asyncio.wait({answering, sending}, return_when=asyncio.FIRST_COMPLETED)
            if not answering.done():
                await sending
            answer = await answering
            answer.is_early = not sending.done()
            return answer
        finally:
            answering.cancel()
            sending.cancel()
            await asyncio.gather(answering, sending, return_exceptions=True)

    async def call(self, call: ApiCall[T], wait: float = 0) -> T:
        patience = ReconnectBudget(self.address.patience)
        while True:
            try:
                async with self.ask(call.method, call.path, call.body, call.headers, ANSWER_SECONDS + wait) as answer:
                    body = await answer.body()
                return call.read(_calls.decode(body))
            except ConnectionLost:
                if not call.repeatable or not patience.again():
                    raise
            except RequestRefused as error:
                # A node that stops has done nothing.
                if error.code != "stopping" or not patience.again():
                    raise
            await asyncio.sleep(PAUSE_SECONDS)

    async def lines(self, call: ApiCall[T]) -> AsyncIterator[T]:
        """Yields the lines of an answer as they come."""
        async with self.ask(call.method, call.path, call.body, call.headers, None) as answer:
            rest = b""
            async for part in answer.parts():
                *lines, rest = (rest + part if rest else part).split(b"\n")
                for line in lines:
                    yield call.read(_calls.decode(line))
            if rest:
                raise ConnectionLost("the node went away in the middle of an answer")

    async def wait(self, task_id: str) -> TaskOutcome:
        """Waits for a task; thousands may wait at once."""
        self._leave_parent()
        return await self._waits.wait(task_id)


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
        patience = ReconnectBudget(self._wire.address.patience)
        while rest:
            try:
                async for result in self._wire.lines(_calls.wait(rest)):
                    rest.discard(result.task_id)
                    self._settle(result.task_id, result)
                if rest:
                    raise ConnectionLost("the node stopped")
            except Error as error:
                if not isinstance(error, ConnectionLost) or not patience.again():
                    for task_id in rest:
                        self._settle(task_id, error)
                    return
                await asyncio.sleep(PAUSE_SECONDS)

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


async def _send(writer: asyncio.StreamWriter, body: AsyncIterator[bytes]) -> None:
    # If the node has closed the connection, its answer says why.
    with suppress(BrokenPipeError, ConnectionResetError):
        async for part in body:
            if part:
                writer.write(b"%x\r\n%b\r\n" % (len(part), part))
                await writer.drain()
        writer.write(b"0\r\n\r\n")
        await writer.drain()


async def _answer(reader: asyncio.StreamReader) -> StreamedResponse:
    """Reads the head of an answer."""
    line = (await reader.readline()).split(None, 2)
    if len(line) < 2:
        raise EOFError("it was closed")
    fields: dict[str, str] = {}
    while True:
        name, colon, value = (await reader.readline()).decode("latin-1").partition(":")
        if not colon:
            return StreamedResponse(reader, int(line[1]), fields)
        fields[name.strip().lower()] = value.strip()


async def _checked(reading: Awaitable[T]) -> T:
    """Reads from the node; only these errors are the connection's, not those of a caller that writes a file."""
    try:
        return await reading
    except asyncio.TimeoutError:
        # Not a `TimeoutError` before Python 3.11.
        raise lost(TimeoutError()) from None
    except (OSError, EOFError, ValueError) as error:
        raise lost(error) from None


async def _open_local(path: str) -> Stream:
    """Connects to the node's socket, on Windows to its pipe."""
    if os.name != "nt":
        return await asyncio.open_unix_connection(path, limit=READ_BYTES)
    loop: Any = asyncio.get_running_loop()
    if not hasattr(loop, "create_pipe_connection"):
        raise NoNode("this event loop cannot open the node's pipe", hint="use asyncio's default loop, or pass url=…")
    reader = asyncio.StreamReader(limit=READ_BYTES)
    transport, protocol = await loop.create_pipe_connection(lambda: asyncio.StreamReaderProtocol(reader), path)
    return reader, asyncio.StreamWriter(transport, protocol, reader, loop)
