"""The two ways from a device to the caller.

Reports are words of base64 on one line of standard output, which is what a warm process may write for a task. Output
and log records are frames on standard error, between whatever else is written there.
"""

import binascii
import io
import os
import sys
from _thread import RLock

from . import pickle

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

HEADER = b"rc-python-2 "
RESULTS = "rc-results"
# A device keeps 64 KiB of a command's standard output. Reports that do not fit go into a file.
_LINE_BYTES_MAX = 48 * 1024
FRAME_START, FRAME_END = b"\x1erc", b"\x1f"
#: The kinds of frames: text for the two streams, base64 for them, and a part and the last part of a log record.
STDOUT, STDERR, STDOUT_ENCODED, STDERR_ENCODED, RECORD_PART, RECORD = b"1", b"2", b"o", b"e", b"+", b"="
#: The frame of a note, which the caller may turn into a warning.
NOTE = b"!"
#: The frame before the first output of a call, with its number.
CALL = b"#"
#: The number in that frame before the output of the initializer.
INITIALIZER = -1
_NOTES_MAX = 200
# A pipe does not mix writes of up to 4 KiB with those of other processes.
_FRAME_BYTES_MAX = 3000


def _write(descriptor: int, data: bytes) -> None:
    while data:
        data = data[os.write(descriptor, data) :]


def _encoded(data: bytes) -> bytes:
    return binascii.b2a_base64(data, newline=False)


class FramedStream(io.RawIOBase):
    def __init__(self, channel: "CallerChannel", descriptor: int) -> None:
        self._channel, self._descriptor = channel, descriptor
        self.name = ("<stdout>", "<stderr>")[descriptor - 1]

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self._descriptor

    def write(self, data: "Any") -> int:
        self._channel.print(self._descriptor, bytes(data))
        return len(data)


class CallerChannel:
    def __init__(self, prefix: str) -> None:
        self._prefix, self._results = os.fsencode(prefix), os.path.abspath(RESULTS)
        self._line, self._frames_to = os.dup(1), os.dup(2)
        # Other programs and compiled code write to the descriptor; that output follows with the next frame or report.
        self._captured = os.open("rc-stdout", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
        os.remove("rc-stdout")
        os.dup2(self._captured, 1)
        self._lock, self._pid = RLock(), os.getpid()
        self._room = self._frames = self._captured_bytes = 0
        #: The amount of output of this call.
        self.printed = 0
        self.is_muted = False
        #: The number of the call that runs, until the caller is told it.
        self.new_call: int | None = None
        self._noted: dict[str, set[str]] = {}
        self._streams = [
            io.TextIOWrapper(io.BufferedWriter(FramedStream(self, number)), "utf-8", errors, line_buffering=True)
            for number, errors in ((1, "surrogateescape"), (2, "backslashreplace"))
        ]
        vars(sys).update(zip(("stdout", "stderr", "__stdout__", "__stderr__"), self._streams * 2))

    def begin(self) -> None:
        self._room, self._frames = _LINE_BYTES_MAX, 0
        _write(self._line, HEADER)

    def end(self) -> None:
        _write(self._line, b"\n")

    def _frame(self, kind: bytes, data: bytes) -> None:
        number, self.new_call = self.new_call, None
        if number is not None:
            self._frame(CALL, b"%d" % number)
        self._frames += 1
        _write(self._frames_to, FRAME_START + kind + data + FRAME_END)

    def _text(self, descriptor: int, data: bytes) -> None:
        self.printed += 0 if self.is_muted else len(data)
        data = b"" if self.is_muted else data.replace(self._prefix, b"")
        plain, encoded = (STDOUT, STDOUT_ENCODED) if descriptor == 1 else (STDERR, STDERR_ENCODED)
        for start in range(0, len(data), _FRAME_BYTES_MAX):
            part = data[start : start + _FRAME_BYTES_MAX]
            is_plain = FRAME_START[:1] not in part and FRAME_END not in part
            self._frame(plain if is_plain else encoded, part if is_plain else _encoded(part))

    def _drain(self) -> None:
        while self._pid == os.getpid():
            data = os.pread(self._captured, 1 << 16, self._captured_bytes)
            if not data:
                return
            self._captured_bytes += len(data)
            self._text(1, data)

    def print(self, descriptor: int, data: bytes) -> None:
        if self._pid != os.getpid():
            # The lock may have been held during `fork`.
            self._text(descriptor, data)
            return
        with self._lock:
            self._drain()
            self._text(descriptor, data)

    def log(self, record: bytes) -> None:
        with self._lock:
            self.printed += not self.is_muted
            if self.is_muted:
                return
            for start in range(0, len(record), _FRAME_BYTES_MAX):
                end = start + _FRAME_BYTES_MAX
                self._frame(RECORD_PART if end < len(record) else RECORD, _encoded(record[start:end]))

    def note(self, kind: str, subject: str) -> None:
        noted = self._noted.setdefault(kind, set())
        if subject not in noted and len(noted) < _NOTES_MAX and self._pid == os.getpid():
            with self._lock:
                noted.add(subject)
                self._frame(NOTE, _encoded(os.fsencode(f"{kind} {subject}")[: _FRAME_BYTES_MAX // 2]))

    def flush(self) -> None:
        for stream in self._streams:
            if not stream.closed:
                stream.flush()
        with self._lock:
            self._drain()

    def report(self, *report: object) -> None:
        """Sends a report at once, so that a crash costs no other call. It says how many frames came before it."""
        with self._lock:
            data = pickle.dumps((self._frames, *report), 4)
            if len(data) * 4 // 3 + 4 <= self._room or report[0] == "returns":
                word = _encoded(data) + b" "
                self._room -= len(word)
                _write(self._line, word)
                return
            # Later reports follow it, because their changes of files may depend on the order.
            self._room = 0
            with open(self._results, "ab") as file:
                file.write(data)
