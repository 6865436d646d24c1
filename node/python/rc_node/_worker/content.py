"""Reads, writes and compares the content of files, in the caller and on a device.

An SQLite database is more than its file: it has a log, and open connections keep parts of it in memory. So SQLite
itself copies it, and its log never travels.
"""

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

_SQLITE = b"SQLite format 3\0"
# The header of a database has counters that change with each copy.
_HEADER_BYTES = 100
_LOCKED_SECONDS = 30
#: The descriptors among which open files are searched.
DESCRIPTORS = range(3, 256)


def log_stamp(path: str) -> "tuple[int, int]":
    """The length and the date of a database's write-ahead log; zeros if it is empty, or if there is none."""
    about = os.stat(path + "-wal") if _has_log(path) else None
    return (about.st_size, about.st_mtime_ns) if about and about.st_size else (0, 0)


def _has_log(path: str) -> bool:
    return os.access(path + "-wal", os.F_OK) and os.path.isfile(path) and sys.version_info >= (3, 7)


def _is_database(path: str) -> bool:
    try:
        # Closing a file drops all of this process's locks on it, so a database that is in use is not opened.
        return _has_log(path) or _start(path).startswith(_SQLITE)
    except OSError:
        return False


def _start(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read(_HEADER_BYTES)


def needs_log(path: str) -> bool:
    """Whether SQLite must write beside a database even to read it."""
    return _start(path)[18:19] == b"\2"


def database_name(given: "Any") -> "tuple[str, str]":
    """The path and the options in an argument of ``sqlite3.connect``."""
    name, options = os.fsdecode(given), ""
    if name.startswith("file:"):
        parts = __import__("urllib.parse").parse
        name, options = parts.unquote(parts.urlsplit(name).path), parts.urlsplit(name).query
    return name, options


def is_log(path: str) -> bool:
    """Whether SQLite keeps a file beside a database."""
    return path.endswith(("-wal", "-shm", "-journal")) and _is_database(path.rpartition("-")[0])


def _copy_database(source: str, target: str, name: str) -> None:
    import sqlite3
    from contextlib import closing

    def check(status: int, *_: int) -> None:
        # Otherwise Python waits for ever while SQLite answers "busy" or "locked".
        if status in (5, 6):
            raise sqlite3.OperationalError("database is locked; commit the transaction that is open")

    try:
        ends = [closing(sqlite3.connect(path, _LOCKED_SECONDS)) for path in (source, target)]
        with ends[0] as old, ends[1] as new:
            old.backup(new, progress=check)
    except sqlite3.Error as error:
        raise OSError(f"cannot copy {name}: {error}") from None


def read(path: str) -> bytes:
    if not _has_log(path):
        with open(path, "rb") as file:
            return file.read()
    with __import__("tempfile").TemporaryDirectory() as directory:
        _copy_database(path, f"{directory}/copy", path)
        with open(f"{directory}/copy", "rb") as file:
            return file.read()


def write(path: str, data: bytes, may_be_open: bool = False) -> None:
    """``may_be_open`` says that the path may be a database with connections."""
    if (may_be_open or _has_log(path)) and data.startswith(_SQLITE) and _is_database(path):
        with __import__("tempfile").TemporaryDirectory() as directory:
            write(f"{directory}/copy", data)
            _copy_database(f"{directory}/copy", path, path)
        return
    length = os.path.getsize(path) if os.path.isfile(path) else 0
    if 0 < length < len(data):
        # The file grows first, so that a full disk leaves its old content.
        try:
            with open(path, "ab") as file:
                file.write(data[length:])
        except OSError:
            os.truncate(path, length)
            raise
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o666), "wb") as file:
        file.write(data[: length or None])
        if length > len(data):
            file.truncate()


def copy(source: str, target: str) -> None:
    # `shutil` takes longer to import than most files to copy.
    with open(source, "rb") as old, open(target, "wb") as new:
        new.writelines(iter(lambda: old.read(1 << 20), b""))


def digest(path: str) -> bytes:
    return bytes(hashed(read(path)).digest())


def hashed(data: bytes) -> "Any":
    return __import__("hashlib").sha256(memoryview(data)[_HEADER_BYTES if data.startswith(_SQLITE) else 0 :])


def without_prefix(data: bytes, prefix: str) -> bytes:
    """Text with the caller's paths. Binary formats store the lengths of strings, so they stay as they are."""
    if os.fsencode(prefix) not in data or b"\0" in data:
        return data
    try:
        return data.decode().replace(prefix, "").encode()
    except UnicodeError:
        return data


def open_files() -> "set[tuple[int, int]]":
    """The inode and the device of each file, pipe and socket that this process has open."""
    found = set()
    for descriptor in DESCRIPTORS:
        try:
            found.add(os.fstat(descriptor)[1:3])
        except OSError:
            continue
    return found


def is_open(path: str) -> bool:
    return os.access(path, os.F_OK) and os.stat(path)[1:3] in open_files()
