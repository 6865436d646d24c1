"""Continues the output of a run that was stopped before a missing program with the output of the next run.

The next run prints the same lines again, but perhaps with another date or device name. So as many lines are left out as
the user has. Each must have as many words as before, and no line that was replaced may come later.
"""

from __future__ import annotations

#: The start of the notice with which a device stops such a run.
STOP_NOTICE = b"rc-node: the command stops here and starts again, because "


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
