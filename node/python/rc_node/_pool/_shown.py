"""Shows the output of a call once, although the call may run several times.

A later run is held back until it has written as much as was shown. If both are equal, it continues from there.
Otherwise it is shown from its beginning, because no run has made the start of one output with the rest of another.
"""

from __future__ import annotations

import zlib
from dataclasses import dataclass
from typing import Callable

from . import _notes

Printer = Callable[[bytes], None]


@dataclass
class ShownStream:
    """The output of one stream that the user has."""

    length: int = 0
    checksum: int = 0
    is_within_line: bool = False


class StreamRun:
    """One run's output to a stream."""

    def __init__(self, shown: ShownStream) -> None:
        self._shown = shown
        self._held: list[tuple[bytes, Printer]] = []
        self._uncompared = shown.length
        self._checksum = 0

    def add(self, data: bytes, printer: Printer) -> None:
        if not self._uncompared:
            self._show(data, printer)
            return

        repeated = data[: self._uncompared]
        self._held.append((data, printer))
        self._uncompared -= len(repeated)
        self._checksum = zlib.crc32(repeated, self._checksum)
        if self._uncompared:
            return

        if self._checksum == self._shown.checksum:
            self._held.clear()
            self._show(data[len(repeated) :], printer)
        else:
            self.release()

    def release(self) -> None:
        """Shows the output that is held back, because it differs or has ended sooner."""
        if not self._held:
            return
        if self._shown.is_within_line:
            _, printer = self._held[0]
            printer(b"\n")
        _notes.warn("other output", "")

        self._uncompared = self._shown.length = self._shown.checksum = 0
        for data, printer in self._held:
            self._show(data, printer)
        self._held.clear()

    def _show(self, data: bytes, printer: Printer) -> None:
        if data:
            self._shown.length += len(data)
            self._shown.checksum = zlib.crc32(data, self._shown.checksum)
            self._shown.is_within_line = not data.endswith(b"\n")
            printer(data)
