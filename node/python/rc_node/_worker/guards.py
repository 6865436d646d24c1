"""Stands between a call and the device: leads the caller's paths into the copy, and notices what the call looks for in
vain or leaves behind. The caller turns these notes into warnings; see ``_pool/_notes.py``."""

import builtins
import io
import os
import sys
import time

from . import rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, Callable

# The functions of `os` that begin with paths, and the number of these.
_FUNCTIONS = dict.fromkeys(("open", "stat", "lstat", "access", "listdir", "scandir", "chdir", "mkdir", "rmdir"), 1)
_FUNCTIONS.update(remove=1, unlink=1, chmod=1, utime=1, truncate=1, readlink=1, rename=2, replace=2, link=2, symlink=2)
_SYSTEM = tuple(f"/{name}/" for name in ("bin", "dev", "etc", "lib", "lib64", "proc", "run", "sbin", "sys", "usr"))
# A call that misses a file so often, for so long, is waiting for it.
_POLLS, _POLL_SECONDS = 5, 1.0
_LINKS_MAX = 40
_LOOKUPS = ("os", "collections.abc", "_collections_abc", "posixpath")


def absolute(given: "Any", directory: "int | None" = None) -> str:
    """A path, which may start at the descriptor of a directory, with its ``..``; empty if it is unknown."""
    try:
        path = os.fsdecode("." if given is None else given)
        if path.startswith("/"):
            return path
        return os.path.join(os.getcwd() if directory is None or directory < 0 else _path_of(directory), path)
    except (TypeError, ValueError, OSError):
        return ""


def _path_of(descriptor: int) -> str:
    if sys.platform == "darwin":
        f_getpath = 50
        return os.fsdecode(rebuild.imported("fcntl").fcntl(descriptor, f_getpath, bytes(1024)).partition(b"\0")[0])
    return os.readlink(f"/proc/self/fd/{descriptor}")


def resolved(path: str, target_of: "Callable[[str], str]", follows: bool = True) -> str:
    """An absolute path without the links for which ``target_of`` has a target. ``follows`` includes its last name."""
    real, links = "", 0
    todo = path.split("/")[::-1]
    while todo:
        name = todo.pop()
        if name in ("", ".", ".."):
            real = real.rpartition("/")[0] if name == ".." else real
            continue

        target = target_of(f"{real}/{name}") if (todo or follows) and links < _LINKS_MAX else ""
        if target:
            links += 1
            real = "" if target.startswith("/") else real
            todo += target.split("/")[::-1]
        else:
            real += "/" + name
    return real or "/"


class GuardedFunction:
    """Not a function, because ``pathlib`` keeps these in a class."""

    def __init__(self, original: "Any", paths: int, guard: "PathGuard") -> None:
        self.__wrapped__, self._paths, self._guard = original, paths, guard
        self.__name__, self._is_stat = original.__name__, original in (os.stat, os.lstat)
        for supported in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks, os.supports_effective_ids):
            if original in supported:
                supported.add(self)

    def __reduce__(self) -> "Any":
        return rebuild.imported, ("builtins" if self is vars(builtins)["open"] else "os", self.__name__)

    def __call__(self, *args: "Any", **keywords: "Any") -> "Any":
        guard = self._guard
        if not guard.is_on or not args:
            return self.__wrapped__(*args, **keywords)

        # The audit event of `open` lacks the directory.
        path = absolute(args[0], keywords["dir_fd"]) if "dir_fd" in keywords and self._paths == 1 else ""
        if path.startswith(guard.prefix):
            args = (os.fsencode(path) if isinstance(args[0], bytes) else path, *args[1:])
        args = (*map(guard.redirected, args[: self._paths]), *args[self._paths :])
        if self._is_stat:
            # It raises no audit event.
            guard.on_stat(args[0], self.__name__ == "stat" and keywords.get("follow_symlinks", True))
        try:
            return self.__wrapped__(*args, **keywords)
        except OSError as error:
            if not isinstance(error, FileExistsError) and self.__name__ != "readlink" and absolute(args[0]):
                guard.failed(os.path.normpath(absolute(args[0])))
            raise


class PathGuard:
    def __init__(self, prefix: str, on_stat: "Callable[[Any, bool], None]", note: "Callable[[str, str], None]") -> None:
        self.is_on, self.on_stat, self._note = False, on_stat, note
        #: The caller's directories that lead into the copy, each with a slash.
        self.roots: tuple[str, ...] = ()
        #: The files outside the copy that were opened for writing.
        self.strays: set[str] = set()
        self.prefix, self._work = prefix, os.path.dirname(prefix)
        # For a warm process, both are the work directory.
        self._home, self._tmp = (os.environ.get(name) or self._work for name in ("HOME", "TMPDIR"))
        # The device may be the caller's, and have its Python and its work directories below a root.
        own = [self._work, sys.prefix, sys.base_prefix, *map(os.path.realpath, os.listdir(self._work)), *sys.path]
        own += [path for path in (self._home, self._tmp) if os.path.dirname(path) == os.path.dirname(self._work)]
        self.own = tuple(path + "/" for path in own if path)
        #: How often this call has missed each path, and since when.
        self.polls: dict[str, tuple[int, float]] = {}
        # Android has no `link`.
        for name in _FUNCTIONS.keys() & vars(os).keys():
            vars(os)[name] = GuardedFunction(vars(os)[name], _FUNCTIONS[name], self)
        vars(builtins)["open"] = vars(io)["open"] = GuardedFunction(open, 1, self)

    def redirected(self, given: "Any") -> "Any":
        """A path that has come without the prefix: from the code, or from the content of a file."""
        path = os.fspath(given) if isinstance(given, (str, os.PathLike)) else None
        if not isinstance(path, str) or not (path + "/").startswith(self.roots) or (path + "/").startswith(self.own):
            return given
        return given if any(own.startswith(path + "/") for own in self.own) else self.prefix + path

    def failed(self, path: str) -> None:
        if path.startswith(self.prefix + "/"):
            count, since = self.polls.get(path, (0, time.monotonic()))
            self.polls[path] = count + 1, since
            # The project itself may lie in a hidden directory.
            above, dot, rest = path.rpartition("/.")
            if above.startswith(self.prefix) and not os.access(above + dot + rest.partition("/")[0], os.F_OK):
                self._note("hidden", path[len(self.prefix) :])
            if count >= _POLLS and time.monotonic() - since > _POLL_SECONDS:
                self._note("polled", path[len(self.prefix) :])
        elif path.startswith(self._home + "/"):
            self._note("outside", "~" + path[len(self._home) :])
        elif path and not (path + "/").startswith((*_SYSTEM, *self.own)):
            self._note("outside", path)

    def end_call(self, result: bytes) -> None:
        """Notes the files that stay on the device. Temporary and hidden ones count only if the result names them."""
        strays, self.strays, self.polls = self.strays, set(), {}
        for path in strays:
            name = "~" + path[len(self._home) :] if path.startswith(self._home + "/") else path
            is_scratch = (
                name.startswith(("~/tmp", "~/rc-", self._tmp + "/", self._work + "/", *_SYSTEM)) or "/." in name
            )
            if (not is_scratch or os.fsencode(path) in result) and os.access(path, os.F_OK) and os.path.isfile(path):
                self._note("stray", name)


def is_users(frame: "Any", prefix: str) -> bool:
    return bool(frame.f_code.co_filename.startswith(prefix) or frame.f_globals.get("__name__") == "__main__")


def sees_hidden(frame: "Any", name: str) -> bool:
    """Whether the code that lists a directory would use a hidden name in it. Imports and most patterns skip it."""
    while frame:
        module = str(frame.f_globals.get("__name__"))
        if module != __name__ and module.partition(".")[0] not in ("glob", "pathlib"):
            return "importlib" not in module

        known = frame.f_locals
        match = known.get("match") or getattr(known.get("self"), "__dict__", {}).get("match")
        if match:
            return bool(match(name))
        if "pattern" in known:
            pattern = os.path.basename(os.fsdecode(known["pattern"]))
            has_dots = module != "glob" or pattern.startswith(".") or known.get("include_hidden")
            return bool(has_dots and rebuild.imported("fnmatch").fnmatch(name, pattern))
        frame = frame.f_back
    return True


def watch_variables(on_miss: "Callable[[str, Any], None]") -> None:
    """Tells of each environment variable that code misses, with the frame of that code."""

    class WatchedEnvironment(type(os.environ)):  # type: ignore[misc]
        def __getitem__(self, name: str) -> "Any":
            try:
                return super().__getitem__(name)
            except KeyError:
                frame = sys._getframe(1)
                while frame.f_back and frame.f_globals.get("__name__") in _LOOKUPS:
                    frame = frame.f_back
                on_miss(name, frame)
                raise

    os.environ.__class__ = WatchedEnvironment


def watch_hashes(prefix: str, note: "Callable[[str, str], None]") -> None:
    """Notes that the user's own code computes with the hash of a string."""
    original = hash

    def watched(value: object) -> int:
        frame = sys._getframe(1)
        if frame.f_code.co_name != "__hash__" and isinstance(value, (str, bytes)) and is_users(frame, prefix):
            note("hash", "")
        return original(value)

    watched.__module__, watched.__qualname__ = "builtins", "hash"
    vars(builtins)["hash"] = watched
