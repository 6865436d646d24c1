"""Does here what a call has done to its copy of the project, by the rules for the results of a command: unseen
content is kept as a backup, and nothing is replaced or removed before all new content is on the disk."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any, NamedTuple

from .._errors import RemoteError
from .._files import open_draft, second_paths, sync, sync_group, sync_names, umask
from .._saver import back_up, decide
from .._undo import BACKUP_DIR, RunJournal
from .._worker import content
from .._worker.files import APPEND, DATABASE, DIRECTORY, FILE, GONE, SYMLINK
from . import _notes, _project

#: The number of calls whose changes were written.
writes = 0
# The stamps of the files whose content comes from this program's calls, and so needs no backup.
_results: dict[str, tuple[int, ...]] = {}
_RESULTS_MAX = 100_000
_BEGAN_NS = time.time_ns()


class FileChange(NamedTuple):
    path: str
    kind: int
    #: The hash of the content that the call has built on; empty for no file, ``None`` if it does not matter.
    base: bytes | None
    #: Of a removed file: whether the call has first replaced it without a look.
    data: Any
    #: These two are ``None`` where writing the content gives the right one.
    mode: int | None
    date: int | None
    #: The call has read the file, and no other program or place can have got its content instead of the results.
    is_seen: bool
    #: The call has put another file into its place, so hard links and open descriptors keep the old content.
    is_unlinked: bool


class WriteConflict(RemoteError):
    """A file is no longer what a call has built its change on."""

    path: str


def write(reported: Sequence[tuple[Any, ...]], journal: RunJournal, backup: bool = True) -> list[str]:
    """Returns the changed paths. Raises ``WriteConflict``, and does nothing, if the call has built on content that has
    changed since."""
    global writes
    changes = [FileChange(*change) for change in reported]
    if not changes:
        return []

    with _project.lock, journal.writing():
        changes = _without_scratch(changes)
        writer = ChangeWriter(changes, journal)
        writer.check()
        writes += 1
        try:
            writer.prepare(backup)
        except BaseException:
            writer.discard()
            raise
        writer.commit()
    return [change.path for change in changes]


def _without_scratch(changes: list[FileChange]) -> list[FileChange]:
    """A call that makes a file and removes it again does not mean one of that name which is older than this program."""
    removed = {change.path for change in changes if change.kind == GONE}
    made = {change.path for change in changes if change.kind != GONE}
    kept = []
    for change in changes:
        is_scratch = change.kind == GONE and change.data and change.path not in made
        is_alone = is_scratch and os.path.dirname(change.path) not in removed
        if is_alone and _is_file(change.path) and os.stat(change.path).st_ctime_ns < _BEGAN_NS:
            _notes.warn("scratch", change.path)
        else:
            kept.append(change)
    return kept


class ChangeWriter:
    def __init__(self, changes: list[FileChange], journal: RunJournal) -> None:
        self._journal = journal
        gone = {Path(change.path): change for change in changes if change.kind == GONE}
        staying = second_paths(set(gone), (Path(change.path) for change in changes if change.kind != GONE))
        self._removed = {change.path: change for path, change in gone.items() if path not in staying}
        self._made = [self._followed(change) for change in changes if change.kind != GONE]
        # The path of a new file may still lead through a link that the call has removed.
        self._touched = [*self._removed.values(), *(each for each in self._made if not self._is_cleared(each.path))]
        self._losses = [each for each in self._touched if each.kind != APPEND and _is_file(each.path)]
        self._drafts: dict[str, Path] = {}
        #: The files that the caller has had, and of which there is no backup.
        self._callers = {each.path for each in self._losses if not _is_spent_result(each)}

    def _is_cleared(self, path: str) -> bool:
        return not self._removed.keys().isdisjoint([path, *_project.parents(path)])

    def _followed(self, change: FileChange) -> FileChange:
        """The call may have written to a link that was not sent."""
        is_through = change.kind in (FILE, DATABASE) and not change.is_unlinked and not self._is_cleared(change.path)
        return change._replace(path=os.path.realpath(change.path)) if is_through else change

    def _lasting(self, path: str) -> Path:
        """The nearest directory above a path that exists and stays."""
        return next(each for each in Path(path).parents if each.is_dir() and not self._is_cleared(str(each)))

    def check(self) -> None:
        for path, _, base, *_ in self._touched:
            if base is not None and base != (content.digest(path) if os.path.isfile(path) else b""):
                text = f"the call has changed {path}, which has changed here meanwhile; none of its files were written"
                error = WriteConflict(text, code="conflict", hint="let each call write its own file, or append to it")
                error.path = path
                raise error

    def prepare(self, backup: bool) -> None:
        """Does all that needs room, and changes none of the caller's files."""
        for change in self._touched:
            is_opened = change.kind in (FILE, APPEND) and not change.is_unlinked and change.mode is None
            is_closed = os.path.isdir(change.path) or not os.access(change.path, os.W_OK)
            if is_opened and is_closed and os.path.exists(change.path):
                # Raises the error that the function would get here.
                open(change.path, "ab").close()

        for change in self._made:
            directory = self._lasting(change.path)
            is_writable = os.access(directory, os.W_OK) and not Path(change.path).is_char_device()
            if change.kind == FILE and (is_writable or not os.path.exists(change.path)):
                with open_draft(directory / "-") as file:
                    self._drafts[change.path] = Path(file.name)
                    file.write(change.data)
        if self._losses:
            sync_group(list(self._drafts.values()))

        for change in self._losses:
            if not backup or change.path not in self._callers or not _needs_backup(change):
                continue
            # A backup beside the file would show up in the program's own listings, and keep a removed directory.
            path, top = Path(change.path), self._lasting(change.path)
            top = Path.cwd() if top.is_relative_to(Path.cwd()) and os.access(".", os.W_OK) else top
            (top / BACKUP_DIR).mkdir(0o700, exist_ok=True)
            kept = back_up(path, top / BACKUP_DIR / path.parent.relative_to(top), is_leaving=change.kind == GONE)
            _notes.warn("backup", str(kept))
            self._callers.remove(change.path)

    def discard(self) -> None:
        for draft in self._drafts.values():
            draft.unlink(missing_ok=True)

    def commit(self) -> None:
        """After a failure the drafts stay, because they may hold the only copy of a moved file."""
        # Some file systems ignore case.
        taken = {change.path.casefold() for change in self._made}
        in_the_way = {path for path in self._removed if taken & {*map(str.casefold, [path, *_project.parents(path)])}}
        for path in sorted(in_the_way, reverse=True):
            with self._journal.change(path, "unlinks"):
                _remove(path)
        for change in self._made:
            with self._recording(change):
                self._make(change)

        if self._losses:
            sync_group([Path(change.path) for change in self._made if change.kind == APPEND])
            sync_names(Path(change.path) for change in self._made)
        for path in sorted(self._removed.keys() - in_the_way, reverse=True):
            with self._journal.change(path, "unlinks"):
                _remove(path)

        if len(_results) > _RESULTS_MAX:
            _results.clear()
        # A directory may become read-only, so its files come first. Some file systems have no modes.
        for change in reversed(self._made):
            if (change.date, change.mode) != (None, None):
                with self._journal.change(os.path.realpath(change.path), "preserves"), suppress(PermissionError):
                    if change.date is not None:
                        os.utime(change.path, ns=(change.date, change.date))
                    if change.mode is not None:
                        os.chmod(change.path, change.mode)
            # A file with a date was moved, and may be the caller's.
            if change.kind == FILE and change.path not in self._callers and change.date is None:
                _results[change.path] = _project.stamp(change.path)

    def _recording(self, change: FileChange) -> AbstractContextManager[None]:
        if change.kind == DIRECTORY:
            self._journal.make_directories(Path(change.path).parent)
        if change.kind == SYMLINK or (change.is_unlinked and change.path in self._drafts):
            return self._journal.change(change.path, "unlinks")
        is_kept = change.kind in (APPEND, DIRECTORY)
        return self._journal.change(os.path.realpath(change.path), "preserves" if is_kept else "overwrites")

    def _make(self, change: FileChange) -> None:
        path, draft = change.path, self._drafts.get(change.path)
        if draft and (change.is_unlinked or not os.path.lexists(path)):
            with suppress(PermissionError):
                draft.chmod(0o666 & ~umask() if change.mode is None else change.mode)
            os.replace(draft, path)
            return

        if change.mode is not None:
            # Others must not see private content for a moment.
            with suppress(FileExistsError):
                os.mkdir(path, 0o700) if change.kind == DIRECTORY else Path(path).touch(0o600, exist_ok=False)
            with suppress(PermissionError):
                os.chmod(path, change.mode | (0o700 if change.kind == DIRECTORY else 0o600))

        if change.kind == DIRECTORY:
            os.makedirs(path, exist_ok=True)
        elif change.kind == SYMLINK:
            _remove(path)
            os.symlink(change.data, path)
        elif change.kind == APPEND:
            with open(path, "ab") as file:
                file.write(change.data)
        else:
            content.write(path, change.data, change.kind == DATABASE)
            if draft:
                sync(Path(path))
                draft.unlink()


def _is_file(path: str) -> bool:
    return os.path.isfile(path) and not os.path.islink(path)


def _is_spent_result(change: FileChange) -> bool:
    """A result that was removed without having been sent may be missing from an archive."""
    return _results.get(change.path) == _project.stamp(change.path) and (change.kind != GONE or bool(change.base))


def _needs_backup(change: FileChange) -> bool:
    size = os.path.getsize(change.path)
    if not size or "/__pycache__/" in change.path:
        return False

    may_remain = not change.is_seen and change.kind == FILE and size <= len(change.data)
    result = "old" if may_remain and change.data.startswith(content.read(change.path)) else "new"
    return decide("old" if change.is_seen else None, "old", result, False) == "back_up"


def _remove(path: str) -> None:
    if os.path.islink(path) or not os.path.isdir(path):
        Path(path).unlink(missing_ok=True)
    elif os.listdir(path):
        _notes.warn("kept", path)
    else:
        os.rmdir(path)
