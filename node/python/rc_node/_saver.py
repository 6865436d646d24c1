"""Writes the results of a command by the rules of the command line. Does no input or output with the node."""

from __future__ import annotations

import errno
import filecmp
import hashlib
import os
import re
import shutil
import stat
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import IO

from . import _stored_results
from ._errors import Error, TaskFailed
from ._files import (
    SeenFile,
    database_log,
    decoded_name,
    is_written_in_place,
    log,
    open_draft,
    place,
    second_paths,
    sync,
    sync_group,
    sync_names,
    umask,
)
from ._results import Json, TaskOutcome
from ._undo import BACKUP_DIR, RunJournal, make_backup_directory

_SECOND_NS = 1_000_000_000
# Windows would take such a name for another place, a hidden stream, a shorter name or a device.
_NOT_ON_WINDOWS = re.compile(r'(?is).*[<>:"\\|?*\x00-\x1f].*|.*[. ]|(con|prn|aux|nul|com[1-9]|lpt[1-9]) *(\..*)?')
#: The programs and libraries that every system has for itself.
_SYSTEM = ("/usr/", "/bin/", "/sbin/", "/lib/", "/lib64/", "/nix/store/")


def decide(sent: str | None, here: str | None, result: str, is_edited: bool) -> str:
    """``write``, ``back_up``, ``set_aside`` or ``leave`` for these versions of a file. The command line has the same
    function, and ``tests/cases/results.json`` tests both."""
    if here in (None, result, sent):
        return "write"
    if sent == result:
        return "leave"
    return "set_aside" if sent is not None and is_edited else "back_up"


@dataclass(frozen=True)
class FetchedFile:
    """A result that has not taken its place yet."""

    name: str
    draft: Path
    path: Path
    details: Json
    blob: str | None


def check_name(name: str, names: dict[str, str], is_folder: bool) -> None:
    """The device must not choose a place outside the directory. ``names`` collects the names of one result."""
    parts = PurePosixPath(name).parts
    if not parts or name.startswith("/") or ".." in parts:
        raise Error(f"the device returned {name!r}, which is not below the directory", code="bad_file_name")
    if is_folder and ".git" in map(str.lower, parts):
        raise Error(f"the device returned {name!r}, which belongs to a repository", code="bad_file_name")
    is_odd = os.name == "nt" and any(map(_NOT_ON_WINDOWS.fullmatch, parts))
    if is_odd or names.setdefault(os.path.normcase(name), name) != name:
        why = "Windows does not allow the name, or takes it for that of another result"
        raise Error(f"cannot write {name!r}: {why}", code="bad_file_name")


def _leads_into_system(path: Path) -> bool:
    is_link = path.is_symlink() and os.path.realpath(path).startswith(_SYSTEM)
    return is_link and not os.path.abspath(path).startswith(_SYSTEM)


def _is_harmless(path: Path, target: PurePosixPath, top: Path) -> bool:
    """Later results are written through links, so a device must not plant one that leads to other files."""
    if target.is_absolute():
        return str(target).startswith(_SYSTEM) and ".." not in target.parts and not os.path.isdir(target)
    directory = path.parent.resolve()
    below = directory.relative_to(top.resolve()).parts if directory.is_relative_to(top.resolve()) else ()
    climbs = target.parts.count("..")
    if climbs > len(below) or ".." in target.parts[climbs:]:
        return False
    return climbs < len(below) or not "/".join(target.parts[climbs:]).startswith(".")


def _backup_path(path: Path, content: Path, directory: Path) -> Path:
    digest = hashlib.sha256()
    with open(content, "rb") as file:
        while part := file.read(1 << 18):
            digest.update(part)
    make_backup_directory(directory)
    return directory / f"{path.name[:50]}.{digest.hexdigest()[:12]}~"


def back_up(path: Path, directory: Path, is_leaving: bool = False) -> Path:
    """Keeps the content of a file in a directory. That takes no room if the file is about to be removed."""
    kept = _backup_path(path, path, directory)
    kept.unlink(missing_ok=True)
    if is_leaving:
        # Android and some file systems have no hard links.
        with suppress(OSError, AttributeError):
            os.link(path, kept)
    if not kept.exists():
        # Private until it gets the mode of the file.
        kept.touch(0o600)
        shutil.copy2(path, kept)

    sync(kept)
    sync_names([kept])
    return kept


class FileSaver:
    """Writes the files of one result below a directory. A result replaces only content that the command has seen; other
    content is kept as a backup."""

    def __init__(
        self,
        value: Json,
        directory: Path,
        seen: Mapping[str, SeenFile],
        backup: bool,
        is_folder: bool,
        journal: RunJournal,
        began_ns: int,
    ) -> None:
        #: From before the inputs were read until the command's end was known, by this device's clock.
        self._began_ns, self._ended_ns = began_ns, time.time_ns()
        self._listings: dict[Path, set[str]] = {}
        self._journal = journal
        self._is_folder = is_folder
        self._value, self._directory, self._backup = value, directory, backup
        self._details: Json = value.get("files_details") or {}
        self._seen = seen
        self._names: dict[str, str] = {}
        self._umask = umask()
        self._fetched: list[FetchedFile] = []
        self._written: set[Path] = set()
        self._missing: list[str] = [value["files_limit"]] if value.get("files_limit") else []
        listed = self._details.get("directories", [])
        self._new_directories = [(self._target(decoded_name(entry["path"])), entry) for entry in listed]

    def _target(self, name: str) -> Path:
        check_name(name, self._names, self._is_folder)
        return self._directory.joinpath(*PurePosixPath(name).parts)

    def remove(self) -> None:
        """Keeps aside what a command with ``here`` has removed. Call it first: results may need those names."""
        names = set(map(decoded_name, self._details.get("removed", []))) if self._is_folder else set()
        paths = {self._directory / name: self._seen[name] for name in names if name in self._seen}
        results = [*(name for name, _, _ in self.singles()), *map(decoded_name, self._details.get("replaced", []))]
        staying_files = second_paths(set(paths), (self._directory / name for name in results if name in self._seen))
        for path in sorted(paths.keys() - staying_files, reverse=True):
            sent = paths[path]
            is_behind_link = any(above in paths and above.is_symlink() for above in path.parents)
            # The database here may not have the rows of its log yet.
            is_log = path.name.endswith(("-wal", "-shm")) and os.path.isfile(str(path)[:-4])
            is_ours = os.path.abspath(sent.source) == os.path.abspath(path) and ".git" not in sent.source.parts
            if is_ours and os.path.lexists(path) and not is_behind_link and not is_log:
                with self._noting(path):
                    staying = next(above for above in path.parents if above not in paths)
                    is_on_disk = staying.stat().st_dev == self._directory.stat().st_dev
                    try:
                        self._keep_aside(path, sent, self._directory if is_on_disk else staying)
                    except OSError as error:
                        # A second mount point of the same disk refuses the rename, too.
                        if error.errno != errno.EXDEV:
                            raise
                        self._keep_aside(path, sent, staying)

        # On a disk that ignores case, `docs` exists until `Docs` is removed.
        self._new_directories = [(path, entry) for path, entry in self._new_directories if not path.is_dir()]

    def _keep_aside(self, path: Path, sent: SeenFile, staying: Path) -> None:
        now = path.lstat()
        if stat.S_ISDIR(now.st_mode):
            if os.listdir(path) == [BACKUP_DIR]:
                earlier = staying / BACKUP_DIR / path.relative_to(staying) / f"earlier.{now.st_mtime_ns}"
                earlier.parent.mkdir(parents=True, exist_ok=True)
                os.rename(path / BACKUP_DIR, earlier)
            if any(path.iterdir()):
                log.warning("the command has removed %s, which stays here: it has other files", path)
            else:
                with self._journal.change(path, "unlinks"):
                    path.rmdir()
        elif not path.is_symlink() and (now.st_size, now.st_mtime_ns) != (sent.size, sent.modified_ns):
            self._missing.append(f"the command has removed {path}, which stays here: it was changed after it was sent")
        else:
            directory = staying / BACKUP_DIR / path.parent.relative_to(staying)
            directory.mkdir(0o700, parents=True, exist_ok=True)
            kept = directory / f"{path.name[:50]}~" if path.is_symlink() else _backup_path(path, path, directory)
            with self._journal.change(path, "backs_up"):
                os.replace(path, kept)
                path.unlink(missing_ok=True)
            log.warning("removed %s, and kept it as %s", path, kept)

    def singles(self) -> Iterator[tuple[str, str, Json]]:
        """The name, the blob and the details of each file that is not in the archive."""
        details = self._details.get("files", [])
        for at, entry in enumerate(self._value.get("files") or []):
            usual = {"mode": (0o777 if entry.get("executable") else 0o666) & ~self._umask}
            yield entry["path"], entry["blob"], details[at] if at < len(details) else usual

    @contextmanager
    def _noting(self, path: Path) -> Iterator[None]:
        """One file that cannot be written does not keep the others from it."""
        try:
            yield
        except OSError as error:
            self._missing.append(f"cannot write {path}: {error.strerror}")

    def file(self, name: str, details: Json, blob: str | None = None) -> IO[bytes]:
        """An open file for the content of a result, which takes its place at the ``end``."""
        path = self._target(name)
        with self._noting(path):
            if path.exists() and not path.is_file():
                return open(path, "wb")
            self._journal.make_directories(path.parent)
            file = open_draft(path.parent / "-" if _leads_into_system(path) else path)
            self._fetched.append(FetchedFile(name, Path(file.name), path, details, blob))
            return file
        return open(os.devnull, "wb")

    def close(self) -> None:
        """Removes the results that have not taken their places."""
        for file in self._fetched:
            file.draft.unlink(missing_ok=True)

    def _sent(self, file: FetchedFile) -> SeenFile | None:
        """The file at the result's path, as it went with the command."""
        sent = self._seen.get(file.name)
        return sent if sent and os.path.realpath(sent.source) == os.path.realpath(file.path) else None

    def _action(self, file: FetchedFile) -> str:
        sent = self._sent(file)
        is_unchanged = file.name in self._details.get("unchanged", [])
        longer = (seen for name, seen in self._seen.items() if name.endswith(f"/{file.name}"))
        is_second_name = is_unchanged and file.name in self._seen and self._seen[file.name] in longer
        if is_second_name or not file.path.exists():
            return "leave" if is_second_name else "write"
        if sent is None:
            return decide(None, "new" if filecmp.cmp(file.draft, file.path, False) else "old", "new", False)

        is_same = file.blob is not None and file.blob == sent.blob
        if sent.content is not None and file.draft.stat().st_size == len(sent.content):
            is_same = file.draft.read_bytes() == sent.content
        if is_unchanged or (not self._details and is_same):
            return "leave"

        # A link in a directory may have gone along as a link.
        stamps = [(now.st_size, now.st_mtime_ns) for now in (file.path.stat(), file.path.lstat())]
        is_edited = (sent.size, sent.modified_ns) not in stamps
        result = "old" if is_same else "new"
        here = result if filecmp.cmp(file.draft, file.path, False) else "edit" if is_edited else "old"
        return decide("old", here, result, is_edited)

    def _mode(self, file: FetchedFile) -> int:
        mode: int = file.details["mode"] & 0o777
        if self._details.get("umask") != self._umask:
            mode &= ~self._umask
        if not file.path.exists() or (self._sent(file) and self._details):
            return mode

        # Writing to a file leaves its mode alone. So only an unusual mode can be the command's choice, and it must not
        # show the file to more users.
        old = stat.S_IMODE(file.path.stat().st_mode)
        if mode == 0o666 & ~self._umask:
            return old
        narrowed = old & (mode | (mode & 0o444) >> 2 | 0o700)
        return narrowed | (narrowed & 0o444) >> 2 if mode & 0o100 else narrowed

    def _back_up(self, path: Path, why: str = "") -> None:
        if self._backup and path.stat().st_size:
            kept = back_up(path, path.with_name(BACKUP_DIR))
            log.warning("replaced %s%s; the old one is %s", path, why, kept)

    def _is_other_spelling(self, name: str) -> bool:
        """Whether the disk lists an existing file, or a directory above it, in another case or Unicode form."""
        directory = self._directory
        for part in PurePosixPath(name).parts:
            if part not in self._listings.get(directory, ()):
                self._listings[directory] = set(os.listdir(directory))
            if part not in self._listings[directory]:
                return True
            directory /= part
        return False

    def _commit(self, file: FetchedFile, has_log: bool, date_ns: int | None) -> None:
        path = file.path
        action = self._action(file)
        if action == "leave":
            return
        is_respelled = action == "back_up" and self._is_folder and self._is_other_spelling(file.name)
        if action == "set_aside" or has_log or is_respelled:
            kept = _backup_path(path, file.draft, path.with_name(BACKUP_DIR))
            place(file.draft, kept, self._mode(file))
            sync_names([kept])
            why = "belongs to a database that may be open here" if has_log else "was changed here after it was sent"
            if is_respelled:
                why = "stays: this disk has it in another spelling, which the device takes for another file"
            self._missing.append(f"{path} {why}, so the result is in {kept}")
            return

        if action == "back_up":
            self._back_up(path, "" if self._sent(file) else ", which the command has not seen")
        # Writing through a link without a target would create the target.
        is_replaced = file.name in self._details.get("replaced", []) and (self._sent(file) or not path.exists())
        follows = not is_replaced and not _leads_into_system(path)
        # The journal may give the file a second name.
        is_in_place = follows and is_written_in_place(file.draft, path)
        target, mode = Path(os.path.realpath(path)) if follows else path, self._mode(file)
        with self._journal.change(target, "overwrites" if is_in_place else "unlinks", file.blob):
            place(file.draft, target, mode, is_in_place)
            self._date(path, file.details, date_ns)
        self._written.add(path)

    def _link(self, path: Path, target: str, is_hard: bool) -> None:
        if is_hard:
            first = self._target(target)
            if {path, first} <= self._written and not first.is_symlink() and not path.is_symlink():
                # Where the file system has no hard links, the copy stays.
                with suppress(OSError):
                    if path.stat().st_nlink == 1 and filecmp.cmp(first, path, False):
                        os.link(first, draft := path.with_name(f".rc-node-link-{os.getpid()}.part"))
                        with self._journal.change(path, "unlinks"):
                            os.replace(draft, path)
        elif not (path.is_symlink() and os.readlink(path) == target):
            self._journal.make_directories(path.parent)
            if not _is_harmless(path, PurePosixPath(target), self._directory):
                self._missing.append(f"refused to make the link {path}: {target} lies outside of the command's files")
                return
            if path.is_file() and not path.is_symlink():
                self._back_up(path)
            with self._journal.change(path, "unlinks"):
                path.unlink(missing_ok=True)
                path.symlink_to(target)
            self._written.add(path)

    def _has_edit(self) -> bool:
        """Whether an input was edited after it was sent."""
        for sent in self._seen.values():
            with suppress(OSError):
                now = sent.source.stat()
                if stat.S_ISREG(now.st_mode) and self._began_ns <= now.st_mtime_ns <= time.time_ns():
                    return True
        return False

    def _written_dates(self) -> dict[str, int]:
        """The times at which the command has written its results, by this device's clock. Ninja notes those dates, and
        builds again if they differ."""
        began, ended = self._details.get("ran_ns", (0, 0))
        dates = {file.name: file.details.get("modified_ns", -1) for file in self._fetched}
        dates = {name: date for name, date in dates.items() if began <= date <= ended}
        if dates and self._has_edit():
            # `make` would take the results for newer than the edit.
            return dict.fromkeys(dates, self._began_ns)
        if not dates or not self._is_folder:
            return {}

        is_clock_right = self._began_ns <= min(dates.values()) and ended <= self._ended_ns
        return dates if is_clock_right else {name: date + self._ended_ns - ended for name, date in dates.items()}

    def _date(self, path: Path, details: Json, date_ns: int | None = None) -> None:
        """Gives a file the date that the command has chosen, as with ``touch -d``, or else ``date_ns``."""
        date = details.get("modified_ns")
        if date is not None and self._details and not self._details["ran_ns"][0] <= date <= self._details["ran_ns"][1]:
            date_ns = date
        if date_ns is not None:
            with suppress(OSError):
                os.utime(path, ns=(date_ns, date_ns))

    def unpack(self, archive: IO[bytes]) -> list[str]:
        """Writes the regular files of an archive; returns their names."""
        # Rarely needed, and slow to load.
        import tarfile

        names = []
        with tarfile.open(fileobj=archive, mode="r:", errors="surrogateescape") as tar:
            for member in tar:
                content = tar.extractfile(member) if member.isreg() else None
                if content is None:
                    continue
                # The end of the header has the fraction of the date.
                archive.seek(member.offset_data - 12)
                fraction = int(archive.read(11).strip(b"\0") or b"0", 8)
                details = {"mode": member.mode, "modified_ns": int(member.mtime) * _SECOND_NS + fraction}
                with content, self.file(member.name, details) as out:
                    shutil.copyfileobj(content, out)
                names.append(member.name)
        return names

    def end(self, result: TaskOutcome) -> None:
        """Puts the results into their places, waits until they are on the disk, and tells what is missing."""
        sync_group([file.draft for file in self._fetched])
        if self._fetched or self._new_directories or self._details.get("links"):
            with self._journal.writing():
                self._write_all()

        self._tell_differences(result)
        if self._missing:
            raise TaskFailed(
                "some files were not written: " + "; ".join(self._missing), code="files_missing", result=result
            )

    def _write_all(self) -> None:
        dates = self._written_dates()
        logged = {file.name for file in self._fetched if database_log(Path(re.sub("-(wal|shm)$", "", str(file.path))))}
        for file in self._fetched:
            with self._noting(file.path):
                self._commit(file, file.name in logged, dates.get(file.name))
        for link in self._details.get("links", []):
            with self._noting(path := self._target(decoded_name(link["path"]))):
                self._link(path, decoded_name(link["target"]), link.get("hard", False))
        for path, details in self._new_directories:
            self._journal.make_directories(path)
            path.chmod(details["mode"] & 0o777 & ~self._umask)
            self._date(path, details)
        sync_names([*self._written, *(path for path, _ in self._new_directories)])

    def _tell_differences(self, result: TaskOutcome) -> None:
        for skipped, kind in _stored_results.skipped_files(self._value):
            if kind == "special":
                log.warning("not fetched: %s", skipped)
            elif not (kind == "link" and self._details.get("links")):
                self._missing.append(skipped)
        for pattern in self._details.get("unmatched", []):
            log.warning("no file of the command matches %r", pattern)
        for name in self._value.get("files_withheld", []):
            log.warning("the command's changes in %s do not come back", name)
        for name in [] if self._is_folder else self._details.get("removed", []):
            log.warning("the command has removed its copy of %s; yours stays", decoded_name(name))

        left = ", ".join(map(decoded_name, self._details.get("left", [])))
        if left and result.status == "completed":
            rescue = f"; to get the files: rc-node workdir get {result.task_id}" * ("workdir_kept" in self._value)
            text = f"not fetched, because nothing in `out` matches: {left}{rescue}"
            # A pattern may stand for optional results; a plain name does not.
            if any(not re.search(r"[*?[{]", out) for out in self._details.get("unmatched", [])):
                self._missing.append(text)
            else:
                log.warning("%s", text)
