"""The files that functions find on a device.

The small files of the script's directory travel at once. Everything else travels when a call names it or touches it,
so the script may lie in a home directory or beside any amount of data. Hidden and ignored files never travel unasked,
unless git tracks them.
"""

from __future__ import annotations

import importlib.util
import os
import pickle
import stat
import sys
import tempfile
import threading
import time
from collections import deque
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from .._errors import Error, RemoteError
from .._undo import BACKUP_DIR
from .._worker import content
from .._worker.files import CLOSED, DIRECTORY, FILE, GONE, HIDDEN, STUB, SYMLINK, WANTED_BYTES_MAX
from .._worker.guards import resolved
from . import _modules, _packages
from ._ignore import IgnoreRules

Entry = tuple[Any, ...]

#: A larger file is a blob of its own, which stays on the devices.
SMALL_BYTES_MAX = 256 * 1024
# Each process writes this many entries and bytes, unless a call has needed more.
_ENTRIES, _BYTES = 200, 1 << 20
_GROWTH_MAX = 64
_TREE_ENTRIES_MAX = 20_000
# File systems round dates, so a path that is this young may change again without a new date.
_SETTLED_NS = 50_000_000

#: Held while the changes of a call are written, and while files are read for a device.
lock = threading.RLock()


def stamp(path: str) -> tuple[int, ...]:
    try:
        about = os.stat(path)
    except OSError:
        return (0,)
    return about.st_ctime_ns, about.st_mtime_ns, about.st_size


def tree_stamp(top: str) -> int:
    """Changes with anything below a directory."""
    return hash(tuple(stamp(f"{directory}/{name}") for directory, _, names in os.walk(top) for name in [".", *names]))


def _length(path: str) -> int:
    return os.path.getsize(path) + content.log_stamp(path)[0]


def parents(path: str) -> list[str]:
    parent = os.path.dirname(path)
    return [] if parent == os.path.dirname(parent) else [parent, *parents(parent)]


def _is_crowded(directory: str) -> bool:
    """Whether a directory holds much that has nothing to do with a script in it."""
    places = (os.path.expanduser("~"), tempfile.gettempdir())
    return any((place + "/").startswith(directory.rstrip("/") + "/") for place in places)


def import_path() -> list[str]:
    """The directories from which the user's own modules are imported."""
    listed = [os.path.abspath(path) for path in sys.path if isinstance(path, str)]
    modules = _modules.own_modules().items()
    found = [_modules.root_of(name, path) for name, module in modules for path in _modules.locations(module)]
    paths = dict.fromkeys([*listed, *filter(None, found)])
    return [path for path in paths if os.path.isdir(path) and not _modules.is_installed(path)]


class ProjectFiles:
    """Not for several threads at once. ``named`` are paths that travel although they are large, hidden or ignored. A
    project that ``is_minimal`` has only the needed modules, and no dates: it is the same in each run. One that
    ``is_wide`` also has the directories next to that of the script. Calls that ``can_ask`` for files also see the
    hidden ones that git tracks."""

    def __init__(
        self, named: Iterable[str], is_minimal: bool = False, is_wide: bool = False, can_ask: bool = False
    ) -> None:
        if os.name == "nt":
            hint = "run this program under WSL, or send a script with `Client.run`"
            raise Error("functions cannot be sent from Windows", code="not_supported", hint=hint)
        self.cwd, self._given, self._is_minimal = os.getcwd(), list(named), is_minimal
        self._can_ask = can_ask
        real = dict.fromkeys(map(os.path.realpath, self._given))
        self.named = [path for path in real if real.keys().isdisjoint(parents(path))]
        script = _modules.locations(sys.modules["__main__"])
        self._home = os.path.dirname(script[0]) if script else self.cwd
        if _modules.is_installed(self._home) or os.path.basename(self._home) in ("bin", "Scripts"):
            self._home = self.cwd
        self.path = import_path()
        marked = [
            parent
            for parent in parents(self._home)
            if not _is_crowded(parent)
            and any(os.path.exists(f"{parent}/{mark}") for mark in (".git", "pyproject.toml"))
        ]
        near = [path for path in parents(self._home)[: 2 * is_wide] if path.count("/") > 1 and path[:5] != "/usr/"]
        marked = [*marked[:1], *(path for path in near if not _is_crowded(path))]
        #: Absolute paths below these directories lead into the copy.
        self.roots = list(dict.fromkeys([self._home, self.cwd, *self.path, *marked, *self._given]))
        self._temporary: dict[str, str] = {}
        self.entries: dict[str, Entry] = {}
        #: The large files that all calls get.
        self.large = [path for path in self.named if not os.path.isdir(path)]
        #: The named files that no call has wanted to change.
        self.read_only = set(self.large)
        #: The paths and lengths of the stubs that may travel, by their names.
        self.stubs: dict[str, dict[str, int]] = {}
        #: The paths that the calls of warm processes have changed, each with the number of its last change.
        self._written: dict[str, int] = {}
        #: Grows when those paths are forgotten, because no earlier warm process may then serve a call.
        self.generation = 0
        self._wanted: list[str] = []
        self._sources: dict[str, _modules.SourceFile] = {}
        self._stamps: dict[str, tuple[int, ...]] | None = None
        self._rules, self._tops = IgnoreRules(), set[str]()
        self._base: tuple[dict[str, Entry], bytes] = ({}, b"")
        self._changes: dict[str, Entry] = {}
        #: The targets of links that are neither hidden nor ignored, and of those that are ignored.
        self._shown: set[str] = set()
        self._concealed: set[str] = set()

    def include(self, temporary: dict[str, str]) -> None:
        """Adds temporary files and directories, each with the directory in it that a call has named."""
        if temporary.keys() - self._temporary.keys():
            self._temporary, self._stamps = self._temporary | temporary, None

    def note_written(self, paths: list[str], number: int) -> None:
        """Notes the changes of a warm process. Its copy may differ from now on, even if this program undoes them."""
        self._written.update(dict.fromkeys(paths, number))
        self._stamps = None

    def expect_use_of(self, names: set[str]) -> None:
        """Lists the current directory if it has such a file. Each process would otherwise start just to ask for it."""
        if self.cwd == self._home or _is_crowded(self.cwd):
            return
        with suppress(OSError):
            if any(map(os.path.isfile, names.intersection(os.listdir(self.cwd)))):
                self._wanted, self._stamps = [*self._wanted, self.cwd], None

    def redirected(self) -> tuple[str, ...]:
        """The roots for paths that reach a device without a prefix. ``/tmp`` itself stays the device's."""
        roots = [*self.roots, *self._temporary]
        return tuple(root + "/" for root in roots if root not in ("/", "/tmp", tempfile.gettempdir()))

    def packed(self, sources: Mapping[str, _modules.SourceFile], room: int) -> tuple[bytes, dict[str, Entry]]:
        """An archive of the project, and the entries that have changed since; these take at most ``room`` bytes."""
        is_known = all(self._sources.get(file) is source for file, source in sources.items())
        if is_known and self._stamps is not None and all(stamp(path) == was for path, was in self._stamps.items()):
            return self._base[1], self._changes
        if not is_known:
            self._sources.update(sources)
            self.path = import_path()
        self._scan()
        base = self._base[0]
        paths = {*base, *self.entries, *self._changes}
        now = {path: self.entries.get(path, (GONE,)) for path in sorted(paths)}
        self._changes = {path: entry for path, entry in now.items() if path in self._changes or base.get(path) != entry}
        # A warm process still has what its calls have written, also if this program has undone that.
        for path, number in self._written.items():
            if path in self.entries or not os.path.lexists(path):
                self._changes[path] = (*(*self.entries.get(path, (GONE,)), 0, 0, 0)[:4], number)
        if not self._base[1] or len(pickle.dumps(self._changes, 4)) > room:
            self.generation += bool(self._written)
            self._written.clear()
            self._base, self._changes = (self.entries, pickle.dumps(dict(sorted(self.entries.items())), 4)), {}
        return self._base[1], self._changes

    def _scan(self) -> None:
        began = time.time_ns()
        self.entries, self.stubs, self._rules = {}, {}, IgnoreRules()
        stamps: dict[str, tuple[int, ...]] = {}
        self._stamps = stamps
        self._shown, self._concealed = set(), set()
        for path in self._given:
            self._real(path)

        home = self._real(self._home)
        imports = [self._real(path) for path in self.path]
        packages = [self._real(path) for path in map(os.path.dirname, self._sources) if path not in self.path]
        # A path may have gone since a call asked for it, or have become a link.
        self._wanted = [path for path in self._wanted if os.path.realpath(path) == path and os.path.exists(path)]
        temporary = [self._real(path) for path in self._temporary.values() if os.path.isdir(path)]
        loose = [self._real(path) for path in self._temporary if os.path.isfile(path)]
        asked = [path if os.path.isdir(path) else os.path.dirname(path) for path in reversed(self._wanted)]
        wanted = dict.fromkeys([*asked, *temporary])
        self._tops = {home, self.cwd, *imports, *packages, *temporary}
        for directory in self._tops:
            self.entries.update({path: (CLOSED,) for path in [directory, *parents(directory)] if path != "/"})

        # The neighbours of a link's target are not part of the project.
        inside = tuple(os.path.realpath(root) + "/" for root in [*self.roots, *temporary])
        read = [os.path.dirname(path) for path in self._wanted if os.path.isfile(path) and path.startswith(inside)]
        filled = [path for path in [*read, *packages, *([] if self._is_minimal else [home])] if not _is_crowded(path)]
        growth = min(4 ** len(self._wanted), _GROWTH_MAX)
        self._room = [_ENTRIES * growth, _BYTES * min(growth, 32)]
        todo, seen = deque([*wanted, *filled]), set()
        while todo:
            directory = todo.popleft()
            if directory not in seen and directory not in self.named:
                seen.add(directory)
                is_filled = any((directory + "/").startswith(top + "/") for top in filled)
                todo += self._list(directory, is_filled, directory in wanted or directory in packages)
        for path in loose:
            self._add(path, True)
        for directory in [] if self._is_minimal else imports:
            if self.entries.get(directory, (GONE,))[0] != DIRECTORY:
                for name in self._names(directory):
                    if name.removesuffix(".py").isidentifier() and (name.endswith(".py") or "." not in name):
                        self._add(os.path.join(directory, name), False)
        self.entries.update({path: entry for path in self._wanted if (entry := self.small(path))})
        for file, source in self._sources.items():
            compiled = os.path.basename(importlib.util.cache_from_source(file))
            cache = os.path.join(self._real(os.path.dirname(file)), "__pycache__")
            self.entries.update({self._real(file): (FILE, source.data, 0o644, 0), cache: (DIRECTORY,)})
            self.entries[f"{cache}/{compiled}"] = (FILE, source.bytecode, 0o644, 0)
        inside = tuple(path + "/" for path in self.named)
        self.entries = {path: entry for path, entry in self.entries.items() if not (path + "/").startswith(inside)}
        self.entries.pop("/", None)
        stamps.update({path: stamp(path) for path in self._rules.files})
        if any(0 <= began - each[0] < _SETTLED_NS or began < each[0] < time.time_ns() for each in stamps.values()):
            self._stamps = None

    def _real(self, path: str) -> str:
        """Resolves a path, and adds the links and the directories on its way."""

        def target_of(step: str) -> str:
            if os.path.islink(step):
                self.entries[step] = (SYMLINK, os.readlink(step))
                return str(self.entries[step][1])
            if os.path.isdir(step) and self.entries.get(step, (HIDDEN,)) == (HIDDEN,):
                self.entries[step] = (CLOSED,)
            return ""

        return resolved(path, target_of)

    def _names(self, directory: str) -> list[str]:
        assert self._stamps is not None
        self._stamps[directory] = stamp(directory)
        try:
            names = os.listdir(directory)
        except OSError:
            return []
        is_ours = directory == os.path.dirname(_packages.HERE)
        return sorted(set(names) - {"__pycache__", BACKUP_DIR, *(_modules.OWN_PACKAGES if is_ours else ())})

    def _list(self, directory: str, is_filled: bool, is_needed: bool) -> list[str]:
        """Adds the entries of a directory if they fit; returns the directories in it that are worth listing."""
        names = self._names(directory)
        if not is_needed and (len(names) > self._room[0] or "pyvenv.cfg" in names or "conda-meta" in names):
            return []
        self._room[0] -= len(names)
        self.entries.update({path: (CLOSED,) for path in parents(directory) if path not in self.entries})
        self.entries[directory] = (DIRECTORY, None, self.attributes(directory)[0])
        return [path for name in names if self._add(path := os.path.join(directory, name), is_filled)]

    def _is_hidden(self, path: str, is_directory: bool) -> bool:
        has_dot = os.path.basename(path).startswith(".") and path not in self._shown
        if not has_dot:
            return False
        own = self._rules.verdict(".rcignore", path, is_directory)
        return not (self._can_ask and self._rules.is_tracked(path)) if own is None else own

    def _is_ignored(self, path: str, is_directory: bool) -> bool:
        is_concealed = bool(self._concealed) and not self._concealed.isdisjoint([path, *parents(path)])
        return is_concealed or self._rules.is_ignored(path, is_directory, self._tops)

    def _add_link(self, path: str, is_ignored: bool) -> None:
        """The name of a link decides whether its target may travel."""
        real = self._real(path)
        if not is_ignored:
            self._shown.add(real)
            self._tops.add(real)
        elif not any(os.path.commonpath([real, root]) in (real, root) for root in self.roots):
            self._concealed.add(real)

        if not os.path.islink(real) and self.entries.get(real, (HIDDEN,))[0] in (HIDDEN, CLOSED):
            self._add(real, False)
        if real in self.stubs.get(os.path.basename(real), ()):
            self.stubs.setdefault(os.path.basename(path), {})[real] = _length(real)

    def _add(self, path: str, is_filled: bool) -> bool:
        """Adds one entry; returns whether it is a directory to fill."""
        assert self._stamps is not None
        try:
            about = os.lstat(path)
        except OSError:
            return False
        is_link = stat.S_ISLNK(about.st_mode)
        is_directory = os.path.isdir(path) if is_link else stat.S_ISDIR(about.st_mode)
        if content.is_log(path):
            self._stamps.update({path: stamp(path)} if path.endswith("-wal") else {})
            return False
        if self._is_hidden(path, is_directory):
            self.entries.setdefault(path, (HIDDEN,))
            return False
        is_ignored = self._is_ignored(path, is_directory)
        is_filled = is_filled and not is_ignored
        if is_link:
            self._add_link(path, is_ignored)
            return False
        if is_directory:
            self.entries.setdefault(path, (CLOSED,))
            # Otherwise the import would take it for a package without that file.
            if self.entries[path] == (CLOSED,) and os.path.isfile(f"{path}/__init__.py"):
                self.entries.setdefault(f"{path}/__init__.py", (STUB, 0, 0o644, 0))
            # Directories such as `.github` would use up the room.
            has_dot = os.path.basename(path).startswith(".")
            return is_filled and (not has_dot or self._rules.verdict(".rcignore", path, True) is False)
        if stat.S_ISREG(about.st_mode):
            self._stamps[path] = about.st_ctime_ns, about.st_mtime_ns, about.st_size
            entry = self.small(path) if is_filled and about.st_size <= self._room[1] else None
            self._room[1] -= about.st_size if entry else 0
            date = 0 if self._is_minimal else about.st_mtime_ns
            self.entries[path] = entry or (STUB, about.st_size, about.st_mode & 0o777, date)
            if entry is None and not is_ignored and path not in self._sources:
                self.stubs.setdefault(os.path.basename(path), {})[path] = about.st_size + content.log_stamp(path)[0]
        return False

    def attributes(self, path: str) -> tuple[int, int]:
        """The mode and the date for an entry."""
        with suppress(OSError):
            about = os.stat(path)
            return about.st_mode & 0o777, 0 if self._is_minimal else about.st_mtime_ns
        return 0, 0

    def small(self, path: str, bytes_max: int = SMALL_BYTES_MAX) -> Entry | None:
        """The entry of a small file."""
        with suppress(OSError):
            if os.path.isfile(path) and _length(path) <= bytes_max:
                return FILE, content.read(path), *self.attributes(path)
        return None

    def grant(self, path: str, is_for_all: bool) -> bool:
        """Adds a path that a call has touched, or raises. Returns false for a large file that only this call gets."""
        if path in self.read_only:
            self.read_only.remove(path)
            return True

        is_directory = os.path.isdir(path)
        if self._is_hidden(path, is_directory) and self.entries.get(path) != (CLOSED,):
            raise self.refusal(path, "it is hidden")
        if not is_directory and os.path.exists(path):
            if not path.endswith(".py") and self._is_ignored(path, False):
                raise self.refusal(path, ".gitignore or .rcignore names it")
            if os.path.getsize(path) > WANTED_BYTES_MAX:
                raise self.refusal(path, f"it has more than {WANTED_BYTES_MAX >> 30} GiB")
            # Raises the error that the function would get here.
            if not os.access(path, os.R_OK):
                open(path, "rb").close()
            if _length(path) > SMALL_BYTES_MAX:
                self.large += [path] if is_for_all and path not in self.large else []
                return is_for_all
        self._wanted += [] if path in self._wanted else [path]
        self._stamps = None
        return True

    def _may_travel(self, path: str) -> bool:
        is_readable = os.path.isfile(path) and os.access(path, os.R_OK) and not content.is_log(path)
        return is_readable and not self._is_hidden(path, False) and not self._is_ignored(path, False)

    def grant_tree(self, top: str, bytes_max: int) -> list[str]:
        """Adds the directories below one. Returns their files, unless these are too many or too large."""
        directories: list[str] = []
        files: list[str] = []
        for directory, below, names in os.walk(top):
            below[:] = [name for name in below if not self._is_hidden(f"{directory}/{name}", True)]
            directories.append(directory)
            files += [f"{directory}/{name}" for name in names]
            if len(directories) + len(files) > _TREE_ENTRIES_MAX:
                return []

        self._wanted = list(dict.fromkeys([*self._wanted, *directories]))
        self._stamps = None
        files = [os.path.realpath(path) for path in files if self._may_travel(path)]
        return files if sum(map(_length, files)) <= bytes_max else []

    def next_to(self, files: list[str]) -> list[str]:
        """As many large files again as a call has asked for, from the same directories, so that it restarts rarely."""
        top = os.path.commonpath(files[-2:]) + "/"
        room = sum(map(_length, filter(os.path.isfile, files)))
        taken, found = set(files), []
        for path, size in sorted(stub for alike in self.stubs.values() for stub in alike.items()):
            if path.startswith(top) and path not in taken and SMALL_BYTES_MAX < size <= room and self._may_travel(path):
                found.append(path)
                room -= size
        return found

    @staticmethod
    def refusal(path: str, why: str) -> RemoteError:
        text = f"the call needs {path}, which was not sent to the device: {why}"
        return RemoteError(text, code="input_failed", hint=f"to send it: Executor(data=[{path!r}])")


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: globals().update(lock=threading.RLock()))
