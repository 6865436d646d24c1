"""Keeps the originals of the files that results change, for ``rc-node undo``. The crate ``rc-node-undo`` describes the
format, and the node removes old runs."""

from __future__ import annotations

import errno
import json
import os
import shutil
import stat
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import IO, Any, Literal

from . import _paths
from ._errors import NoNode
from ._files import log

#: The effect of a change on the file that has its path: it loses its name, its content, or neither; or it
#: becomes a backup, which must not get a second name.
ChangeMethod = Literal["unlinks", "backs_up", "overwrites", "preserves"]
_IN_PLACE = ("overwrites", "preserves")

BACKUP_DIR = ".rc-node-backup"
_AGE_SECONDS_MAX = 7 * 86_400
#: A copy leaves so much of the store's disk free if it can, because the node needs that room for its tasks.
_STORE_SPARE_BYTES = 512 << 20
#: A shorter file on another disk is copied into the store, so that its folder gets no further directory.
_COPIED_BYTES_MAX = 1 << 20
_PRUNE_EVERY_BYTES = 64 << 20
#: The originals of a run are worth a warning from one part in this many of their disk.
_NOTABLE_SHARE = 10


def _name(path: _paths.AnyPath) -> str | list[int]:
    raw = os.fsencode(path)
    try:
        return raw.decode()
    except UnicodeError:
        return list(raw)


def _real(directory: _paths.AnyPath) -> str:
    """A directory as the program spells it."""
    real = os.path.realpath(directory)
    return f"\\\\?\\{real}" if os.name == "nt" and not real.startswith("\\\\") else real


def _state(path: str) -> Any:
    if not os.path.lexists(path):
        return "absent"
    found = os.lstat(path)
    mode = stat.S_IMODE(found.st_mode) if os.name == "posix" else None
    if stat.S_ISDIR(found.st_mode):
        return {"directory": {"mode": mode}}
    if stat.S_ISLNK(found.st_mode):
        return {"link": {"target": _name(os.readlink(path))}}
    return {"file": {"bytes": found.st_size, "modified_ns": found.st_mtime_ns, "mode": mode}}


def make_backup_directory(directory: Path, mode: int = 0o777) -> None:
    """Creates the directory for backups, or one below it, and lets git ignore it."""
    directory.mkdir(mode, parents=True, exist_ok=True)
    top = next(each for each in [directory, *directory.parents] if each.name == BACKUP_DIR)
    if any((above / ".git").exists() for above in top.resolve().parents):
        with suppress(OSError):
            (top / ".gitignore").write_text("*\n")


def _copy(path: str, kept: Path, state: dict[str, int]) -> None:
    """Copies a file as it was in a state, with its extended attributes."""
    # The result needs room, too.
    if 2 * state["bytes"] > shutil.disk_usage(kept.parent).free:
        raise OSError("the disk has no room for all of its originals")

    shutil.copyfile(path, kept)
    os.truncate(kept, state["bytes"])
    # FAT refuses some of this.
    with suppress(OSError):
        shutil.copystat(path, kept)
        os.utime(kept, ns=(state["modified_ns"],) * 2)
        kept.chmod(state["mode"] or 0o600)
    _sync(kept)


def _sync(path: Path) -> None:
    """Waits until a file and its name are on the disk. Windows cannot do this for a directory or a read-only file."""
    for each in (path, path.parent):
        with suppress(PermissionError):
            descriptor = os.open(each, os.O_RDONLY if os.name == "posix" else os.O_RDWR)
            try:
                os.fsync(descriptor)
            except OSError as error:
                # Some file systems cannot sync.
                if error.errno not in (errno.EINVAL, errno.ENOTSUP):
                    raise
            finally:
                os.close(descriptor)


def report_lost_originals(data_dir: Path | None) -> None:
    """Says how many originals the node has deleted to make room for a job."""
    with suppress(OSError, NoNode, ValueError):
        record = _paths.data_dir(data_dir) / "undo" / "evicted" / "node"
        taken = record.rename(record.with_name(str(os.getpid())))
        files = sum(int(line.split()[0]) for line in taken.read_text().splitlines())
        taken.unlink()
        log.warning("the disk was full, so %d originals were deleted; their runs can no longer be undone whole", files)


def _link(path: str, kept: Path) -> bool:
    # Android and some file systems have no hard links.
    with suppress(OSError, AttributeError):
        os.link(path, kept)
        return True
    return False


def _remove_run(run: Path) -> None:
    """Removes a run, with the originals that it has kept in the user's folders."""
    with open(run / "journal", "rb") as journal:
        for line in journal:
            with suppress(ValueError, KeyError, TypeError, OSError):
                name = json.loads(line)["before"]["original"]["kept"]
                kept = Path(name if isinstance(name, str) else os.fsdecode(bytes(name)))
                if kept.parent.name == run.name:
                    kept.unlink()
                    kept.parent.rmdir()
    shutil.rmtree(run)


class RunJournal:
    """The changes of one run. Only one thread at a time may use it."""

    def __init__(self, data_dir: Path | None, job: str = "", keeps_originals: bool = True) -> None:
        self._data_dir = data_dir
        self._id = f"py{time.time_ns():x}{os.urandom(4).hex()}"
        self._job = job or self._id
        self._keeps_originals = keeps_originals
        self._turn: ExitStack | None = None
        self._file: IO[bytes] | None = None
        #: The state in which the run has left each path, and its first state if its content is still in the file.
        self._left: dict[str, tuple[Any, Any]] = {}
        self._first_names: dict[tuple[int, int], str] = {}
        self._kept_files = self._kept_bytes = 0
        self._is_whole = True
        self._has_named_space = False

    @property
    def _store(self) -> Path:
        return _paths.data_dir(self._data_dir) / "undo"

    @contextmanager
    def _trying(self) -> Iterator[None]:
        """A result matters more than the way back."""
        try:
            yield
        except (OSError, NoNode) as error:
            if self._is_whole:
                log.warning("this run can no longer be undone whole: %s", error)
            self._is_whole = False

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Holds the lock that all writers of this user share."""
        if self._turn:
            yield
            return
        with ExitStack() as self._turn:
            with self._trying():
                self._store.parent.mkdir(0o700, parents=True, exist_ok=True)
                self._store.mkdir(0o700, exist_ok=True)
                if sys.platform != "win32":
                    import fcntl

                    lock = self._turn.enter_context(open(self._store / "lock", "ab"))
                    fcntl.flock(lock, fcntl.LOCK_EX)
                    # A process that another thread forks meanwhile would keep the lock.
                    self._turn.callback(fcntl.flock, lock, fcntl.LOCK_UN)
            try:
                yield
            finally:
                self._turn = self._file = None

    def _open(self, turn: ExitStack) -> IO[bytes]:
        for directory in (self._id, "writing"):
            (self._store / directory).mkdir(0o700, exist_ok=True)
        file = turn.enter_context((self._store / self._id / "journal").open("ab", 0))
        if not file.tell():
            self._left.clear()
            words = [word.encode(errors="replace").decode() for word in ["python", *sys.argv[:8]]]
            header: dict[str, Any] = {"folder": _name(_real(".")), "job": self._job, "words": words}
            if os.name == "posix":
                header["folder_id"] = {"inode": os.stat(".").st_ino}
            file.write(json.dumps(header).encode())
            self._expire()

        mark = self._store / "writing" / self._id
        mark.touch()
        turn.callback(mark.unlink, missing_ok=True)
        return file

    def _expire(self) -> None:
        """Removes the old runs of Python programs, because a client with a URL may have no node that does.

        The clock may have jumped, so a run that seems old is only marked, and goes when the mark is old, too."""
        limit = time.time() - _AGE_SECONDS_MAX
        # A name has the time at which its run began.
        names = [name for name in os.listdir(self._store) if "py" < name < f"py{int(limit) * 10**9:x}"]
        for run in [self._store / name for name in names]:
            mark = run / "overdue"
            with suppress(OSError, ValueError):
                if (run / "journal").stat().st_mtime >= limit:
                    mark.unlink(missing_ok=True)
                elif not mark.exists():
                    mark.write_text(str(time.time()))
                elif float(mark.read_text()) < limit:
                    _remove_run(run)

    def _append(self, **line: Any) -> None:
        if self._file:
            self._file.write(b"\n" + json.dumps(line).encode())

    @contextmanager
    def change(self, path: _paths.AnyPath, method: ChangeMethod, blob: str | None = None) -> Iterator[None]:
        """Records what the block does to a path, without following a link there. ``blob`` is the new content's hash."""
        real = os.path.join(_real(os.path.dirname(path)), os.path.basename(path))
        if os.path.exists(real) and not (os.path.isfile(real) or os.path.isdir(real) or os.path.islink(real)):
            yield
            return

        with self.writing():
            if method in _IN_PLACE and os.path.isfile(real) and (found := os.lstat(real)).st_nlink > 1:
                # All names of a file that changes in place have one original.
                name = self._first_names.setdefault((found.st_dev, found.st_ino), real)
                real = name if os.path.exists(name) and os.path.samefile(name, real) else real
            is_recorded, first = False, None
            with self._trying():
                is_recorded, first = True, self._record(real, method, blob)
            yield
            if is_recorded:
                with self._trying():
                    self._append(after=(state := _state(real)))
                    self._left[real] = (state, first)

    def _record(self, path: str, method: ChangeMethod, blob: str | None) -> Any:
        """Writes the line before a change. Returns the file's first state if its content stays in it."""
        if self._turn and not self._file:
            self._file = self._open(self._turn)
        now = _state(path)
        left, first = self._left.get(path, (None, None))
        state = first if left == now else now
        original = state and {"state": state, "is_in_place": method in _IN_PLACE}

        is_file = isinstance(state, dict) and "file" in state
        if is_file and method != "preserves":
            found = os.stat(path)
            original.update(kept="", linked=[found.st_dev, found.st_ino] if found.st_nlink > 1 else None)
            original["inode"] = found.st_ino if os.name == "posix" else None
            if self._keeps_originals:
                with self._trying():
                    may_link = method == "unlinks" and state == now and found.st_nlink == 1
                    kept = self._keep(path, state["file"], may_link)
                    original["kept"] = _name(kept)
                    self._warn_of_space(kept.parent)
        self._append(before={"path": _name(path), "original": original, "blob": blob})
        # After a power cut, the first lines are enough to find the run, and with it all its files.
        if self._kept_files == 1 and original and original.get("kept"):
            _sync(self._store / self._id / "journal")
        return state if is_file and method == "preserves" else None

    def _keep(self, path: str, state: dict[str, int], may_link: bool) -> Path:
        in_store = self._store / self._id / str(self._kept_files)
        self._kept_files += 1
        if self._kept_bytes % _PRUNE_EVERY_BYTES + state["bytes"] >= _PRUNE_EVERY_BYTES:
            (self._store / "pruned").unlink(missing_ok=True)
        self._kept_bytes += state["bytes"]

        if may_link and _link(path, in_store):
            return in_store

        is_on_same_disk = os.stat(path).st_dev == self._store.stat().st_dev
        has_room = shutil.disk_usage(self._store).free > 2 * state["bytes"] + _STORE_SPARE_BYTES
        if not is_on_same_disk and (state["bytes"] > _COPIED_BYTES_MAX or not has_room):
            with suppress(OSError):
                on_own_disk = self._directory_beside(path) / in_store.name
                if not (may_link and _link(path, on_own_disk)):
                    _copy(path, on_own_disk, state)
                return on_own_disk

        _copy(path, in_store, state)
        return in_store

    def _warn_of_space(self, directory: Path) -> None:
        if self._has_named_space or self._kept_bytes < _COPIED_BYTES_MAX:
            return
        disk = shutil.disk_usage(directory)
        if self._kept_bytes >= min(disk.free, disk.total // _NOTABLE_SHARE):
            self._has_named_space = True
            log.warning("the originals of this run take much of their disk; to delete them: rc-node undo --forget")

    def _directory_beside(self, path: str) -> Path:
        """Creates the directory for the run's originals on the disk of a file."""
        folder = Path(_real("."))
        if folder not in Path(path).parents or folder.stat().st_dev != os.stat(path).st_dev:
            folder = Path(path).parent
        directory = folder / BACKUP_DIR / ".undo" / self._id
        make_backup_directory(directory, 0o700)
        return directory

    def make_directories(self, directory: Path) -> None:
        if not directory.is_dir():
            self.make_directories(directory.parent)
            with self.change(directory, "preserves"):
                directory.mkdir(exist_ok=True)
