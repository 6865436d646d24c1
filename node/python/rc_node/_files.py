"""The files of a command on this side: their modes and dates, and writing them by the rules of the command line. Does
no input or output with the node."""

from __future__ import annotations

import filecmp
import hashlib
import json
import logging
import os
import re
import shutil
import stat
import uuid
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import IO, Callable

from ._errors import Error, TaskFailed
from ._results import Json, TaskOutcome

#: Holds the details of the files in ``env``, where older devices accept them.
_DETAILS = "RCNODE_FILES"
_BACKUP_DIR = ".rc-node-backup"
_SECOND_NS = 1_000_000_000
# Windows would take such a name for another place, a hidden stream, a shorter name or a device.
_NOT_ON_WINDOWS = re.compile(r'(?is).*[<>:"\\|?*\x00-\x1f].*|.*[. ]|(con|prn|aux|nul|com[1-9]|lpt[1-9]) *(\..*)?')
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


def list_files(payload: Json, sent: Sequence[SentFile], is_keyed: bool) -> None:
    """Adds files to a payload. With an idempotency key, the payload must not depend on dates."""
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
    if any(files) or (payload.get("out") and not is_keyed):
        details = {"files": files} if is_keyed else {"files": files, "umask": umask()}
        payload.setdefault("env", {})[_DETAILS] = json.dumps(details)


def _place(draft: Path, path: Path, mode: int | None, follows: bool = True) -> None:
    """Makes a draft the file at ``path``. As with ``>`` in a shell, the file keeps its owner and its other names."""
    old = path.stat() if path.exists() else None
    if mode is None:
        mode = stat.S_IMODE(old.st_mode) if old else 0o666 & ~umask()
    new = draft.stat()
    if old and follows and (old.st_nlink > 1 or (old.st_uid, old.st_gid) != (new.st_uid, new.st_gid)):
        shutil.copyfile(draft, path)
        with suppress(OSError):
            path.chmod(mode)
        return
    # Some file systems have no modes.
    with suppress(OSError):
        draft.chmod(mode)
    os.replace(draft, os.path.realpath(path) if follows else path)


@contextmanager
def whole_file(path: Path, commit: Callable[[Path], None] | None = None) -> Iterator[IO[bytes]]:
    """A file that appears under its name once it is complete, or is given to ``commit`` then. A device or a pipe is
    written to."""
    if path.exists() and not path.is_file():
        with open(path, "wb") as stream:
            yield stream
        return
    # In the same directory, so that renaming moves no data.
    draft = Path(os.path.realpath(path)).with_name(f".rc-node-{uuid.uuid4().hex}.part")
    try:
        with open(draft, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            yield file
        if commit:
            commit(draft)
        else:
            _place(draft, path, None)
    finally:
        draft.unlink(missing_ok=True)


def _backup_path(path: Path, content: Path) -> Path:
    digest = hashlib.sha256()
    with open(content, "rb") as file:
        while part := file.read(1 << 18):
            digest.update(part)
    path.with_name(_BACKUP_DIR).mkdir(exist_ok=True)
    return path.with_name(_BACKUP_DIR) / f"{path.name[:50]}.{digest.hexdigest()[:12]}~"


def decoded_name(path: str | list[int]) -> str:
    return path if isinstance(path, str) else os.fsdecode(bytes(path))


class FileSaver:
    """Writes the files of one result below a directory. A result replaces only content that the command has seen; other
    content is kept as a backup."""

    def __init__(self, value: Json, directory: Path, seen: Mapping[str, SeenFile], backup: bool) -> None:
        self._value, self._directory, self._backup = value, directory, backup
        self._details: Json = value.get("files_details") or {}
        self._seen = seen
        self._names: dict[str, str] = {}
        self._umask = umask()
        self._missing: list[str] = [value["files_limit"]] if value.get("files_limit") else []
        listed = [(self._target(decoded_name(entry["path"])), entry) for entry in self._details.get("directories", [])]
        self._new_directories = [(path, entry) for path, entry in listed if not path.exists()]

    def _target(self, name: str) -> Path:
        """Where a file goes; the device must not choose a place outside the directory."""
        parts = PurePosixPath(name).parts
        if not parts or name.startswith("/") or ".." in parts:
            raise Error(f"the device returned {name!r}, which is not below the directory", code="bad_file_name")
        is_odd = os.name == "nt" and any(map(_NOT_ON_WINDOWS.fullmatch, parts))
        if is_odd or self._names.setdefault(os.path.normcase(name), name) != name:
            why = "Windows does not allow the name, or takes it for that of another result"
            raise Error(f"cannot write {name!r}: {why}", code="bad_file_name")
        return self._directory.joinpath(*parts)

    def singles(self) -> Iterator[tuple[str, str, Json]]:
        """The name, the blob and the details of each file that is not in the archive."""
        details = self._details.get("files", [])
        for at, entry in enumerate(self._value.get("files") or []):
            usual = {"mode": (0o777 if entry.get("executable") else 0o666) & ~self._umask}
            yield entry["path"], entry["blob"], details[at] if at < len(details) else usual

    def file(self, name: str, details: Json, blob: str | None = None) -> AbstractContextManager[IO[bytes]]:
        """An open file for the content of a result, which then takes its place."""
        path = self._target(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        return whole_file(path, lambda draft: self._commit(name, draft, path, details, blob))

    def _commit(self, name: str, draft: Path, path: Path, details: Json, blob: str | None) -> None:
        mode, sent = details["mode"] & 0o777, self._seen.get(name)
        if self._details.get("umask") != self._umask:
            mode &= ~self._umask
        old = path.stat() if path.exists() else None
        # Writing through a link without a target would create the target.
        follows = old is not None or name not in self._details.get("replaced", [])
        if old and sent and os.path.realpath(sent.source) == os.path.realpath(path):
            is_same = blob is not None and blob == sent.blob
            if sent.content is not None and draft.stat().st_size == len(sent.content):
                is_same = draft.read_bytes() == sent.content
            is_unchanged = name in self._details.get("unchanged", []) or (not self._details and is_same)
            # A link in a directory went along as a link.
            now = path.lstat() if sent.blob is None and sent.source.is_symlink() else old
            is_edited = (now.st_size, now.st_mtime_ns) != (sent.size, sent.modified_ns)
            if is_unchanged or (is_edited and is_same):
                return
            if is_edited:
                kept = _backup_path(path, draft)
                _place(draft, kept, mode)
                self._missing.append(f"{path} was changed here after it was sent, so the result is in {kept}")
                return
            follows = name not in self._details.get("replaced", [])
            mode = mode if self._details else stat.S_IMODE(old.st_mode)
        elif old:
            if self._backup and old.st_size and not filecmp.cmp(draft, path, shallow=False):
                kept = _backup_path(path, path)
                # Private until it gets the mode of the file.
                kept.unlink(missing_ok=True)
                kept.touch(0o600)
                shutil.copy2(path, kept)
                log.warning("replaced %s, which the command has not seen; the old one is %s", path, kept)
            # Writing to a file leaves its mode alone, so only an unusual one can be the command's choice.
            is_usual = mode == 0o666 & ~self._umask
            mode = stat.S_IMODE(old.st_mode) if is_usual else mode & (old.st_mode | 0o700 | (old.st_mode & 0o044) >> 2)
        _place(draft, path, mode, follows)
        self._date(path, details)

    def _date(self, path: Path, details: Json) -> None:
        """Gives a file the date that the command has chosen. Any other comes from the device's clock."""
        date = details.get("modified_ns")
        if date is not None and self._details and not self._details["ran_ns"][0] <= date <= self._details["ran_ns"][1]:
            with suppress(OSError):
                os.utime(path, ns=(date, date))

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
        """Makes the directories, and tells what is missing."""
        for path, details in self._new_directories:
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(details["mode"] & 0o777 & ~self._umask)
            self._date(path, details)
        for skipped in self._value.get("files_skipped", []):
            log.warning("not fetched: %s", skipped)
        for pattern in self._details.get("unmatched", []):
            log.warning("no file of the command matches %r", pattern)
        if self._missing:
            raise TaskFailed(
                "some files were not written: " + "; ".join(self._missing), code="files_missing", result=result
            )
