"""Continues the output of a run that was stopped before a missing program with the output of the next run.

The next run prints the same lines again, but perhaps with another date or device name. So as many lines are left out as
the user has. Each must have as many words as before, and no line that was replaced may come later.
"""

from __future__ import annotations

import re

#: The start of the notice with which a device stops such a run.
STOP_NOTICE = b"rc-node: the command stops here and starts again, because "
#: The notice with which a device stops a run for a mount.
MOUNTS_NOTICE = STOP_NOTICE + b"it needs its files at other paths"


class ContinuingRun:
    """A run whose first lines the user has."""

    def __init__(self, shown: bytes) -> None:
        *self._lines, self._open = shown.split(b"\n")
        self._compared = 0
        self._replaced: set[bytes] = set()
        self._pending = b""
        self._has_caught_up = False
        self._is_different = False

    def unseen(self, data: bytes) -> bytes:
        """Takes the next output, and returns the part that the user lacks."""
        self._pending += data
        if not self._has_caught_up:
            data = self._catch_up()

        if self._has_caught_up:
            *later, self._pending = self._pending.split(b"\n")
            self._is_different |= any(line.strip() and line in self._replaced for line in later)
        return b"" if self._is_different else data

    def _catch_up(self) -> bytes:
        *lines, self._pending = self._pending.split(b"\n", len(self._lines) - self._compared)
        for line in lines:
            shown = self._lines[self._compared]
            self._compared += 1
            if shown != line:
                self._replaced.add(shown)
                self._is_different |= len(shown.split()) != len(line.split())

        if self._compared < len(self._lines) or len(self._pending) < len(self._open):
            return b""
        self._has_caught_up = True
        self._is_different |= not self._pending.startswith(self._open)
        return self._pending[len(self._open) :]

    def has_replaced_lines(self) -> bool:
        """Whether the user has lines that this run has printed differently."""
        return bool(self._replaced)

    def fits(self) -> bool:
        """Whether the user has each line of this run once, or the line that stands for it."""
        return self._has_caught_up and not self._is_different


class RepeatedRun:
    """A run that follows one which was stopped for a mount. Their first lines differ only by chance, so it always fits.

    Each line that the user has stands for the line in its place. If this run prints it later, the line from that place
    is shown instead.
    """

    def __init__(self, shown: bytes) -> None:
        *self._lines, self._open = shown.split(b"\n")
        self._passed = 0
        self._pending = b""
        #: The lines that were left out, each with its position, by the different line that stands for it.
        self._left_out: dict[bytes, list[tuple[int, bytes]]] = {}
        self._has_differed = False

    def unseen(self, data: bytes) -> bytes:
        """Takes the next output, and returns the part that the user lacks."""
        *lines, self._pending = (self._pending + data).split(b"\n")
        unseen = b"".join(self._end_line(line + b"\n") for line in lines)
        if self._has_caught_up() and not self._left_out:
            unseen += self._pending
            self._pending = b""
        return unseen

    def finish(self) -> bytes:
        """Ends the run, and returns the output that is still due."""
        rest = self._end_line(self._pending) if self._pending else b""
        if self._has_caught_up():
            return rest

        # The run had fewer first lines, so those that were left out may be its results.
        self._has_differed = True
        left_out = sorted(entry for entries in self._left_out.values() for entry in entries)
        return b"".join(line for _, line in left_out) + rest

    def has_replaced_lines(self) -> bool:
        """Whether the user has lines that this run has printed differently."""
        return self._has_differed

    def fits(self) -> bool:
        """Always true."""
        return True

    def _has_caught_up(self) -> bool:
        return self._passed >= len(self._lines) + bool(self._open)

    def _end_line(self, line: bytes) -> bytes:
        text = line.rstrip(b"\n")
        if self._lines[self._passed : self._passed + 1] == [text]:
            self._passed += 1
            return b""

        if text.strip() and self._left_out.get(text):
            _, line = self._left_out[text].pop()
        self._pass_longer_series(len(line.split()))
        if self._has_caught_up():
            return line

        position = self._passed
        self._passed += 1
        if position == len(self._lines):
            return self._rest_of_open_line(line)
        if self._lines[position] != line.rstrip(b"\n"):
            self._has_differed = True
            self._left_out.setdefault(self._lines[position], []).append((position, line))
        return b""

    def _pass_longer_series(self, words: int) -> None:
        """Passes the rest of a series of similar lines, such as reports of progress, which has ended sooner now."""
        while 0 < self._passed < len(self._lines):
            last, shown = (len(line.split()) for line in self._lines[self._passed - 1 : self._passed + 1])
            if shown != last or words == last:
                return
            self._passed += 1
            self._has_differed = True

    def _rest_of_open_line(self, line: bytes) -> bytes:
        """The part of a line after the beginning that the user has, or else after as many words."""
        if line.startswith(self._open):
            return line[len(self._open) :]

        self._has_differed = True
        gap = rb"[^\S\n]*" if self._open[-1:].isspace() else b""
        return re.sub(rb"^(?:[^\S\n]*\S+){0,%d}%s" % (len(self._open.split()), gap), b"", line)
