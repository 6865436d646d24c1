"""Keeps the originals of the files that results change, for ``rc-node undo``. The crate ``rc-node-undo`` describes the
format, and the node applies its limits."""

from __future__ import annotations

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

_AGE_SECONDS_MAX = 7 * 86_400
#: Originals take at most one part in this many of their disk.
_DISK_SHARE = 10
_PRUNE_EVERY_BYTES = 64 << 20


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
            file.write(json.dumps({"folder": _name(_real(".")), "job": self._job, "words": words}).encode())
            self._expire()

        mark = self._store / "writing" / self._id
        mark.touch()
        turn.callback(mark.unlink, missing_ok=True)
        return file

    def _expire(self) -> None:
        """Removes the old runs of Python programs, because a client with a URL may have no node that does."""
        limit = f"py{time.time_ns() - _AGE_SECONDS_MAX * 10**9:x}"
        for run in [self._store / name for name in os.listdir(self._store) if "py" < name < limit]:
            with suppress(OSError):
                if (run / "journal").stat().st_mtime < time.time() - _AGE_SECONDS_MAX:
                    shutil.rmtree(run)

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
            if self._keeps_originals:
                with self._trying():
                    may_link = method == "unlinks" and state == now and found.st_nlink == 1
                    original["kept"] = _name(self._keep(path, state["file"], may_link))
        self._append(before={"path": _name(path), "original": original, "blob": blob})
        return state if is_file and method == "preserves" else None

    def _keep(self, path: str, state: dict[str, int], may_link: bool) -> Path:
        disk = shutil.disk_usage(self._store)
        kept = self._store / self._id / str(self._kept_files)
        self._kept_files += 1
        if self._kept_bytes % _PRUNE_EVERY_BYTES + state["bytes"] >= _PRUNE_EVERY_BYTES:
            (self._store / "pruned").unlink(missing_ok=True)
        self._kept_bytes += state["bytes"]

        has_room = self._kept_bytes <= disk.total // _DISK_SHARE
        if may_link and has_room:
            # Android and some file systems have no hard links.
            with suppress(OSError, AttributeError):
                os.link(path, kept)
                return kept
        if not has_room or 2 * state["bytes"] > disk.free:
            raise OSError("the disk has no room for all of its originals")

        shutil.copyfile(path, kept)
        os.truncate(kept, state["bytes"])
        os.utime(kept, ns=(state["modified_ns"],) * 2)
        kept.chmod(state["mode"] or 0o600)
        return kept

    def make_directories(self, directory: Path) -> None:
        if not directory.is_dir():
            self.make_directories(directory.parent)
            with self.change(directory, "preserves"):
                directory.mkdir(exist_ok=True)
