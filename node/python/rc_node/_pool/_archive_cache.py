"""Keeps archives of installed packages from one run to the next, because packing joblib takes a third of a second."""

from __future__ import annotations

import hashlib
import os
import sys
import time
import zlib
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Callable

_DIRECTORY = "python-archives"
_FILES_MAX, _BYTES_MAX = 8, 32 << 20
# A file that has changed this recently could change again and keep its dates.
_SETTLED_NS = 2 * 10**9
_CHECKSUM_BYTES = 4


def cached(data: Path | None, recipe: object, sources: Iterable[str], pack: Callable[[], bytes]) -> bytes:
    """What ``pack`` returns, which depends only on ``recipe``, on the files at ``sources`` and on this Python.
    ``data`` is the node's data directory, if that is on this device."""
    stamps = None if data is None else _settled_stamps(sources)
    if data is None or stamps is None:
        return pack()

    key = ascii((recipe, stamps, sys.version, sys.flags.optimize))
    file = data / _DIRECTORY / hashlib.sha256(key.encode()).hexdigest()
    archive = _read(file)
    if archive is None:
        archive = pack()
        # A full or read-only disk only costs time.
        with suppress(OSError):
            _write(file, archive)
    return archive


def _settled_stamps(paths: Iterable[str]) -> list[tuple[str, int, int, int]] | None:
    """``None`` if a later change of these files might go unnoticed."""
    try:
        found = [(path, os.stat(path)) for path in paths]
    except OSError:
        return None

    now = time.time_ns()
    if any(abs(now - about.st_ctime_ns) < _SETTLED_NS for _, about in found):
        return None
    return [(path, about.st_ctime_ns, about.st_mtime_ns, about.st_size) for path, about in found]


def _checksum(archive: bytes) -> bytes:
    return zlib.crc32(archive, 1).to_bytes(_CHECKSUM_BYTES, "big")


def _read(file: Path) -> bytes | None:
    """The checksum finds a file that a power cut has damaged, or that another program is still writing."""
    try:
        content = file.read_bytes()
    except OSError:
        return None

    archive = content[_CHECKSUM_BYTES:]
    return archive if content[:_CHECKSUM_BYTES] == _checksum(archive) else None


def _write(file: Path, archive: bytes) -> None:
    if len(archive) > _BYTES_MAX:
        return

    file.parent.mkdir(mode=0o700, exist_ok=True)
    file.write_bytes(_checksum(archive) + archive)

    newest_first = sorted(file.parent.iterdir(), key=os.path.getmtime, reverse=True)
    for old in newest_first[_FILES_MAX:]:
        old.unlink()
