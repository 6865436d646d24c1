"""The caller's project on a device: a copy below ``PREFIX``, under its absolute path in the caller.

An entry is a tuple that begins with its kind. Files that were not sent are stubs, and directories whose entries were
not all sent are closed. A call that touches one of them is stopped, so that it never computes with missing data.

The changes of a call go back as the tuples that ``_pool._changes.FileChange`` describes.
"""

import os
import stat
import sys
from time import time

from . import content, effects
from .guards import PathGuard, absolute, resolved, sees_hidden

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, Callable

#: The directory of the copy, and the beginning of the names of blobs in the work directory.
PREFIX, DATA = "rc-files", "rc-data"
#: A ``BLOB`` is a file whose content is one of these. A ``MOUNT`` is read-only data that the node has put there.
FILE, BLOB, STUB, HIDDEN, DIRECTORY, CLOSED, GONE, APPEND, DATABASE, SYMLINK, MOUNT = range(11)
# These need a file of the call's own, with its mode and its date.
_OWNING = {"os.truncate", "os.chmod", "os.utime", "shutil.copymode", "shutil.copystat"}
_RUNNING = {"subprocess.Popen", "os.system", "os.posix_spawn"}
_CHANGING = {"os.mkdir", "os.remove", "os.rmdir", "os.symlink", "os.rename", "os.link", "os.fork"}
_CHANGING |= {"sqlite3.connect", "ctypes.dlopen", *_OWNING, *_RUNNING}
_EVENTS = {"open", "os.listdir", "os.scandir", "os.chdir", *_CHANGING, *effects.EVENTS}
_NOT_FOUND = ("no such file", "not exist", "n't exist", "not found", "not find", "not open", "to open")
_DATE_ROUNDING_SECONDS = 2
_PATH_BYTES_MAX = 1024
#: The most that a call can ask for at once.
WANTED_BYTES_MAX = 1 << 30


class ProjectCopy:
    def __init__(self, want: "Callable[..., None]", note: "Callable[[str, str], None]" = lambda *_: None) -> None:
        self.home = os.getcwd()
        self.prefix = os.path.join(self.home, PREFIX)
        #: A file may have changed since the last look; and at any time, so that it may still be open.
        self.is_changed = self.was_changed = False
        self._want, self._note, self._lstat = want, note, os.lstat
        self._readlink = os.readlink
        self._entries: dict[str, tuple[Any, ...]] = {}
        self._absent: dict[str, int] = {}
        #: The names that were hidden in each directory.
        self._hidden: dict[str, set[str]] = {}
        #: The mode, the length, the date and the inode of each path at the last look.
        self._known: dict[str, tuple[int, ...]] = {}
        self._mounts: set[str] = set()
        #: The directories that were asked for as a whole, and up to how many bytes; ``None`` if calls cannot ask.
        self.trees: dict[str, int] | None = None
        #: Since the last look: the files that were read as the caller has them, and those whose names were removed.
        self._read: set[str] = set()
        self._unlinked: set[str] = set()
        self._has_run = False
        #: The files that were opened for writing, and whether only to append.
        self._written: dict[str, bool] = {}
        #: The hashes of the files whose changes were reported; ``None`` for those that were removed.
        self._hashes: dict[str, Any] = {}
        #: The paths that calls have read or looked for, and those that this call has replaced without a look.
        self._seen: set[str] = set()
        self._replaced: set[str] = set()
        #: The caller's files that calls have replaced and then removed. The caller may keep them.
        self._scratch: set[str] = set()
        self._databases: set[str] = set()
        self._opened: set[str] = set()
        #: The time of the last look, and the paths that were given a mode since, each with bits that it lacks.
        self._looked = time()
        self._chmodded: dict[str, int] = {}
        self.umask = os.umask(0o077)
        os.umask(self.umask)
        #: The files that each process empties and keeps open, so that it would drop what others have written.
        self.stale: set[str] = set()
        #: The last look has found a change that Python did not make.
        self.has_unexplained = False
        self.effects = effects.EffectWatch(self.prefix)
        os.makedirs(self.prefix, exist_ok=True)
        self.guard = PathGuard(self.prefix, self._stats, note)
        if hasattr(sys, "addaudithook"):
            sys.addaudithook(self._audit)

    def update(self, entries: "dict[str, tuple[Any, ...]]", can_ask: bool = True) -> None:
        """Writes the entries that are new to this process. If no caller waits, directories are as they are."""
        self.guard.is_on = False
        for path in sorted(entries):
            if self._entries.get(path) != entries[path]:
                if entries[path][0] == STUB and not self._written.get(path) and self._is_held(path):
                    # A file that is open already would not be asked for.
                    self._want(path)
                self._entries[path] = entries[path]
                self._write(path, *(entries[path][:4] if can_ask or entries[path][0] != CLOSED else (DIRECTORY,)))
        self.guard.is_on = True

    def restore_scratch(self) -> None:
        """Brings back the files whose names calls have used for scratch. A job says if the caller has removed one."""
        absent = [path for path in self._scratch if path in self._entries and path not in self._known]
        self._scratch = set()
        self.update({path: self._entries.pop(path) for path in absent if os.path.dirname(path) in self._known})

    def undo(self) -> None:
        """Restores the entries that have changed, and forgets all other changes."""
        emptied = self.emptied()
        changed = [path for path, *_ in self.changes()]
        self.update({path: self._entries.pop(path) for path in changed if path in self._entries})
        self.stale.update(emptied)

    def emptied(self) -> "list[str]":
        """The files of the caller that were emptied since the last look, and are still open."""
        return [path for path in self._replaced if path in self._entries and content.is_open(self.prefix + path)]

    def _is_held(self, path: str) -> bool:
        return path in self._databases or (path in self._opened and content.is_open(self.prefix + path))

    def _write(self, path: str, kind: int, data: "Any" = None, mode: int = 0, date_ns: int = 0) -> None:
        here = self.prefix + path
        self._absent.pop(path, None)
        self._hashes.pop(path, None)
        if kind == MOUNT:
            self._mounts.add(path)
            self.guard.own += (os.path.realpath(here) + "/",)
            return
        if kind == BLOB and self._is_held(path):
            kind, data = FILE, content.read(os.path.join(self.home, data))
        if kind in (STUB, HIDDEN, CLOSED):
            self._absent[path] = kind
        if kind == HIDDEN:
            self._hidden.setdefault(os.path.dirname(path), set()).add(os.path.basename(path))
        was = self._known.pop(path, (0,))[0]
        if stat.S_ISDIR(was) and kind not in (DIRECTORY, CLOSED):
            __import__("shutil").rmtree(here)
            self._known = {name: about for name, about in self._known.items() if not name.startswith(path + "/")}
        elif was and not stat.S_ISDIR(was) and not (kind in (FILE, STUB) and stat.S_ISREG(was)):
            # Other files are changed in place, because they may be open.
            os.remove(here)
        elif was and not was & 0o200:
            os.chmod(here, 0o700)
        if kind in (GONE, HIDDEN):
            return
        if kind in (DIRECTORY, CLOSED):
            os.makedirs(here, exist_ok=True)
            if mode:
                os.chmod(here, mode | 0o700)
        elif kind == SYMLINK:
            os.symlink(self.prefix + data if data.startswith("/") else data, here)
        else:
            try:
                if kind == BLOB:
                    content.copy(os.path.join(self.home, data), here)
                else:
                    content.write(here, data if kind == FILE else b"", path in self._databases)
                if kind == STUB:
                    os.truncate(here, data)
            except OSError:
                # The task may have a limit for the length of files. Without a copy, it can still read a blob.
                if kind == FILE:
                    raise
                if kind == BLOB:
                    os.remove(here)
                    os.symlink(os.path.join(self.home, data), here)
                    self._write(path, MOUNT)
                    return
            # Other programs must fail to read a stub.
            os.chmod(here, 0o200 if kind == STUB else mode | 0o600)
            os.utime(here, ns=(date_ns, date_ns))
        self._known[path] = self._about(here)

    def _about(self, here: str) -> "tuple[int, ...]":
        about = self._lstat(here)
        if stat.S_ISDIR(about.st_mode):
            return about.st_mode, 0, 0, 0
        length, date = content.log_stamp(here) if here[len(self.prefix) :] in self._databases else (0, 0)
        return about.st_mode, about.st_size + length, about.st_mtime_ns + date, about.st_ino

    def _target(self, here: str) -> str:
        """The target of a link that the caller has, too; empty for anything else."""
        if not here.startswith(self.prefix) or here[len(self.prefix) :] in self._mounts:
            return ""
        try:
            return self._readlink(here)
        except (OSError, ValueError):
            return ""

    def _inside(self, given: "Any", follows: bool = True) -> str:
        """The caller's name of a path; empty if it is not in the copy."""
        path = resolved(absolute(given), self._target, follows)
        is_inside = path.startswith(self.prefix + "/") and "/__pycache__" not in path
        return path[len(self.prefix) :] if is_inside else ""

    def _stats(self, given: "Any", follows: bool) -> None:
        path = self._inside(given, follows)
        self._seen.add(path)
        self._missed(path)
        # The node may give data as a link. `realpath` only looks for the content.
        is_told = not follows and path in self._mounts and "realpath" not in sys._getframe(2).f_code.co_name
        if is_told and stat.S_ISLNK(self._lstat(self.prefix + path).st_mode):
            self._needs_copy(path)

    def _missed(self, path: str, is_read: bool = False) -> None:
        """Stops the call if the caller may have a path that is not here. Hidden paths only seem not to exist."""
        if not path or not self.guard.is_on or os.access(self.prefix + path, os.F_OK):
            return
        while path not in self._entries and path not in self._known and path != "/":
            if os.path.basename(path).startswith(".") and not is_read:
                return
            path = os.path.dirname(path)
            if self._absent.get(path) == CLOSED or (is_read and self._absent.get(path) == HIDDEN):
                self._want(path)

    def _needs(self, path: str) -> None:
        self._seen.add(path)
        if self._absent.get(path) in (STUB, HIDDEN):
            self._want(path)
        self._missed(path, is_read=True)

    def _needs_copy(self, path: str) -> None:
        if path in self._mounts and not os.path.isdir(self.prefix + path):
            self._want(path)

    def _reads(self, path: str) -> None:
        self._needs(path)
        if path in self._known and os.access(self.prefix + path, os.F_OK):
            is_callers = self._about(self.prefix + path) == self._known[path]
            self._read.update([path] if is_callers else [])

    def _lists(self, path: str) -> None:
        if self._absent.get(path) == CLOSED:
            self._want(path)
        self._missed(path)

    def _note_unlisted(self, directory: str, frame: "Any") -> None:
        for name in sorted(self._hidden.get(directory, ())):
            if self._absent.get(f"{directory}/{name}") == HIDDEN and sees_hidden(frame, name):
                self._note("unlisted", f"{directory}/{name}")
                return

    def _needs_tree(self, top: str, bytes_max: int) -> "list[str]":
        """Asks for all that is below a directory, and returns these paths."""
        below = [path for path in self._entries if (path + "/").startswith(top + "/")]
        lacked = (CLOSED, STUB) if bytes_max else (CLOSED,)
        may_ask = self.trees is not None and self.trees.get(top, -1) < bytes_max
        if may_ask and any(self._absent.get(path) in lacked for path in below):
            self._want(top, bytes_max)
        return below

    def _audit(self, event: str, args: "tuple[Any, ...]") -> None:
        if event not in _EVENTS or not self.guard.is_on:
            return
        if event in _CHANGING:
            self.is_changed = self.was_changed = True

        if event == "open":
            self._opens(args[0], args[2])
        elif event in ("os.listdir", "os.scandir"):
            # A closed directory on `sys.path` has all its modules.
            if args[0] not in sys.path or "importlib" not in sys._getframe(1).f_code.co_filename:
                path = self._inside(absolute(".", args[0]) if isinstance(args[0], int) else args[0])
                self._lists(path)
                self._note_unlisted(path, sys._getframe(1))
        elif event == "os.chdir":
            self._missed(self._inside(args[0]))
        elif event in _RUNNING:
            command = ["sh", "-c", args[0]] if event == "os.system" else args[1]
            self._runs(command, args[2] if event == "subprocess.Popen" else None)
        elif event == "sqlite3.connect":
            self._connects(args[0])
        elif event in _OWNING:
            self._owns(event, *args)
        elif event == "ctypes.dlopen" and args[0]:
            # `import ctypes` opens `None`, which is the program and not the current directory.
            self._needs(self._inside(args[0]))
        elif event in ("os.rename", "os.link"):
            self._moves(event, *(self._inside(absolute(args[at], args[at + 2]), False) for at in (0, 1)))
            if not self._inside(args[1], False):
                self._strays(args[1])
        elif event in ("os.remove", "os.rmdir", "os.mkdir", "os.symlink"):
            path = self._inside(absolute(args[event == "os.symlink"], args[-1]), False)
            (self._lists if event == "os.rmdir" else self._missed)(path)
            if event == "os.remove":
                self._unlinks(path)

        # This comes last, because the call is stopped above before the event has its effect.
        self.effects.audit(event, args)
        if event in _CHANGING and event not in effects.EVENTS and not self._inside(args[0]):
            self.effects.note_outside_write()

    def _strays(self, given: "Any") -> None:
        self.guard.strays.add(absolute(given))
        if absolute(given) not in ("", os.devnull):
            self.effects.note_outside_write()

    def _unlinks(self, path: str) -> None:
        self._needs_copy(path)
        self._written[path] = False
        self._unlinked.add(path)
        if self._absent.get(path) == STUB:
            del self._absent[path]

    def _owns(self, event: str, *args: "Any") -> None:
        path = self._inside(args[0])
        self._needs(path)
        self._needs_copy(path)
        if event == "os.truncate":
            self._reads(path)
            self._written[path] = False
        elif event == "os.chmod":
            self._chmodded.setdefault(path, 0)
        elif "shutil" in event and any((path + "/").startswith(top + "/") for top in self._mounts):
            # A directory that was named as data is read-only only here.
            self._chmodded[self._inside(args[1])] = 0o200

    def _moves(self, event: str, source: str, target: str) -> None:
        is_directory = source and os.path.isdir(self.prefix + source)
        for path in [source, *(self._needs_tree(source, WANTED_BYTES_MAX) if is_directory else ())]:
            self._lists(path)
            self._reads(path)
            self._needs_copy(path)

        is_blind = event == "os.rename" and not is_directory
        self._missed(os.path.dirname(target)) if is_blind else self._lists(target)
        if event == "os.rename" and os.access(self.prefix + source, os.F_OK) and source != target:
            self._replaced.update({target} - self._seen)
            self._unlinks(source)
            self._unlinks(target)

    def _runs(self, command: "Any", directory: "Any") -> None:
        """Asks for the files and directories that a command names, also by a pattern for the shell."""
        import glob

        from .programs import ALL, NAMES, operands

        self._has_run = True
        if isinstance(command, list):
            # `Popen` has copied the caller's list, and goes on with this one.
            command[1:] = map(self.guard.redirected, command[1:])

        for word, need in operands(command, absolute(directory)):
            # The look for a pattern asks for closed directories, which only some calls may do.
            self.guard.is_on = self.trees is not None
            self._missed(os.path.dirname(self._inside(word)))
            found = glob.glob(word) if self._inside(word) and len(word) < _PATH_BYTES_MAX else []
            self.guard.is_on = True

            for top in filter(None, map(self._inside, {word, *found})):
                if self._absent.get(top) == STUB:
                    self._want(top)
                for path in self._needs_tree(top, need) if stat.S_ISDIR(self._known.get(top, (0,))[0]) else [top]:
                    if path in self._absent and need != NAMES:
                        self._note("partial", top)
                    elif need == ALL:
                        self._needs_copy(path)

    def _connects(self, given: "Any") -> None:
        name, options = content.database_name(given)
        path = "" if name in ("", ":memory:") or "mode=memory" in options else self._inside(name)
        if not path:
            return
        self._reads(path)
        is_read_only = "immutable=1" in options or "mode=ro" in options
        if path not in self._mounts or not is_read_only or ("immutable=1" not in options and content.needs_log(name)):
            self._needs_copy(path)
            self._databases.add(path)

    def _opens(self, given: "Any", flags: int) -> None:
        path = self._inside(given)
        if not path:
            if flags & (os.O_WRONLY | os.O_RDWR) and not absolute(given).startswith(self.prefix):
                self._strays(given)
            return
        is_replaced = bool(flags & os.O_TRUNC and not flags & os.O_EXCL)
        is_appended = bool(flags & os.O_APPEND and flags & os.O_WRONLY)
        if not is_replaced and not is_appended:
            (self._needs if flags & os.O_WRONLY else self._reads)(path)
        elif not os.access(os.path.dirname(self.prefix + path), os.F_OK):
            self._missed(path)
        if not flags & (os.O_WRONLY | os.O_RDWR):
            return
        self._needs_copy(path)
        self.is_changed = self.was_changed = True
        self._written[path] = is_appended and self._written.get(path, True)
        self._opened.add(path)
        self.guard.polls.pop(self.prefix + path, None)
        self.stale.discard(path)
        if is_replaced and path not in self._seen:
            self._replaced.add(path)
        if is_replaced and self._absent.pop(path, None) == STUB:
            self._unlock(path)

    def _unlock(self, path: str) -> None:
        """Gives a stub the mode of the caller's file."""
        mode = stat.S_IFREG | self._entries[path][2] | 0o600
        was_on, self.guard.is_on = self.guard.is_on, False
        os.chmod(self.prefix + path, stat.S_IMODE(mode))
        self._known[path], self.guard.is_on = (mode, *self._known.get(path, (0, 0, 0))[1:]), was_on

    def regard_as_complete(self, directory: str) -> None:
        """Lets a call find nothing in a closed directory, instead of stopping it."""
        self._absent.pop(directory, None)

    def take_over(self, cwd: str) -> None:
        """Moves the files that the step before has passed on into the call's directory, over those of the project."""
        self.guard.is_on = False
        for directory, below, names in os.walk(self.home):
            path = (cwd + directory[len(self.home) :]).rstrip("/")
            names += [name for name in below if os.path.islink(f"{directory}/{name}")]
            if directory == self.home:
                below.remove(PREFIX)
                names = [name for name in names if not name.startswith(DATA)]
            os.makedirs(self.prefix + path, exist_ok=True)
            for name in names:
                os.replace(f"{directory}/{name}", f"{self.prefix}{path}/{name}")
                self._absent.pop(f"{path}/{name}", None)
                self._known.pop(f"{path}/{name}", None)
        for name in os.listdir(self.home):
            if name != PREFIX and not name.startswith(DATA):
                __import__("shutil").rmtree(os.path.join(self.home, name))
        self.guard.is_on = True

    def hand_over(self, cwd: str) -> None:
        """Leaves in the work directory what the call's directory has beyond the project, and nothing of the copy."""
        import shutil

        self.guard.is_on = False
        os.chdir(self.home)
        start, own = (self.prefix + cwd).rstrip("/"), [name for name in os.listdir() if name.startswith(DATA)]
        for directory, below, names in os.walk(start):
            below[:] = [name for name in below if name != "__pycache__"]
            for name in [*below, *names]:
                here = f"{directory}/{name}"
                path, about, there = here[len(self.prefix) :], self._about(here), here[len(start) + 1 :]
                if about == self._known.get(path):
                    continue
                if self._absent.get(path) == STUB:
                    raise OSError(f"cannot pass on {there}: it was changed, but its earlier content was not sent")
                if stat.S_ISDIR(about[0]):
                    os.makedirs(there, exist_ok=True)
                else:
                    os.makedirs(os.path.dirname(there) or ".", exist_ok=True)
                    os.replace(here, there)
        shutil.rmtree(self.prefix)
        for name in own:
            # Mounted data cannot be removed, and is no result.
            with __import__("contextlib").suppress(OSError):
                os.remove(name)

    def ask_for_named(self, text: str) -> None:
        """Stops the call if its error names an unsent file: compiled code opens files without an audit event."""
        if "denied" in text or "error number 13" in text:
            for path, kind in self._absent.items():
                if kind == STUB and os.path.basename(path) in text:
                    self._want(path)
        if any(words in text.lower() for words in _NOT_FOUND):
            for word in text.replace("'", " ").replace('"', " ").split():
                if ("/" in word or "." in word.strip(".")) and "\0" not in word:
                    self._missed(self._inside(word.rstrip(".,:;)")))

    def changes(self) -> "list[tuple[Any, ...]]":
        """The changes since the last look."""
        self.guard.is_on = self.is_changed = False
        found = self._look()
        stubs = {self._known.get(path): path for path, kind in self._absent.items() if kind == STUB}
        for path, about in found.items():
            if stubs.get(about, path) != path:
                # A program has moved it.
                self._want(stubs[about])

        # An archive that stays on the device is no way back, and neither is one that a program has made of stubs.
        is_blind = self._has_run or any(map(os.path.exists, self.guard.strays - {os.devnull}))
        read = set() if is_blind else self._read
        seen = (self._databases - self._unlinked) | read
        gone = [path for path in self._known if path not in found or self._has_other_type(path, found[path][0])]
        changes: list[tuple[Any, ...]] = [
            (path, GONE, self._base(path), path in self._replaced, None, None, path in read, True) for path in gone
        ]
        self._scratch.update(self._replaced.intersection(gone))
        dates = {about[2] for about in self._known.values()}
        for path in gone:
            self._hashes[path] = None
            self._absent.pop(path, None)
            del self._known[path]

        try:
            for path, about in sorted(found.items()):
                before = self._known.get(path)
                is_rewritten = self._written.get(path) is False and before is not None and before[1] == about[1]
                if (about != before or is_rewritten or path in self._chmodded) and "/__pycache__" not in path:
                    is_unlinked = path in self._unlinked or (before is not None and before[3] != about[3])
                    attributes = self._attributes(path, about, None if is_unlinked else before, dates)
                    details = (*attributes, path in seen, is_unlinked)
                    changes += [(*change, *details) for change in self._change(path, about[0], before)]
                    if self._known.get(path) != before:
                        found[path] = (self._known[path][0], *about[1:])
            files = {path for path, kind, *_ in changes if kind == FILE}
            self.has_unexplained = bool(files - self._written.keys())
            self.was_changed |= bool(changes)
        finally:
            self._known, self.guard.is_on, self._looked, self._chmodded = found, True, time(), {}
            self._seen, self._replaced = self._seen - self._replaced, set()
            self._read, self._unlinked, self._has_run = set(), set(), False
            # A file may stay open from call to call.
            self._written = {path: True for path, is_appended in self._written.items() if is_appended}
        return changes

    def _look(self) -> "dict[str, tuple[int, ...]]":
        found = {}
        waiting = [""]
        for directory in waiting:
            for name in os.listdir(self.prefix + directory):
                path = f"{directory}/{name}"
                if path not in self._mounts and not content.is_log(self.prefix + path):
                    found[path] = self._about(self.prefix + path)
                    waiting += [path] if stat.S_ISDIR(found[path][0]) else []
        return found

    def _has_other_type(self, path: str, mode: int) -> bool:
        return stat.S_IFMT(mode) != stat.S_IFMT(self._known[path][0])

    def _hash(self, path: str) -> "Any":
        """The hash of a file as this process believes the caller to have it."""
        kind, data, *_ = (*self._entries.get(path, (GONE,)), None)
        if path not in self._hashes and kind in (FILE, BLOB):
            return content.hashed(content.read(os.path.join(self.home, data)) if kind == BLOB else data)
        return self._hashes.get(path)

    def _base(self, path: str) -> "bytes | None":
        if stat.S_ISLNK(self._known.get(path, (0,))[0]) or path in self._replaced or "/__pycache__" in path:
            return None
        hashed, nearest = self._hash(path), path
        if hashed is not None or path in self._hashes:
            return hashed.digest() if hashed else b""
        while nearest not in self._entries and nearest != "/":
            nearest = os.path.dirname(nearest)
        is_missing = self._entries.get(nearest, (CLOSED,))[0] in ((GONE,) if nearest == path else (GONE, DIRECTORY))
        return b"" if is_missing and path not in self._known else None

    def _attributes(self, path: str, about: "Any", before: "Any", dates: "set[int]") -> "tuple[Any, Any]":
        """The mode and the date of a change. A file that is new here may be private in the caller, and the clock of
        this device may be wrong, so only those count that the call has chosen or taken from another file."""
        mode, date = about[0] | self._chmodded.get(path, 0), about[2]
        if stat.S_ISLNK(mode):
            return None, None
        usual = before[0] if before else (0o777 if stat.S_ISDIR(mode) else 0o666) & ~self.umask
        is_now = date not in dates and self._looked - _DATE_ROUNDING_SECONDS < date / 1e9 <= time()
        is_chosen = (mode ^ usual) & 0o777 or path in self._chmodded
        return mode & 0o777 if is_chosen else None, None if is_now or path in self._databases else date or None

    def _change(self, path: str, mode: int, before: "tuple[int, ...] | None") -> "list[tuple[Any, ...]]":
        here = self.prefix + path
        if stat.S_ISDIR(mode):
            return [(path, DIRECTORY, None, None)]
        if self._target(here):
            self._hashes.pop(path, None)
            return [(path, SYMLINK, None, self._target(here).replace(self.prefix, ""))]
        is_stub, is_appended = self._absent.get(path) == STUB, self._written.get(path, False)
        if not os.path.isfile(here):
            return []
        if path in self.stale:
            why = "an import or the initializer keeps it open, and each process would write it from the start"
            raise OSError(f'cannot write {path}: {why}; open it with the mode "a"')
        if is_stub:
            os.chmod(here, 0o600)
        if is_appended:
            with open(here, "rb") as file:
                file.seek(before[1] if before else 0)
                data = file.read()
        else:
            data = content.read(here)
        if is_stub and is_appended:
            os.chmod(here, 0o200)
        elif is_stub and data[:1] == b"\0":
            raise OSError(f"another program has changed {path}, which was not sent; name it in `data=`")
        elif is_stub:
            del self._absent[path]
            self._unlock(path)
        data = content.without_prefix(data, self.prefix)
        if str(os.getpid()) in "".join(c if c.isdigit() else " " for c in os.path.basename(path)).split():
            self._note("pid", path)
        if PREFIX.encode() in data or PREFIX in path:
            self._note("prefix", path)
        if is_appended:
            # Lines of several calls add up. But a call that has found no file may have written a heading.
            base = self._base(path) if before is None and path in self._seen else None
            hashed = self._hash(path) if before else content.hashed(b"")
            if hashed:
                hashed.update(data)
                self._hashes[path] = hashed
            return [(path, APPEND, base, data)]
        base, self._hashes[path] = self._base(path), content.hashed(data)
        if path not in self._databases:
            return [(path, FILE, base, data)]
        # Reading a database may move its log into it.
        is_same = base == self._hashes[path].digest() and path not in self._chmodded
        return [] if is_same else [(path, DATABASE, base, data)]
