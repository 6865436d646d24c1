"""The settings of this interpreter that a forked process would inherit, and that change what functions do."""

from __future__ import annotations

import copyreg
import decimal
import locale
import logging
import os
import re
import signal
import sys
import warnings
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from typing import Any, Callable

from .._worker.rebuild import PACKAGES
from . import _notes

_SECRET = re.compile("KEY|TOKEN|SECRET|PASS|CREDENTIAL|AUTH|URL|URI|DSN", re.IGNORECASE)
_AT_IMPORT = dict(os.environ)
# No other process can get the random seed that this one has.
_HASH_SEED = str(int.from_bytes(os.urandom(4), "big"))
_LEVELS = [(0, "NOTSET"), (10, "DEBUG"), (20, "INFO"), (30, "WARNING"), (40, "ERROR"), (50, "CRITICAL")]
_FILTERS = [("default", "", ("builtins", "DeprecationWarning"), "__main__", 0)] + [
    ("ignore", "", ("builtins", f"{name}Warning"), "", 0)
    for name in ("Deprecation", "PendingDeprecation", "Import", "Resource")
]
# A call sends these to itself. The handlers of the others belong to the main program.
_SIGNAL_NAMES = ("SIGALRM", "SIGVTALRM", "SIGPROF", "SIGUSR1", "SIGUSR2")
_SIGNALS = {name: getattr(signal, name) for name in _SIGNAL_NAMES if hasattr(signal, name)}
_SIGNALLING = {"signal", "alarm", "setitimer", "raise_signal", *_SIGNALS}


def _pattern(part: Any) -> str:
    return getattr(part, "pattern", part) or ""


def hooks(is_own: Callable[[str], bool]) -> list[tuple[set[str], tuple[Any, ...]]]:
    """The calls with which the program has given its own functions and classes to the standard library. Each has the
    words of the code that needs it, or none if all code may."""
    calls: list[tuple[Any, ...]] = [("copyreg", "pickle", entry) for entry in list(copyreg.dispatch_table.items())]
    calls.append(("logging", "setLoggerClass", (logging.getLoggerClass(),)))
    calls.append(("logging", "setLogRecordFactory", (logging.getLogRecordFactory(),)))
    found = [(set[str](), call) for call in calls if is_own(str(getattr(call[2][-1], "__module__", "")))]
    # The public function takes ten times as long.
    for name, handler in zip(_SIGNALS, map(sys.modules["_signal"].getsignal, _SIGNALS.values())):
        if handler not in (None, signal.SIG_DFL):
            found.append((_SIGNALLING, (f"{PACKAGES[1]}.rebuild", "set_handler", (name, handler))))

    pandas = getattr(sys.modules.get("pandas"), "__dict__", {})
    for kind in filter(None, map(pandas.get, ("DataFrame", "Series", "Index"))):
        for name in sorted(vars(kind).keys() & getattr(kind, "_accessors", ())):
            if not getattr(getattr(kind, name), "__module__", "").startswith("pandas."):
                found.append(({name}, ("builtins", "setattr", (kind, name, vars(kind)[name]))))
    return found


def mark() -> list[Any]:
    """Changes with the settings that programs change between calls, and is quick enough for each call."""
    found: list[Any] = [os.getcwd(), dict(getattr(os.environ, "_data", os.environ)), sys.getrecursionlimit()]
    found += [list(sys.path), list(sys.argv), list(warnings.filters), locale.setlocale(locale.LC_ALL)]
    context = decimal.getcontext()
    found += [context.prec, context.rounding, context.Emin, context.Emax, context.traps.copy()]
    with suppress(KeyError, AttributeError):
        found += [sys.modules["numpy"].geterr(), sys.modules["numpy"].get_printoptions()]
    return found


@cache
def _inherited() -> dict[str, str]:
    with suppress(OSError), open("/proc/self/environ", "rb") as file:
        return {
            name: value for name, _, value in (os.fsdecode(part).partition("=") for part in file.read().split(b"\0"))
        }
    return _AT_IMPORT


class InterpreterSettings:
    """The settings at one moment."""

    def __init__(self) -> None:
        self._variables = {name: value for name, value in os.environ.items() if not _notes.MACHINE.fullmatch(name)}
        changed = {name for name, value in self._variables.items() if _inherited().get(name) != value}
        self._always = {"TZ", *(name for name in changed if not _SECRET.search(name))}
        self.mark = mark()
        self.argv = list(sys.argv)
        self.flags = ["-" + "O" * sys.flags.optimize] if sys.flags.optimize else []
        self.at_start = {name: os.environ[name] for name in ["PYTHONHASHSEED"] if name in os.environ}
        #: Functions of the standard library to call on the device, each with its module and its arguments.
        self.calls: list[tuple[str, str, tuple[Any, ...]]] = [
            ("sys", "setrecursionlimit", (sys.getrecursionlimit(),)),
            ("time", "tzset", ()),
        ]
        if hasattr(sys, "get_int_max_str_digits"):
            self.calls.append(("sys", "set_int_max_str_digits", (sys.get_int_max_str_digits(),)))
        for aspect in (locale.LC_COLLATE, locale.LC_MONETARY, locale.LC_NUMERIC, locale.LC_TIME):
            if not locale.setlocale(aspect).startswith("C"):
                self.calls.append(("locale", "setlocale", (aspect, locale.setlocale(aspect))))
        if repr(decimal.getcontext()) != repr(decimal.Context()):
            self.calls.append(("decimal", "setcontext", (decimal.getcontext().copy(),)))
        if "csv" in sys.modules and sys.modules["csv"].field_size_limit() != 128 * 1024:
            self.calls.append(("_csv", "field_size_limit", (sys.modules["csv"].field_size_limit(),)))
        if vars(logging).get("_warnings_showwarning"):
            self.calls.append(("logging", "captureWarnings", (True,)))
        levels = dict(vars(logging)["_levelToName"]).items()
        self.calls += [("logging", "addLevelName", level) for level in levels if level not in _LEVELS]
        #: The filters of `warnings`, with the names of their categories; ``None`` for those that Python begins with.
        self.filters: list[tuple[Any, ...]] | None = [
            (action, _pattern(message), (kind.__module__, kind.__qualname__), _pattern(module), line)
            for action, message, kinds, module, line in list(warnings.filters)
            for kind in (kinds if isinstance(kinds, tuple) else [kinds])
        ]
        self.filters = None if self.filters == _FILTERS else self.filters

        self._numpy: list[tuple[str, str, tuple[Any, ...], dict[str, Any]]] = []
        self._random: Any = None
        # Another thread may be importing it.
        with suppress(KeyError, AttributeError):
            numpy = sys.modules["numpy"]
            printing = {name: value for name, value in numpy.get_printoptions().items() if type(value) in (int, bool)}
            self._numpy = [("numpy", "seterr", (), numpy.geterr()), ("numpy", "set_printoptions", (), printing)]
            generator = sys.modules["numpy.random"].mtrand._rand
            # `seed` drops the sequence with which the generator began.
            if generator._bit_generator._seed_seq is None:
                name, key, *rest = generator.get_state()
                self._random = (name, key.tolist(), *rest)

    def with_seed(self) -> dict[str, str]:
        """The variables with which a process starts, so that strings have the same hashes in all of them."""
        is_chosen = self.at_start.get("PYTHONHASHSEED", "").isdigit()
        return self.at_start if is_chosen else {"PYTHONHASHSEED": _HASH_SEED}

    def late(self, words: set[str], is_first: bool) -> list[tuple[Any, ...]]:
        """Like ``calls``, with keywords, for libraries. Each begins with whether code names the library."""
        calls = list(self._numpy)
        if self._random and "random" in words and "numpy" in words and "seed" not in words:
            if is_first:
                calls.append(("numpy.random", "set_state", (self._random,), {}))
            else:
                # Each process would draw the same numbers.
                _notes.warn("seed", "numpy.random.seed")
        late = [("numpy" in words, *call) for call in calls]
        if words & {"current_process", "parent_process"}:
            late.append((True, f"{PACKAGES[1]}.rebuild", "become_child", (), {}))
        return late

    def named_in(self, data: bytes) -> set[str]:
        """The environment variables whose names are strings in a pickle."""
        return {name for name in self._variables if b"%c%s\x94" % (len(name) & 255, os.fsencode(name)) in data}

    def variables(self, words: Iterable[str]) -> dict[str, str]:
        """The environment variables that code names. Unless they look secret, also those that the program has set,
        those whose prefix code names, such as ``APP_``, and the fields of pydantic's settings."""
        named = {*words, *self._always}
        prefixes = tuple(word.upper() for word in named if word.endswith("_") and word[0] != "_")
        fields = named if "BaseSettings" in named else ()
        implied = {name for name in self._variables if name.startswith(prefixes) or name.lower() in fields}
        named.update(name for name in implied if not _SECRET.search(name))
        return {name: self._variables[name] for name in sorted(self._variables.keys() & named)}


def loggers() -> list[tuple[str, int, bool, bool]]:
    """The loggers that were set up: name, level, whether it propagates, and whether it has handlers."""
    known = [each for each in list(logging.root.manager.loggerDict.values()) if isinstance(each, logging.Logger)]
    described = [("", logging.root.level, True, bool(logging.root.handlers))]
    described += [(each.name, each.level, each.propagate, bool(each.handlers)) for each in known]
    changed = [each for each in described if each[1:] != (0 if each[0] else logging.WARNING, True, False)]
    # A library's `NullHandler` is no reason to load `logging` on the device.
    handlers = [handler for each in changed for handler in logging.getLogger(each[0]).handlers]
    is_plain = all(type(handler) is logging.NullHandler for handler in handlers) and not any(
        each[1] for each in changed
    )
    return [] if is_plain else changed
