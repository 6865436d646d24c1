"""HTTP with the node, over its socket or TCP, on connections that are kept open.

Both clients run the coroutines here. With ``SyncTransport`` they block instead of suspending, so ``finish`` runs them
without an event loop.
"""

from __future__ import annotations

import copy
import os
import selectors
import socket
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Iterable
from contextlib import asynccontextmanager, closing, suppress
from functools import cache
from pathlib import Path
from typing import Any, Callable, Protocol, TypeVar
from urllib.parse import urlsplit

from . import _calls, _embedded, _paths
from ._calls import ApiCall
from ._errors import ConnectionLost, NoNode, RequestRefused
from ._files import log
from ._pipe import PipeSocket
from ._results import TaskOutcome

T = TypeVar("T")

# After a silence of this length, the client asks whether the node still answers at all, and goes on waiting.
ANSWER_SECONDS = 90.0
# How long a node may take to say that it lives.
ALIVE_SECONDS = 90.0
READ_BYTES = 256 * 1024
PAUSE_SECONDS = 0.05


def finish(work: Awaitable[T]) -> T:
    """Runs a coroutine that uses a ``SyncTransport``."""
    try:
        next(work.__await__())
    except StopIteration as end:
        value: T = end.value
        return value
    raise RuntimeError("a blocking client has no event loop")


class NodeAddress:
    """Where the node is, and what to do if it does not answer. Shared by both clients."""

    def __init__(
        self, url: str | None, token: str | None, data_dir: _paths.AnyPath | None, start: bool, patience: float
    ) -> None:
        self.host: tuple[str, int] | None = None
        self.is_tls = False
        self.headers = {"Host": "localhost"}
        self.data: Path | None = None
        self.start = start
        self.patience = patience
        self._answered = False
        self._open = False
        #: The client belongs to a worker's handler, and reaches the node through the pipes of its process.
        self.is_in_handler = url is None and data_dir is None and _paths.is_in_handler()
        if self.is_in_handler:
            return
        if url is None:
            self.data = _paths.data_dir(data_dir)
            _embedded.enter(self.data)
            self._open = True
            return
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.path.strip("/"):
            raise ValueError(f"{url!r} is not an address of a node; write http://HOST:PORT")
        self.is_tls = parts.scheme == "https"
        self.host = (parts.hostname, parts.port or (443 if self.is_tls else 8081))
        self.headers["Host"] = parts.netloc.rpartition("@")[2]
        if token is None and parts.hostname in ("127.0.0.1", "::1", "localhost"):
            # This user's token is for this device only.
            token = _paths.token(_paths.data_dir(data_dir))
        if token:
            self.headers["Authorization"] = f"Bearer {token}"

    def __str__(self) -> str:
        return _paths.socket_path(self.data) if self.data else "{}:{}".format(*(self.host or ("", 0)))

    def copy(self) -> NodeAddress:
        """The same for one more client."""
        other = copy.copy(self)
        if other.data:
            _embedded.enter(other.data)
            other._open = True
        return other

    def close(self) -> None:
        if self._open and self.data:
            self._open = False
            _embedded.leave(self.data)

    def answered(self) -> None:
        self._answered = True

    def absent(self, error: OSError, since: float) -> None:
        """Decides what follows when nothing answers: returns to try again, or raises. May start a node."""
        is_late = time.monotonic() - since > self.patience
        # A node that was here a moment ago is most likely starting again; a second one would be in its way.
        if self._answered and not is_late:
            time.sleep(0.1)
            return
        if self.data is None:
            raise NoNode(
                f"nothing answers at {self}: {error.strerror or error}", hint="start the node, or correct the address"
            )
        if not self.start:
            raise NoNode(f"no node runs here: {self}: {error.strerror or error}", hint="start one: rc-node")
        if is_late and not self._answered:
            raise NoNode(f"nothing answers at {self}: {error.strerror or error}", hint="start a node: rc-node")
        _embedded.ensure(self.data)
        self._answered = False
        time.sleep(0.01)


class ReconnectBudget:
    """Decides how often to try again after a connection was lost. One that lasted begins a new count."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._since = self._began = time.monotonic()

    def again(self) -> bool:
        now = time.monotonic()
        if now - self._began > 1:
            self._since = now
        self._began = now
        return now - self._since < self._seconds


class Connection(Protocol):
    """Sending and receiving raise ``socket.timeout`` after ``ANSWER_SECONDS``, and may be repeated then."""

    async def send(self, data: memoryview) -> int: ...

    async def receive(self) -> bytes: ...

    def is_readable(self) -> bool: ...

    def close(self) -> None: ...


class SocketConnection:
    """A ``Connection`` that blocks."""

    def __init__(self, address: NodeAddress, seconds: float) -> None:
        self.sock: Any
        if address.host is not None:
            self.sock = socket.create_connection(address.host, seconds)
            self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if address.is_tls:
                # Rarely needed, and slow to load.
                import ssl

                self.sock = ssl.create_default_context().wrap_socket(self.sock, server_hostname=address.host[0])
        elif sys.platform == "win32":
            self.sock = PipeSocket(str(address), seconds)
        else:
            path = str(address)
            self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                self.sock.settimeout(seconds)
                self.sock.connect(path)
            except BaseException:
                self.sock.close()
                raise

    async def send(self, data: memoryview) -> int:
        return int(self.sock.send(data))

    async def receive(self) -> bytes:
        return bytes(self.sock.recv(READ_BYTES))

    def is_readable(self) -> bool:
        if isinstance(self.sock, PipeSocket):
            return self.sock.is_readable(0)
        # `select` fails for descriptors above 1,023.
        with getattr(selectors, "PollSelector", selectors.SelectSelector)() as selector:
            selector.register(self.sock, selectors.EVENT_READ)
            return bool(selector.select(0))

    def close(self) -> None:
        self.sock.close()


def _lives(address: NodeAddress) -> bool:
    """Whether the node answers a request that needs nothing."""
    with suppress(OSError), closing(SocketConnection(address, ALIVE_SECONDS)) as connection:
        finish(connection.send(memoryview(ApiCall("GET", "/healthz").head(address.headers))))
        return bool(finish(connection.receive()))
    return False


@cache
def _tell_once(notice: bytes) -> None:
    log.warning("%s", notice.decode(errors="replace"))


class HttpExchange:
    """One request and its answer. It goes as slowly as the node does, as long as that lives."""

    def __init__(self, wire: SyncTransport, connection: Connection) -> None:
        self._wire, self.connection = wire, connection
        self._received = b""
        self._fields: dict[bytes, bytes] = {}
        #: Both have gone to their ends, and the node expects another request.
        self.is_reusable = self._is_sent = False

    async def _patiently(self, step: Callable[..., Awaitable[T]], *args: Any) -> T:
        while True:
            try:
                return await step(*args)
            except socket.timeout:
                if not await self._wire.work(_lives, self._wire.address):
                    raise ConnectionLost("the node did not answer in time") from None
            except OSError as error:
                why = str(error) or type(error).__name__
                raise ConnectionLost(f"the connection to the node was lost: {why}") from error

    async def _write(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[await self._patiently(self.connection.send, rest[:READ_BYTES]) :]

    async def _send(self, call: ApiCall) -> None:
        head = call.head(self._wire.address.headers)
        if isinstance(call.body, bytes):
            # In one piece: a node that needs no body may answer and close after the head.
            await self._write(head + call.body[:READ_BYTES])
            await self._write(call.body[READ_BYTES:])
            return

        await self._write(head)
        while part := await self._wire.work(call.body.read, READ_BYTES):
            part = part.encode("latin-1") if isinstance(part, str) else part
            await self._write(b"%x\r\n%b\r\n" % (len(part), part))
        await self._write(b"0\r\n\r\n")

    async def _receive(self) -> None:
        part = await self._patiently(self.connection.receive)
        if not part:
            raise ConnectionLost("the node went away before the end of its answer")
        self._received += part

    async def _until(self, end: bytes) -> bytes:
        while end not in self._received and len(self._received) < READ_BYTES:
            await self._receive()
        text, _, self._received = self._received.partition(end)
        return text

    async def begin(self, call: ApiCall) -> None:
        """Sends the request and reads the head of the answer. Raises ``RequestRefused`` for an error."""
        try:
            await self._send(call)
            self._is_sent = True
        except ConnectionLost as error:
            # The node may have refused the request before it had read it all; then its answer says why.
            if error.__cause__ is None:
                raise

        head = await self._until(b"\r\n\r\n")
        for notice in head.split(b"\r\nrc-notice: ")[1:]:
            _tell_once(notice.partition(b"\r\n")[0])
        first, *lines = head.lower().split(b"\r\n")
        self._fields = {name: value.strip() for name, _, value in (line.partition(b":") for line in lines)}
        self._is_sent &= first.startswith(b"http/1.1") and self._fields.get(b"connection") != b"close"
        status = _number(first[9:12], 10)
        if status == _calls.NO_CONTENT:
            self._fields[b"content-length"] = b"0"
        if status >= _calls.REFUSED:
            said = b""
            with suppress(ConnectionLost):
                said = await self.body()
            raise _calls.refused(status, said)

    async def parts(self) -> AsyncIterator[bytes]:
        is_chunked = self._fields.get(b"transfer-encoding") == b"chunked"
        if not is_chunked and b"content-length" not in self._fields:
            # A proxy may end its answer by closing the connection.
            yield self._received
            while part := await self._patiently(self.connection.receive):
                yield part
            return

        while True:
            stated = (await self._until(b"\r\n")).partition(b";")[0] if is_chunked else self._fields[b"content-length"]
            length = rest = _number(stated, 16 if is_chunked else 10)
            while rest:
                if not self._received:
                    await self._receive()
                part, self._received = self._received[:rest], self._received[rest:]
                rest -= len(part)
                yield part
            if is_chunked:
                await self._until(b"\r\n")
            if not is_chunked or not length:
                break
        self.is_reusable = self._is_sent

    async def body(self) -> bytes:
        return b"".join([part async for part in self.parts()])


def _number(text: bytes, base: int) -> int:
    if text.isalnum():
        with suppress(ValueError):
            return int(text, base)
    raise ConnectionLost("the answer is not HTTP")


class SyncTransport:
    """Sends requests; may be used by several threads at once. ``AsyncTransport`` waits in other ways."""

    def __init__(self, address: NodeAddress) -> None:
        self.address = address
        self._idle: list[Connection] = []
        self._pid = os.getpid()

    async def work(self, work: Callable[..., T], *args: Any) -> T:
        """Does something that blocks."""
        return work(*args)

    async def pause(self) -> None:
        time.sleep(PAUSE_SECONDS)

    async def shielded(self, work: Awaitable[T]) -> T:
        """Goes on if the caller is cancelled."""
        return await work

    async def _open(self) -> Connection:
        return SocketConnection(self.address, ANSWER_SECONDS)

    def _leave_parent(self) -> None:
        """After ``fork``, the connections are the parent's: answers on them go to whichever process reads first."""
        if self._pid != os.getpid():
            self._pid = os.getpid()
            self._close_idle()

    def _close_idle(self) -> None:
        with suppress(IndexError):
            while True:
                self._idle.pop().close()

    async def close(self) -> None:
        self._close_idle()
        await self.work(self.address.close)

    async def connect(self) -> HttpExchange:
        self._leave_parent()
        with suppress(IndexError):
            # Readable while nothing was asked means closed by the node.
            while (connection := self._idle.pop()).is_readable():
                connection.close()
            return HttpExchange(self, connection)

        since = time.monotonic()
        while True:
            try:
                connection = await self._open()
            except (FileNotFoundError, ConnectionRefusedError, ConnectionResetError) as error:
                await self.work(self.address.absent, error, since)
            except BlockingIOError:
                # More clients connect at once than the system lets wait.
                if time.monotonic() - since > ANSWER_SECONDS:
                    raise NoNode(f"the node at {self.address} has too many clients") from None
                await self.pause()
            except OSError as error:
                raise NoNode(f"cannot reach the node at {self.address}: {error.strerror or error}") from None
            else:
                self.address.answered()
                return HttpExchange(self, connection)

    @asynccontextmanager
    async def ask(self, call: ApiCall) -> AsyncIterator[HttpExchange]:
        """Repeats what a node that went away did not answer, or has not done because it stops."""
        patience = ReconnectBudget(self.address.patience)
        while True:
            exchange, is_answered = await self.connect(), False
            try:
                await exchange.begin(call)
                is_answered = True
                yield exchange
                return
            except (ConnectionLost, RequestRefused) as error:
                is_unread = error.code == "stopping" and isinstance(call.body, bytes)
                may_repeat = is_unread or (call.repeatable and isinstance(error, ConnectionLost))
                if is_answered or not may_repeat or not patience.again():
                    raise
            finally:
                if exchange.is_reusable:
                    self._idle.append(exchange.connection)
                else:
                    exchange.connection.close()
            await self.pause()

    async def call(self, call: ApiCall) -> Any:
        """The JSON of the answer."""
        patience = ReconnectBudget(self.address.patience)
        while True:
            async with self.ask(call) as answer:
                try:
                    return _calls.decode(await answer.body())
                except ConnectionLost:
                    if not call.repeatable or not patience.again():
                        raise

    async def lines(self, call: Callable[[], ApiCall], resumes: bool) -> AsyncGenerator[Any, None]:
        """Yields the lines of an answer as they come. If it ``resumes``, a new request follows a lost connection."""
        patience = ReconnectBudget(self.address.patience)
        while True:
            try:
                async with self.ask(call()) as answer:
                    rest = b""
                    async for part in answer.parts():
                        *lines, rest = (rest + part).split(b"\n")
                        for line in lines:
                            yield _calls.decode(line)
                    if rest:
                        raise ConnectionLost("the node went away before the end of its answer")
                    return
            except ConnectionLost:
                if not resumes or not patience.again():
                    raise
            await self.pause()

    async def outcomes(self, task_ids: Iterable[str]) -> AsyncGenerator[TaskOutcome, None]:
        """Yields the result of each task as soon as it has ended, over one connection."""
        rest = dict.fromkeys(task_ids)
        patience = ReconnectBudget(self.address.patience)
        while rest:
            async for line in self.lines(lambda: _calls.post("/v1/wait", {"ids": list(rest)}), resumes=True):
                rest.pop(line["task_id"], None)
                yield TaskOutcome.read(line)
            if rest:
                if not patience.again():
                    raise ConnectionLost("the node stopped")
                await self.pause()

    async def wait(self, task_id: str, timeout: float | None) -> TaskOutcome:
        """How a task has ended, or how it stands after ``timeout``."""
        end = time.monotonic() + (float("inf") if timeout is None else timeout)
        while True:
            rest = min(_calls.WAIT_SECONDS, max(0.0, end - time.monotonic()))
            result = TaskOutcome.read(await self.call(_calls.result(task_id, rest)))
            if result.ended or time.monotonic() >= end:
                return result
            # A name may mean a newer task in the meantime.
            task_id = result.task_id
