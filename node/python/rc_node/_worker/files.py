"""The caller's project on a device: a copy below ``PREFIX``, under its absolute path in the caller.

An entry is a tuple that begins with its kind. Files that were not sent are stubs, and directories whose entries were
not all sent are closed. A call that touches one of them is stopped, so that it never computes with missing data.
"""

import os
import stat
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, Callable

#: The directory of the copy, and the beginning of the names of blobs in the work directory.
PREFIX, DATA = "rc-files", "rc-data"
FILE, LINK, STUB, HIDDEN, DIRECTORY, CLOSED, GONE, APPEND = range(8)
_CHANGING = {"os.mkdir", "os.remove", "os.rmdir", "os.truncate", "os.chmod", "os.symlink", "os.system", "os.fork"}
_READING = {"os.rename", "os.link", "sqlite3.connect", "ctypes.dlopen"}
_EVENTS = {"open", "os.listdir", "os.scandir", "os.chdir", "subprocess.Popen", *_CHANGING, *_READING}


class GuardedStat:
    """``os.stat``, which raises no audit event. Not a function, because ``pathlib`` keeps it in a class."""

    def __init__(self, original: "Any", check: "Callable[[Any], None]") -> None:
        self._original, self._check = original, check
        for supported in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks):
            if original in supported:
                supported.add(self)

    def __call__(self, path: "Any", *args: "Any", **keywords: "Any") -> "Any":
        try:
            return self._original(path, *args, **keywords)
        except FileNotFoundError:
            if keywords.get("dir_fd") is None:
                self._check(path)
            raise


class ProjectCopy:
    def __init__(self, want: "Callable[[str], None]") -> None:
        self.home = os.getcwd()
        self.prefix = os.path.join(self.home, PREFIX)
        self.is_changed = False
        self._want, self._lstat = want, os.lstat
        self._entries: dict[str, tuple[Any, ...]] = {}
        self._absent: dict[str, int] = {}
        self._known: dict[str, tuple[int, int, int]] = {}
        #: The files that were opened for writing, and whether only to append.
        self._written: dict[str, bool] = {}
        self._is_watching = False
        os.mkdir(self.prefix)
        if hasattr(sys, "addaudithook"):
            sys.addaudithook(self._audit)
        os.stat, os.lstat = GuardedStat(os.stat, self._missed), GuardedStat(os.lstat, self._missed)

    def update(self, entries: "dict[str, tuple[Any, ...]]", can_ask: bool = True) -> None:
        """Writes the entries that are new to this process. If no caller waits, directories are as they are."""
        self._is_watching = False
        for path in sorted(entries):
            if self._entries.get(path) != entries[path]:
                self._entries[path] = entries[path]
                self._write(path, *(entries[path] if can_ask or entries[path][0] != CLOSED else (DIRECTORY,)))
        self._is_watching = True

    def undo(self) -> None:
        """Restores the entries that have changed, and forgets all other changes."""
        self.update({path: self._entries.pop(path) for path, *_ in self.changes() if path in self._entries})

    def _write(self, path: str, kind: int, content: "Any" = None, mode: int = 0, date_ns: int = 0) -> None:
        here = self.prefix + path
        self._absent.pop(path, None)
        if kind in (STUB, HIDDEN, CLOSED):
            self._absent[path] = kind
        was = self._known.pop(path, (0,))[0]
        if stat.S_ISDIR(was) and kind not in (DIRECTORY, CLOSED):
            __import__("shutil").rmtree(here)
            self._known = {name: about for name, about in self._known.items() if not name.startswith(path + "/")}
        elif was and not stat.S_ISDIR(was) and not (kind == FILE and stat.S_ISREG(was)):
            os.remove(here)
        if kind in (GONE, HIDDEN):
            return
        if kind in (DIRECTORY, CLOSED):
            os.makedirs(here, exist_ok=True)
        elif kind == LINK:
            os.symlink(os.path.join(self.home, content), here)
        else:
            with open(here, "wb") as file:
                try:
                    file.write(content) if kind == FILE else file.truncate(content)
                except OSError:
                    # The task may have a limit for the length of files.
                    if kind == FILE:
                        raise
            # Other programs must fail to read a stub.
            os.chmod(here, mode | 0o600 if kind == FILE else 0o200)
            os.utime(here, ns=(date_ns, date_ns))
        self._known[path] = self._about(here)

    def _about(self, here: str) -> "tuple[int, int, int]":
        about = self._lstat(here)
        return (
            (stat.S_IFDIR, 0, 0) if stat.S_ISDIR(about.st_mode) else (about.st_mode, about.st_size, about.st_mtime_ns)
        )

    def _inside(self, given: "Any") -> str:
        """The caller's name of a path; empty if it is not in the copy."""
        try:
            path = os.path.abspath(os.fsdecode("." if given is None else given))
        except (TypeError, ValueError, OSError):
            return ""
        is_inside = path.startswith(self.prefix + "/") and "/__pycache__" not in path
        return path[len(self.prefix) :] if is_inside else ""

    def _missed(self, given: "Any", is_read: bool = False) -> None:
        """Stops the call if the caller may have a path that is not here. Hidden paths only seem not to exist."""
        path = self._inside(given) if self._is_watching else ""
        if not path or os.access(self.prefix + path, os.F_OK):
            return
        while path not in self._entries and path not in self._known and path != "/":
            if os.path.basename(path).startswith(".") and not is_read:
                return
            path = os.path.dirname(path)
            if self._absent.get(path) == CLOSED or (is_read and self._absent.get(path) == HIDDEN):
                self._want(path)

    def _reads(self, given: "Any") -> None:
        path = self._inside(given)
        if self._absent.get(path) in (STUB, HIDDEN):
            self._want(path)
        self._missed(given, is_read=True)

    def _audit(self, event: str, args: "tuple[Any, ...]") -> None:
        if event not in _EVENTS or not self._is_watching:
            return
        if event == "open":
            self._opens(args[0], args[2])
        elif event in ("os.listdir", "os.scandir"):
            path = self._inside(args[0])
            # A closed directory on `sys.path` has all its modules.
            is_import = args[0] in sys.path and "importlib" in sys._getframe(1).f_code.co_filename
            if self._absent.get(path) == CLOSED and not is_import:
                self._want(path)
            self._missed(args[0])
        elif event == "os.chdir":
            self._missed(args[0])
        else:
            self.is_changed = True
            if event == "subprocess.Popen":
                for word in args[1] if isinstance(args[1], (list, tuple)) else ():
                    if self._absent.get(self._inside(word)) == STUB:
                        self._reads(word)
            elif event in _READING:
                self._reads(args[0])
                moved = self._inside(args[0])
                for path in self._absent if moved else ():
                    if (path + "/").startswith(moved + "/"):
                        self._want(path)
            elif event in ("os.remove", "os.rmdir", "os.mkdir") and args[-1] in (None, -1):
                self._missed(args[0])
                if event == "os.remove":
                    self._absent.pop(self._inside(args[0]), None)

    def _opens(self, given: "Any", flags: int) -> None:
        path = self._inside(given)
        if not path:
            return
        is_replaced = bool(flags & os.O_TRUNC)
        is_appended = bool(flags & os.O_APPEND and flags & os.O_WRONLY)
        if not is_replaced and not is_appended:
            self._reads(given)
        elif not os.access(os.path.dirname(self.prefix + path), os.F_OK):
            self._missed(given)
        if not flags & (os.O_WRONLY | os.O_RDWR):
            return
        self.is_changed = True
        self._written[path] = is_appended and self._written.get(path, True)
        here, entry = self.prefix + path, self._entries.get(path, (GONE,))
        if is_replaced and self._absent.pop(path, None) == STUB:
            os.chmod(here, entry[2] | 0o600)
        elif entry[0] == LINK and os.path.islink(here):
            # The link leads to read-only data.
            self._is_watching = False
            os.remove(here)
            __import__("shutil").copyfile(os.path.join(self.home, entry[1]), here)
            self._known[path], self._is_watching = self._about(here), True

    def regard_as_complete(self, directory: str) -> None:
        """Lets a call find nothing in a closed directory, instead of stopping it."""
        self._absent.pop(directory, None)

    def take_over(self, cwd: str) -> None:
        """Moves the files that the step before has passed on into the call's directory, over those of the project."""
        self._is_watching = False
        for directory, below, names in os.walk(self.home):
            path = (cwd + directory[len(self.home) :]).rstrip("/")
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
        self._is_watching = True

    def hand_over(self, cwd: str) -> None:
        """Leaves in the work directory what the call's directory has beyond the project, and nothing of the copy."""
        import shutil

        self._is_watching = False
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
            os.remove(name)

    def unsent(self, text: str) -> str:
        """A stub that an error names: compiled code opens files without an audit event."""
        stubs = (path for path, kind in self._absent.items() if kind == STUB)
        is_refusal = "denied" in text or "error number 13" in text
        return next((path for path in stubs if os.path.basename(path) in text), "") if is_refusal else ""

    def changes(self) -> "list[tuple[Any, ...]]":
        """The paths that have changed since the last look, each with its new entry."""
        self._is_watching = self.is_changed = False
        found: dict[str, tuple[int, int, int]] = {}
        waiting = [""]
        while waiting:
            directory = waiting.pop()
            for name in os.listdir(self.prefix + directory):
                path = f"{directory}/{name}"
                found[path] = self._about(self.prefix + path)
                if stat.S_ISDIR(found[path][0]):
                    waiting.append(path)
        changes: list[tuple[Any, ...]] = [(path, GONE) for path in sorted(set(self._known) - set(found), reverse=True)]
        for path, about in sorted(found.items()):
            before = self._known.get(path)
            is_rewritten = self._written.get(path) is False and before is not None and before[1] == about[1]
            if (about != before or is_rewritten) and "/__pycache__" not in path:
                changes += self._change(path, about[0], before[1] if before else 0)
        self._known, self._is_watching = found, True
        # A file may stay open from call to call.
        self._written = {path: True for path, is_appended in self._written.items() if is_appended}
        return changes

    def _change(self, path: str, mode: int, length: int) -> "list[tuple[Any, ...]]":
        here = self.prefix + path
        if stat.S_ISDIR(mode):
            return [(path, DIRECTORY)]
        target = os.readlink(here) if stat.S_ISLNK(mode) else ""
        if target and not target.startswith(os.path.join(self.home, DATA)):
            return [(path, LINK, target.replace(self.prefix, ""))]
        is_stub, is_appended = self._absent.get(path) == STUB, self._written.get(path, False)
        if not os.path.isfile(here):
            return []
        if is_stub:
            os.chmod(here, 0o600)
        with open(here, "rb") as file:
            if is_stub and not is_appended and file.read(1) == b"\0":
                raise OSError(f"another program has changed {path}, which was not sent; name it in `data=`")
            file.seek(length if is_appended else 0)
            content = file.read()
        if is_stub and is_appended:
            os.chmod(here, 0o200)
        elif is_stub:
            del self._absent[path]
        return [(path, APPEND if is_appended else FILE, content, mode & 0o111 if not target else 0)]
