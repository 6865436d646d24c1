"""The node's named pipe on Windows, where Python has no unix sockets."""

from __future__ import annotations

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
    """A connection with some methods of a socket. A read or a write that has taken too long goes on, and the next call
    waits for it."""

    def __init__(self, path: str, timeout: float | None) -> None:
        access, flags = _winapi.GENERIC_READ | _winapi.GENERIC_WRITE, _winapi.FILE_FLAG_OVERLAPPED
        self._handle = None
        try:
            self._handle = _winapi.CreateFile(path, access, 0, 0, _winapi.OPEN_EXISTING, flags, 0)
        except OSError as error:
            if getattr(error, "winerror", None) == _winapi.ERROR_PIPE_BUSY:
                raise BlockingIOError from None
            raise
        self._timeout, self._received = timeout, b""
        self._reading: Any = None
        self._writing: Any = None

    def send(self, data: bytes | memoryview) -> int:
        self._writing = self._writing or _winapi.WriteFile(self._handle, bytes(data[:_CHUNK_BYTES]), True)[0]
        if not _has_ended(self._writing, self._timeout):
            raise socket.timeout
        writing, self._writing = self._writing, None
        return int(writing.GetOverlappedResult(True)[0])

    def is_readable(self, timeout: float | None) -> bool:
        """Waits until there is something to read, or the node has closed the pipe."""
        with suppress(BrokenPipeError):
            while not self._received:
                self._reading = self._reading or _winapi.ReadFile(self._handle, _CHUNK_BYTES, True)[0]
                if not _has_ended(self._reading, timeout):
                    return False
                reading, self._reading = self._reading, None
                length = reading.GetOverlappedResult(True)[0]
                self._received = bytes(reading.getbuffer())[:length]
        return True

    def recv(self, length: int) -> bytes:
        if not self.is_readable(self._timeout):
            raise socket.timeout
        data, self._received = self._received[:length], self._received[length:]
        return data

    def close(self) -> None:
        handle, self._handle = self._handle, None
        if handle is not None:
            # Dropping an operation cancels it.
            self._reading = self._writing = None
            _winapi.CloseHandle(handle)

    __del__ = close
