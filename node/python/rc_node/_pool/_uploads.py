"""Gives the node the code and the files of a project that do not fit into a task, as blobs and directories."""

from __future__ import annotations

import io
import os
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from .. import _inputs
from .._client import Client
from .._results import Json
from .._wire import finish
from .._worker import content
from .._worker.files import BLOB, CLOSED, DATA, MOUNT, PREFIX
from . import _project
from ._project import ProjectFiles

# A larger file that is named as data is not copied for each process, until a call wants to change it.
_COPIED_BYTES_MAX = 64 << 20
# Passing a larger file through memory takes longer than starting a process.
_PASSED_BYTES_MAX = 16 << 20
# If a look for changes in named directories takes longer, the next one waits for this many times as long.
_LOOK_SECONDS, _LOOK_PAUSE = 0.1, 20


def input_fields(entries: Iterable[Json], uses_data: bool) -> Json:
    """The ``in`` and the ``data`` of a payload. With ``uses_data``, files are read-only data, not copies."""
    fields: Json = {}
    for entry in sorted({entry["path"]: entry for entry in entries}.values(), key=lambda entry: entry["path"]):
        fields.setdefault("data" if uses_data or entry.get("directory") else "in", []).append(entry)
    return fields


class ProjectUploads:
    """Stores each thing once, and returns its entry for a payload. Not for several threads at once."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._entries: dict[tuple[Any, ...], Json] = {}
        self._stamps: dict[str, int] = {}
        self._next_look = 0.0
        #: The large files that a task has got.
        self._sent: set[str] = set()

    def forget(self, only_files: bool = False) -> None:
        """Stores things again: the node drops blobs that no open task needs."""
        self._entries = {key: entry for key, entry in self._entries.items() if only_files and key[0] != "file"}

    def blob(self, source: bytes | str) -> Json:
        """Bytes, or the file at a path."""
        log = content.log_stamp(source) if isinstance(source, str) else (0, 0)
        if isinstance(source, str):
            key: tuple[Any, ...] = ("file", source, _project.stamp(source), log)
        else:
            # Python remembers the hash of an object, which is cheaper for each job than a digest.
            key = ("bytes", len(source), hash(source), source[:64])

        if key not in self._entries:
            blob = self._client.put_blob(content.read(str(source)) if any(log) else source)
            self._entries[key] = {"path": f"{DATA}-{blob[:20]}", "blob": blob}
        return self._entries[key]

    def directory(self, name: str, files: Iterable[tuple[str, bytes]], version: object) -> Json:
        """A directory with these names and contents, which are read only for a new ``version``."""
        # Rarely needed, and slow to load.
        import tarfile

        key = ("directory", name, version)
        if key not in self._entries:
            with tempfile.TemporaryFile() as archive:
                with tarfile.open(fileobj=archive, mode="w:") as tar:
                    for path, data in files:
                        member = tarfile.TarInfo(path)
                        member.size = len(data)
                        tar.addfile(member, io.BytesIO(data))
                archive.seek(0)
                entry = finish(self._client._api._upload("/v1/directories", archive))
            self._entries[key] = {**entry, "path": f"{DATA}-{name}"}
        return self._entries[key]

    def files(
        self,
        project: ProjectFiles,
        chosen: list[str],
        changes: Json,
        singles_max: int,
        may_mount: bool,
        has_warm_process: bool = False,
    ) -> list[Json]:
        """Adds some files and the named directories to a process's ``changes``. Large files beyond ``singles_max``
        share a directory.

        A task with other blobs cannot use a warm process, so that gets a file as a part of the call at its first use.
        """
        mounted, large = list(filter(os.path.isdir, project.named)), []
        inside = tuple(top + "/" for top in mounted)
        for path in chosen:
            if not os.path.isfile(path) or os.path.realpath(path) != path or path.startswith(inside):
                continue
            changes.update({above: (CLOSED,) for above in _project.parents(path) if above not in project.entries})
            is_read_only = path in project.read_only and not any(content.log_stamp(path))
            if may_mount and is_read_only and os.path.getsize(path) > _COPIED_BYTES_MAX:
                mounted.append(path)
            elif entry := project.small(path):
                changes[path] = entry
            elif has_warm_process and path not in self._sent and (entry := project.small(path, _PASSED_BYTES_MAX)):
                changes[path] = entry
                self._sent.add(path)
            else:
                large.append(path)

        self._sent.update(large)
        entries = [self.blob(path) for path in large[:singles_max]]
        names = [entry["path"] for entry in entries]
        if rest := large[singles_max:]:
            contents = ((str(number), content.read(path)) for number, path in enumerate(rest))
            stamps = tuple((path, _project.stamp(path), content.log_stamp(path)) for path in rest)
            entries.append(self.directory("files", contents, stamps))
            names += [f"{DATA}-files/{number}" for number in range(len(rest))]

        changes.update({path: (BLOB, name, *project.attributes(path)) for path, name in zip(large, names)})
        changes.update(dict.fromkeys(mounted, (MOUNT,)))
        return [*entries, *self._mounts(mounted)]

    def _mounts(self, paths: list[str]) -> list[Json]:
        """Read-only data, which the node puts at its place in the copy."""
        began = time.monotonic()
        if began >= self._next_look:
            self._stamps = {path: _project.tree_stamp(path) for path in paths if os.path.isdir(path)}
            took = time.monotonic() - began
            self._next_look = began + (took * _LOOK_PAUSE if took > _LOOK_SECONDS else 0)

        options = _inputs.StoreOptions(self._client._wire.address.data, True, is_data=True)
        keys = {path: ("mount", path, self._stamps.get(path) or _project.stamp(path)) for path in paths}
        for path, key in keys.items():
            if key not in self._entries:
                self._entries[key], _ = finish(_inputs.store(self._client._api, Path(path), PREFIX + path, options))
        return [self._entries[key] for key in keys.values()]
