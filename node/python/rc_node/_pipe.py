"""The node's named pipe on Windows, where Python has no unix sockets."""

from __future__ import annotations

import io
import socket
import sys
from contextlib import suppress
from typing import Any

if sys.platform == "win32":
    import _winapi
else:
    _winapi: Any = None

_CHUNK_BYTES = 64 * 1024


def _has_ended(operation: Any, timeout: float | None) -> bool:
    """Waits for a read or a write. Ctrl-C ends the wait."""
    limit = _winapi.INFINITE if timeout is None else int(timeout * 1000)
    return bool(_winapi.WaitForMultipleObjects([operation.event], False, limit) != _winapi.WAIT_TIMEOUT)


class PipeSocket:
    """A connection with the methods of a socket that ``http.client`` uses. A read or a write that has taken too long
    goes on, and the next call waits for it."""

    def __init__(self, path: str, timeout: float | None) -> None:
        access, flags = _winapi.GENERIC_READ | _winapi.GENERIC_WRITE, _winapi.FILE_FLAG_OVERLAPPED
        self._users = 0
        try:
            self._handle = _winapi.CreateFile(path, access, 0, 0, _winapi.OPEN_EXISTING, flags, 0)
        except OSError as error:
            if getattr(error, "winerror", None) == _winapi.ERROR_PIPE_BUSY:
                raise BlockingIOError from None
            raise
        self._users, self._timeout, self._received = 1, timeout, memoryview(b"")
        self._reading: Any = None
        self._writing: Any = None

    def settimeout(self, timeout: float | None) -> None:
        self._timeout = timeout

    def send(self, data: bytes | memoryview) -> int:
        self._writing = self._writing or _winapi.WriteFile(self._handle, bytes(data[:_CHUNK_BYTES]), True)[0]
        if not _has_ended(self._writing, self._timeout):
            raise socket.timeout
        writing, self._writing = self._writing, None
        return int(writing.GetOverlappedResult(True)[0])

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self.send(rest) :]

    def is_readable(self, timeout: float | None) -> bool:
        """Waits until there is something to read, or the node has closed the pipe."""
        with suppress(BrokenPipeError):
            while not self._received:
                self._reading = self._reading or _winapi.ReadFile(self._handle, _CHUNK_BYTES, True)[0]
                if not _has_ended(self._reading, timeout):
                    return False
                reading, self._reading = self._reading, None
                length = reading.GetOverlappedResult(True)[0]
                self._received = memoryview(reading.getbuffer())[:length]
        return True

    def recv_into(self, buffer: Any) -> int:
        if not self.is_readable(self._timeout):
            raise socket.timeout
        length = min(len(buffer), len(self._received))
        buffer[:length], self._received = self._received[:length], self._received[length:]
        return length

    def makefile(self, _mode: str) -> io.BufferedReader:
        """A reader that keeps the pipe open until it is closed, too."""
        self._users += 1
        return io.BufferedReader(_PipeReader(self))

    def close(self) -> None:
        self._users -= 1
        if self._users == 0:
            # Dropping an operation cancels it.
            self._reading = self._writing = None
            _winapi.CloseHandle(self._handle)

    def __del__(self) -> None:
        if self._users > 0:
            self._users = 1
            self.close()


class _PipeReader(io.RawIOBase):
    def __init__(self, pipe: PipeSocket) -> None:
        self._pipe = pipe

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._pipe.recv_into(buffer)

    def close(self) -> None:
        if not self.closed:
            self._pipe.close()
        super().close()
