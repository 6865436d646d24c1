"""The files of a command on this side: their modes and dates, and writing one so that it survives a power cut. Does no
input or output with the node."""

from __future__ import annotations

import errno
import json
import logging
import os
import re
import shutil
import stat
import uuid
from base64 import b64encode
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from ._results import Json

#: Holds the details of the files in ``env``.
_DETAILS = "RCNODE_FILES"
log = logging.getLogger("rc_node")


@dataclass(frozen=True)
class SentFile:
    """A file that went with a command."""

    name: str
    #: Empty if the content travels inside the task.
    blob: str
    #: ``None`` for bytes.
    source: Path | None
    about: os.stat_result | None
    content: bytes | None = None


@dataclass(frozen=True)
class SeenFile:
    """A file here that a command has got, alone or in a directory, as it was then."""

    source: Path
    size: int
    modified_ns: int
    #: Unknown for a file in a directory, which comes back only if the command has touched it.
    blob: str | None = None
    #: The content of a file that has no blob.
    content: bytes | None = None


def umask() -> int:
    """The permissions of group and others that new files do not get."""
    with suppress(OSError, IndexError):
        return int(Path("/proc/self/status").read_bytes().split(b"Umask:")[1].split()[0], 8) & 0o077
    # It can only be read by setting it. A file that another thread creates meanwhile is private.
    mask = os.umask(0o077)
    os.umask(mask)
    return mask & 0o077 if os.name == "posix" else 0o022


def database_log(path: Path) -> Path | None:
    """The write-ahead log of an SQLite database, if this is one and the log has changes that the database lacks."""
    wal = Path(f"{path}-wal")
    return wal if os.path.isfile(wal) and wal.stat().st_size and path.is_file() else None


def _named_directories(command: str, sent: Sequence[SentFile]) -> list[Json]:
    """The directories here that a command may write into: ``enc`` of ``cp a enc/a``."""
    made = re.findall(r"\bmkdir\s+([^;&|\n]*)", command)
    taken = [file.name for file in sent] + [word for words in made for word in words.split()]
    named = {Path(word.rpartition("/")[0]) for word in re.split(r"""[\s'";|&()<>=]""", command)}
    below = [path for path in named if path.parts and not path.anchor and ".." not in path.parts]
    free = [path for path in below if os.path.isdir(path) and not any(map(path.is_relative_to, taken))]
    return [{"path": path.as_posix()} for path in sorted(free)]


def list_files(
    payload: Json, sent: Sequence[SentFile], is_keyed: bool, command: str, hints: Json | None = None
) -> None:
    """Adds files and a folder's hints to a payload. With an idempotency key, the payload must not depend on dates."""
    files: list[Json] = []
    for file in sent:
        can_run = file.source is not None and os.access(file.source, os.X_OK)
        content = {"blob": file.blob} if file.content is None else {"base64": b64encode(file.content).decode()}
        payload.setdefault("in", []).append({"path": file.name, **content, "executable": can_run})
        files.append({})
        if file.about is not None and os.name == "posix" and not (is_keyed and file.about.st_mode & 0o077):
            files[-1]["mode"] = file.about.st_mode & 0o777
        if file.about is not None and not is_keyed:
            files[-1]["modified_ns"] = file.about.st_mtime_ns
    if hints or any(files) or (payload.get("out") and not is_keyed):
        details: Json = {"files": files} if is_keyed else {"files": files, "umask": umask()}
        if payload.get("out") and not is_keyed and not payload.get("cwd"):
            details["directories"] = _named_directories(command, sent)
        if hints:
            details["folder"] = hints
        payload.setdefault("env", {})[_DETAILS] = json.dumps(details)


def is_written_in_place(draft: Path, path: Path) -> bool:
    """Whether a file would lose its owner or its other names if the draft replaced it."""
    old, new = path.stat() if path.exists() else None, draft.stat()
    return old is not None and (old.st_nlink > 1 or (old.st_uid, old.st_gid) != (new.st_uid, new.st_gid))


def place(draft: Path, path: Path, mode: int | None, follows: bool = True) -> None:
    """Makes a draft the file at ``path``. As with ``>`` in a shell, the file keeps its owner and its other names."""
    old = path.stat() if path.exists() else None
    if mode is None:
        mode = stat.S_IMODE(old.st_mode) if old else 0o666 & ~umask()
    if follows and is_written_in_place(draft, path):
        shutil.copyfile(draft, path)
        sync(path)
        with suppress(OSError):
            path.chmod(mode)
        return
    # Some file systems have no modes.
    with suppress(OSError):
        draft.chmod(mode)
    os.replace(draft, os.path.realpath(path) if follows else path)


def sync(path: Path) -> None:
    """Waits until a file, or the list of a directory, is on the disk, where the system can."""
    if not path.is_file() and not (os.name == "posix" and path.is_dir()):
        return
    try:
        descriptor = os.open(path, os.O_RDONLY if os.name == "posix" else os.O_RDWR)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.EACCES, errno.EINVAL, errno.ENOTSUP, errno.EROFS):
            raise


def sync_group(paths: Sequence[Path]) -> None:
    """Syncs many files at once, so that they share the commits of the file system's journal."""
    if len(paths) < 8:
        for path in paths:
            sync(path)
        return
    # Rarely needed, and slow to load.
    from concurrent.futures import ThreadPoolExecutor

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(sync, paths))


def sync_names(paths: Iterable[Path]) -> None:
    """Syncs the directories above files, which may be new themselves."""
    whole = {Path(form(path)) for path in paths for form in (os.path.abspath, os.path.realpath)}
    for directory in {above for path in whole for above in path.parents}:
        sync(directory)


def open_draft(path: Path) -> IO[bytes]:
    """A new private file in the directory of ``path``, so that renaming it moves no data."""
    draft = Path(os.path.realpath(path)).with_name(f".rc-node-{uuid.uuid4().hex}.part")
    return open(draft, "xb", opener=lambda name, flags: os.open(name, flags, 0o600))


def _is_same_directory(one: Path, other: Path) -> bool:
    """Whether two paths are one directory, as at two mount points. ``one`` may get a file for a moment."""
    with suppress(OSError):
        if one.stat().st_dev == other.stat().st_dev:
            return one.samefile(other)
        # A share or a FUSE view has other numbers at each mount point. A new file shows whether it is the same.
        with open_draft(one / "-") as file:
            probe = Path(file.name)
        try:
            return (other / probe.name).exists()
        finally:
            probe.unlink()
    return False


def second_paths(removed: set[Path], written: Iterable[Path]) -> set[Path]:
    """The removed paths that lead to a written file through another mount point of its directory."""
    directories: dict[str, list[Path]] = {}
    for path in written if removed else ():
        if removed.isdisjoint([path, *path.parents]) and os.path.isfile(path):
            directories.setdefault(path.name, []).append(path.parent)
    return {
        path for path in removed if any(_is_same_directory(it, path.parent) for it in directories.get(path.name, ()))
    }


@contextmanager
def whole_file(path: Path) -> Iterator[IO[bytes]]:
    """A file that appears under its name once it is complete. A device or a pipe is written to."""
    if path.exists() and not path.is_file():
        with open(path, "wb") as stream:
            yield stream
        return
    file = open_draft(path)
    try:
        with file:
            yield file
        sync(Path(file.name))
        place(Path(file.name), path, None)
        sync_names([path])
    finally:
        Path(file.name).unlink(missing_ok=True)


def decoded_name(path: str | list[int]) -> str:
    return path if isinstance(path, str) else os.fsdecode(bytes(path))
