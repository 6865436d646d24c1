"""Warnings for calls that have done something else than they would in the standard pool, and had no way to tell."""

from __future__ import annotations

import os
import re

from .._files import log
from . import _modules

#: These variables describe this machine, and would mislead programs on another one.
MACHINE = re.compile(r"PATH|HOME|PWD|OLDPWD|TMP|TEMP|TMPDIR|SHELL|LANG|_|(RC|RCNODE|LD|DYLD|XDG|LC)_.*|PYTHON.*")
_KEEPS = 'Executor(warm="1m") keeps a process from call to call'
_TEXTS = {
    "hidden": "a call has looked for {0}, which is hidden and was not sent; to send it: Executor(data=[{0!r}])",
    "unlisted": "a call has listed a directory without its hidden files, such as {0}; "
    "to send them, name them in Executor(data=[…]), or as !NAME in .rcignore",
    "outside": "a call has looked for {0}, which is outside the project and was not sent; "
    "name it in Executor(data=[…]), and give the function its absolute path",
    "stray": "a call has written {0}, which is outside the project and stays on the device; "
    "write below the current directory, or into a temporary directory that the function gets as an argument",
    "polled": "a call keeps looking for {0}, but sees the files as they were when it began; "
    "to stop a call, cancel its future",
    "prefix": "{0} holds a path of the device's copy of the project; give the function relative paths",
    "variable": "a call has looked for the environment variable {0}, which was not sent; "
    "to send it: Executor(env={{{0!r}: …}})",
    "import": "functions see {0} as the import of its module makes it, because a part of it cannot be pickled; "
    "change it in an `initializer=`",
    "remade": "{0} cannot be pickled, so each process runs the statements again that define it; "
    "make other changes to it in an `initializer=`",
    "setting": "the program uses {0}, but such a setting does not reach the devices; repeat it in an `initializer=`",
    "map": "{0} is a writable memory map, of which calls get a read-only copy; let them return their parts",
    "slow": "each submit looks for changes in {0}, which takes long; use `map`, or make an array read-only",
    "assigned": "a call assigns {0}, but later calls may begin with its first value again; " + _KEEPS,
    "generator": "each process draws the same numbers from {0}; give each call its own generator or seed",
    "hash": "hash() of a string is the same in all calls, but not as in this program; "
    "start it with PYTHONHASHSEED=0, or use zlib.crc32",
    "pid": "{0} seems to be named after a process, but processes on devices may have the same id and so replace "
    "each other's files; use uuid.uuid4()",
    "seed": "only the first process continues from {0}(); seed in the function for numbers that repeat",
    "joblib": "{0} has no effect on the cluster: jobs get copies of their arguments, and share no memory",
    "backup": "a call has replaced or removed a file that it may not have seen; the old one is {0}",
    "scratch": "a call has written {0} and removed it again; the file of that name here stays as it was",
    "kept": "a call has removed {0}, which stays here, because it holds files that were not sent",
    "partial": "a program has got {0} without its hidden, ignored or large files; name them in Executor(data=[…])",
    "fault": "{0} gets no more calls of this function: one has raised there, and then succeeded on this device",
    "conflict": "{0} has changed during a call that changed it too, so the call runs again and repeats its output",
    "silent conflict": "{0} has changed during a call that changed it too, so the call runs again",
    "file": "a call needs {0}, so it begins again with that file; to send it at once: Executor(data=[{0!r}])",
    "module": "a call has imported {0} on a device that lacks it, so the call begins again on another one",
    "rerun": "some calls ran again after an attempt on {0}",
    "other output": "a call runs again with different output, which follows from its beginning",
    "suspended": "calls are suspended on {0}: {1}",
    "lost work": "a task {1}",
    "held up": "a call {1}",
    "second try": "a call of {0} has raised an exception on another device, so it is tried again on this one",
}
# Many programs restart calls for these reasons, and behave as with the standard pool.
_ROUTINE = ("silent conflict", "file")
# A program that has ever new reasons has been told enough.
_WARNINGS_MAX = 20

_warned: set[tuple[str, str]] = set()


def _matters(kind: str, subject: str) -> bool:
    """A device notes all that a call misses; most of it is missing here, too."""
    if kind == "variable":
        return subject in os.environ and not MACHINE.fullmatch(subject)
    if kind == "hidden":
        return os.path.isfile(subject) and "/.git/" not in subject
    if kind == "outside":
        path = os.path.expanduser(subject)
        return "/." not in subject and os.path.exists(path) and not _modules.is_installed(os.path.dirname(path))
    return True


def warn(kind: str, subject: str, detail: str = "") -> None:
    if (kind, subject) not in _warned and _matters(kind, subject):
        earlier = sum(each == kind for each, _ in list(_warned))
        if earlier < _WARNINGS_MAX:
            _warned.add((kind, subject))
            (log.info if kind in _ROUTINE else log.warning)("%s", _TEXTS[kind].format(subject, detail))
