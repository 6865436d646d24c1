"""HTTP for the synchronous client: over the node's socket or TCP, on connections that are kept open."""

from __future__ import annotations

import copy
import http.client
import os
import selectors
import socket
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Callable, TypeVar, Union
from urllib.parse import urlsplit

from . import _calls, _embedded, _paths
from ._calls import ApiCall
from ._errors import ConnectionLost, NoNode, RequestRefused
from ._pipe import PipeSocket

T = TypeVar("T")
Body = Union[bytes, IO[bytes], None]

# The node answers within 60 s, unless a request waits for a task or moves large data. A slow device
# with many clients may take longer: then the client asks whether the node still answers at all, and goes on waiting.
ANSWER_SECONDS = 90.0
# How long a node may take to say that it lives.
ALIVE_SECONDS = 90.0
LARGE_SECONDS = 4 * 3600.0
READ_BYTES = 256 * 1024
PAUSE_SECONDS = 0.05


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


class _TcpConnection(http.client.HTTPConnection):
    """Sends long bodies as slowly as the node reads them, as long as it lives."""

    address: NodeAddress | None = None

    def send(self, data: Any) -> None:
        if self.sock is None or not isinstance(data, bytes):
            super().send(data)
            return
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[self.sock.send(rest) :]
            except (TimeoutError, socket.timeout):
                if self.address is None or not lives(self.address):
                    raise


class _TlsConnection(_TcpConnection, http.client.HTTPSConnection):
    pass


class _UnixConnection(_TcpConnection):
    def __init__(self, path: str, timeout: float | None) -> None:
        super().__init__("localhost", timeout=timeout, blocksize=READ_BYTES)
        self._path = path

    def connect(self) -> None:
        if sys.platform == "win32":
            self.sock = PipeSocket(self._path, self.timeout)
            return
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            self.sock.settimeout(self.timeout)
            self.sock.connect(self._path)
        except BaseException:
            self.sock.close()
            raise


def _new(address: NodeAddress, timeout: float | None) -> _TcpConnection:
    if address.host is None:
        return _UnixConnection(str(address), timeout)
    kind = _TlsConnection if address.is_tls else _TcpConnection
    return kind(*address.host, timeout=timeout, blocksize=READ_BYTES)


def _is_readable(sock: Any, timeout: float) -> bool:
    if isinstance(sock, PipeSocket):
        return sock.is_readable(timeout)
    # `select` fails for descriptors above 1,023.
    with getattr(selectors, "PollSelector", selectors.SelectSelector)() as selector:
        selector.register(sock, selectors.EVENT_READ)
        return bool(selector.select(timeout))


def lives(address: NodeAddress) -> bool:
    """Whether the node answers a request that needs nothing."""
    connection = _new(address, ALIVE_SECONDS)
    try:
        connection.request("GET", "/healthz", None, address.headers)
        connection.getresponse().read()
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()
    return True


class SyncTransport:
    """Sends requests; may be used by several threads at once."""

    def __init__(self, address: NodeAddress) -> None:
        self.address = address
        self._idle: list[http.client.HTTPConnection] = []
        self._lock = threading.Lock()
        self._pid = os.getpid()

    def _leave_parent(self) -> None:
        """After ``fork``, the connections are the parent's: answers on them go to whichever process reads first."""
        if self._pid != os.getpid():
            inherited, self._idle, self._lock, self._pid = self._idle, [], threading.Lock(), os.getpid()
            for connection in inherited:
                connection.close()

    def close(self) -> None:
        self._leave_parent()
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()
        self.address.close()

    def _connect(self, timeout: float | None) -> http.client.HTTPConnection:
        self._leave_parent()
        with self._lock:
            while self._idle:
                connection = self._idle.pop()
                # Readable while nothing was asked means closed by the node.
                if connection.sock is not None and not _is_readable(connection.sock, 0):
                    connection.sock.settimeout(timeout)
                    return connection
                connection.close()
        since = time.monotonic()
        while True:
            connection = _new(self.address, timeout)
            connection.address = self.address
            try:
                connection.connect()
            except (FileNotFoundError, ConnectionRefusedError, ConnectionResetError) as error:
                self.address.absent(error, since)
            except BlockingIOError:
                # More clients connect at once than the system lets wait.
                if time.monotonic() - since > ANSWER_SECONDS:
                    raise NoNode(f"the node at {self.address} has too many clients") from None
                time.sleep(PAUSE_SECONDS)
            except OSError as error:
                raise NoNode(f"cannot reach the node at {self.address}: {error.strerror or error}") from None
            else:
                self.address.answered()
                return connection

    def _ask(
        self, method: str, path: str, body: Body, headers: Mapping[str, str], timeout: float | None
    ) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse]:
        connection = self._connect(timeout)
        try:
            # The node may have refused the request before it had read it all; then its answer says why.
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, path, body, {**self.address.headers, **headers})
            self._await_answer(connection, timeout)
            response = connection.getresponse()
        except BaseException as error:
            connection.close()
            if isinstance(error, (OSError, http.client.HTTPException)):
                raise lost(error) from None
            raise
        if response.status >= _calls.REFUSED:
            raise _calls.refused(response.status, self._finish(connection, response))
        return connection, response

    def _await_answer(self, connection: http.client.HTTPConnection, timeout: float | None) -> None:
        """Waits for the beginning of an answer as long as the node lives."""
        while timeout is not None and not _is_readable(connection.sock, timeout):
            if not lives(self.address):
                raise TimeoutError

    def _again(self, attempt: Callable[[], T], repeatable: bool) -> T:
        """Repeats what a node that went away did not answer, or has not done because it stops."""
        patience = ReconnectBudget(self.address.patience)
        while True:
            try:
                return attempt()
            except ConnectionLost:
                if not repeatable or not patience.again():
                    raise
            except RequestRefused as error:
                if error.code != "stopping" or not patience.again():
                    raise
            time.sleep(PAUSE_SECONDS)

    def _finish(self, connection: http.client.HTTPConnection, response: http.client.HTTPResponse) -> bytes:
        """Reads the rest of an answer, and keeps the connection if it can be used again."""
        try:
            body = response.read()
        except BaseException as error:
            connection.close()
            if isinstance(error, (OSError, http.client.HTTPException)):
                raise lost(error) from None
            raise
        with self._lock:
            if connection.sock is not None and response.isclosed():
                self._idle.append(connection)
        return body

    def call(self, call: ApiCall[T], wait: float = 0) -> T:
        """Sends a request that the node answers after at most ``wait`` seconds more than usual."""

        def attempt() -> bytes:
            return self._finish(*self._ask(call.method, call.path, call.body, call.headers, ANSWER_SECONDS + wait))

        return call.read(_calls.decode(self._again(attempt, call.repeatable)))

    def lines(self, call: ApiCall[T]) -> Iterator[T]:
        """Yields the lines of an answer as they come."""
        connection, response = self._ask(call.method, call.path, call.body, call.headers, None)
        try:
            while True:
                line = response.readline()
                if not line:
                    # A connection that broke between two lines looks like the end, but for this.
                    if response.chunked and response.chunk_left is not None:
                        raise ConnectionLost("the node went away in the middle of an answer")
                    return
                if not line.endswith(b"\n"):
                    raise ConnectionLost("the node went away in the middle of an answer")
                yield call.read(_calls.decode(line))
        except (OSError, http.client.HTTPException) as error:
            raise lost(error) from None
        finally:
            connection.close()

    def put(self, body: bytes | IO[bytes], path: str = "/v1/blobs") -> Any:
        """Stores a blob, or sends another long body."""
        headers = {"Content-Type": "application/octet-stream"}

        def attempt() -> bytes:
            return self._finish(*self._ask("POST", path, body, headers, LARGE_SECONDS))

        return _calls.decode(self._again(attempt, isinstance(body, bytes)))

    def get(self, route: str, write: Callable[[bytes], Any]) -> None:
        """Passes the bytes of a long answer to ``write``."""
        connection, response = self._again(lambda: self._ask("GET", route, None, {}, LARGE_SECONDS), True)
        rest = int(response.getheader("Content-Length") or 0)
        while True:
            try:
                data = response.read(READ_BYTES)
            except (OSError, http.client.HTTPException) as error:
                connection.close()
                raise lost(error) from None
            if not data:
                break
            rest -= len(data)
            try:
                write(data)
            except BaseException:
                connection.close()
                raise
        if rest > 0:
            connection.close()
            raise ConnectionLost(f"the last {rest} bytes of the blob are missing")
        self._finish(connection, response)


def lost(error: BaseException) -> ConnectionLost:
    """The error for a broken connection."""
    if isinstance(error, ConnectionLost):
        return error
    if isinstance(error, (TimeoutError, socket.timeout)):
        return ConnectionLost("the node did not answer in time")
    return ConnectionLost(f"the connection to the node was lost: {str(error) or type(error).__name__}")
