"""The picklers of a ``Snapshot``: they note which variables and modules a function or a value needs."""

from __future__ import annotations

import builtins
import io
import logging
import pickle
import re
import sys
import threading
from concurrent.futures import Executor, Future
from contextlib import suppress
from contextvars import Context, ContextVar
from dataclasses import dataclass, field
from types import CodeType, FunctionType, ModuleType
from typing import TYPE_CHECKING, Any

from .._client import Client
from .._worker import rebuild
from .._worker.reduce import ValuePickler, is_named
from .._worker.state import IMPORT, SOURCE
from . import _hidden, _modules, _notes

if TYPE_CHECKING:
    from ._snapshot import Snapshot

#: A module and the name of a variable; or ``IMPORT``, ``MAKE`` or ``SOURCE`` and what it applies to.
Key = tuple[str, str]

NEVER_SENT = (Client, Executor, Future, threading.Thread)
# Objects of these modules link the processes of one machine.
_SHARING = {f"multiprocessing.{name}" for name in ("connection", "heap", "managers", "pool", "queues", "shared_memory")}
_SHARING |= {"multiprocessing.sharedctypes", "multiprocessing.synchronize"}
# Code with one of these globals or words may use any variable of its module.
_DYNAMIC_GLOBALS = {"globals", "eval", "exec"}
_DYNAMIC = {"__main__", "__subclasses__", "get_type_hints", "f_globals"}
#: Stands in a key for the list of a module's variables.
NAMES = "*"
# A larger cache is computed again on the device.
_LIMITED_BYTES_MAX = 1 << 20
_WORDS_BYTES_MAX = 1 << 16
_LOGGER_FIELDS = {*vars(logging.Logger("")), "manager"}
_WORD = re.compile(rb"[\w.-]+")


def words_in(data: bytes) -> set[str]:
    """The words of the strings in a pickle, among others."""
    return {word.decode() for word in _WORD.findall(data[:_WORDS_BYTES_MAX])}


@dataclass(eq=False)
class PickledValue:
    """A segment, a function or arguments."""

    data: bytes = b""
    #: The segments that it refers to, and whether it cannot do without each.
    needs: dict[Key, bool] = field(default_factory=dict)
    words: set[str] = field(default_factory=set)
    #: The variables that its functions assign.
    assigns: set[Key] = field(default_factory=set)
    #: The objects that must live as long as it is used.
    kept: list[Any] = field(default_factory=list)
    #: The segments whose objects it refers to.
    shares: set[Key] = field(default_factory=set)
    #: Tells the segments of one variable apart.
    version: int = 0
    #: The name of a variable's type; empty if the device's import may give the variable any other.
    kind: str = ""
    #: The note for a variable that ``data`` makes anew.
    note: str = ""
    #: Why a variable cannot travel. With ``data``, the device makes it anew if a call needs it.
    refusal: str = ""
    #: No other object can take its place.
    is_unique: bool = False


class DeviceCall:
    """Pickles as the result of a call on the device."""

    def __init__(self, function: Any, *args: Any) -> None:
        self._call = function, args

    def __reduce__(self) -> tuple[Any, ...]:
        return self._call


class SharedMemoryError(pickle.PicklingError):
    """A copy of the object would not do, so neither would the one that an import makes."""


class SegmentTooLong(Exception):
    pass


class LimitedBuffer(io.BytesIO):
    def write(self, data: Any) -> int:
        if self.tell() + len(data) > _LIMITED_BYTES_MAX:
            raise SegmentTooLong
        return super().write(data)


class CallPickler(ValuePickler):
    """Pickles a function or arguments as the standard pool does, and notes the segments that they need."""

    def __init__(self, file: io.BytesIO, snapshot: Snapshot) -> None:
        super().__init__(file)
        self.snapshot, self.made = snapshot, PickledValue(kept=self.classes)

    def is_importable(self, thing: Any) -> bool:
        if not is_named(thing):
            return False
        self.made.needs.update(self.snapshot.module_needs(thing.__module__))
        if self.snapshot.is_by_value(thing.__module__):
            self.made.needs[thing.__module__, thing.__qualname__.partition(".")[0]] = True
        return True

    def _definition(self, thing: Any) -> Any:
        holder = self.snapshot.holder(thing)
        return (rebuild.imported, holder) if holder else super()._definition(thing)

    def _may_need(self, module: str, names: list[str]) -> None:
        for name in names:
            self.made.needs.setdefault((module, name), False)

    def module_of(self, function: FunctionType) -> Any:
        name, module = self.snapshot.namespace(function.__globals__)
        used, assigned, words = _modules.usage(function.__code__)
        self.made.words |= words
        variables = vars(module)
        if self.snapshot.is_by_value(name):
            is_dynamic = words & _DYNAMIC or _DYNAMIC_GLOBALS.intersection(used) or {"sys", "modules"} <= words
            # pandas evaluates the names in strings.
            named = sorted(words & variables.keys()) if words & {"eval", "query"} else []
            self._may_need(name, [NAMES, *variables] if is_dynamic else named)
            self.made.needs.update({(name, each): True for each in used})
            self.made.assigns.update((name, each) for each in assigned)
        added = [each for each in used if each not in variables and _is_added(each)]
        self.made.needs.update({("builtins", each): False for each in added})
        # `import a.b` binds only `a`.
        values = [variables.get(each) for each in used] + [_content(cell) for cell in function.__closure__ or ()]
        packages = [value.__name__ for value in values if type(value) is ModuleType]
        self.made.words.update("pickle" for value in values if value is pickle.load or value is pickle.loads)
        self.made.words.update(packages)
        for package in packages:
            below = [f"{package}.{word}" for word in sorted(words) if f"{package}.{word}" in sys.modules]
            packages += below
            self.made.needs.update({(IMPORT, each): False for each in below if not self.snapshot.is_by_value(each)})
        return module

    def module(self, module: ModuleType) -> Any:
        name = self.snapshot.namespace(vars(module), module)[0]
        self.made.needs.update(self.snapshot.module_needs(name))
        return (rebuild.made_module if self.snapshot.is_by_value(name) else rebuild.imported), (name,)

    def place(self, code: CodeType) -> tuple[Any, ...] | None:
        found = _modules.place(code, code.co_filename)
        if found is None:
            return None
        self.snapshot.segments.setdefault((SOURCE, found[0].key), PickledValue(found[0].packed))
        self.made.needs[SOURCE, found[0].key] = False
        return found[1]

    def instance(self, thing: Any) -> Any:
        if issubclass(type(thing), NEVER_SENT):
            raise pickle.PicklingError(f"cannot pickle {type(thing).__name__!r} object")
        kind = type(thing)
        # As with threads, the lock of a module may exclude only the calls of one process.
        if kind.__module__ in _SHARING and kind.__name__ not in ("Lock", "RLock", "Namespace", "RemoteError"):
            why = "it works only among the processes of one machine; let the calls return their parts instead"
            raise SharedMemoryError(f"cannot send a {kind.__name__} of multiprocessing: {why}")
        if _is_shared_array(thing):
            _notes.warn("map", str(getattr(thing, "filename", None) or "an array"))
            return rebuild.read_only, (thing.copy("K"),)
        holder = self.snapshot.holder(thing)
        reduced: Any = NotImplemented
        if holder is not None:
            self.made.needs.update(self.snapshot.module_needs(holder[0]))
            reduced = rebuild.imported, holder
        elif issubclass(kind, logging.Logger) and self.snapshot.is_own(kind.__module__):
            added = {name: part for name, part in vars(thing).items() if name not in _LOGGER_FIELDS}
            return rebuild.make_logger, (thing.name, kind), added
        return _context_variable(thing, reduced) if kind is ContextVar else reduced


class PathPickler(CallPickler):
    """Also marks the paths into the project. That is slower, because it looks at each object."""

    def persistent_id(self, thing: Any) -> Any:
        if type(thing) is str and thing[:1] == "/" and self.snapshot.is_inside(thing):
            return "path", thing.encode("utf-8", "surrogatepass")
        return None


class SegmentPickler(PathPickler):
    """Pickles a variable."""

    _globals: Any = None

    def is_importable(self, thing: Any) -> bool:
        return not self.snapshot.is_by_value(getattr(thing, "__module__", "")) and super().is_importable(thing)

    def module(self, module: ModuleType) -> Any:
        reduced = super().module(module)
        if reduced[0] is rebuild.made_module and module is not self._globals:
            self._may_need(reduced[1][0], [NAMES, *vars(module)])
        return reduced

    def module_of(self, function: FunctionType) -> Any:
        self._globals = super().module_of(function)
        return self._globals

    def persistent_id(self, thing: Any) -> Any:
        number = id(thing)
        if number in self.snapshot.shared:
            key, index = self.snapshot.shared[number]
            self.made.needs.setdefault(key, False)
            self.made.shares.add(key)
            return "shared", *key, index
        if number in self.snapshot.held and self.snapshot.is_held(thing):
            key = self.snapshot.held[number][0]
            self.made.needs.update(self.snapshot.module_needs(key[0]))
            return "held", *key, type(thing)
        if thing is self.snapshot.script:
            # `pydantic.validate_call` keeps the globals, to look up annotations.
            self._may_need("__main__", [name for name, value in thing.items() if isinstance(value, type)])
            return ("script",)
        return super().persistent_id(thing) if type(thing) is str else None


class ForkPickler(SegmentPickler):
    """Pickles a variable, and copies the objects of the user's classes as a fork does: without their hooks."""

    def __init__(self, file: io.BytesIO, snapshot: Snapshot) -> None:
        super().__init__(file, snapshot)
        self.bases: dict[type, type | None] = {}

    def instance(self, thing: Any) -> Any:
        reduced, kind = super().instance(thing), type(thing)
        if reduced is not NotImplemented:
            return reduced
        if kind not in self.bases:
            self.bases[kind] = _hidden.native_base(kind, self.snapshot.is_own)
        return _of_numpy(thing) if self.bases[kind] is None else _hidden.copied(thing, self.bases[kind])


def _of_numpy(thing: Any) -> Any:
    """NumPy cannot read its own pickle of a ``finfo``, and changes the byte order of a pickled array."""
    kind, numpy = type(thing), sys.modules.get("numpy")
    if kind is getattr(numpy, "finfo", None):
        return kind, (thing.dtype,)
    if kind is getattr(numpy, "ndarray", None) and not thing.dtype.isnative and not thing.dtype.names:
        return kind.view, (thing.view(thing.dtype.newbyteorder()), thing.dtype)
    return NotImplemented


def _is_shared_array(thing: Any) -> bool:
    """Whether other processes would see what a call writes into an array."""
    array = getattr(sys.modules.get("numpy"), "ndarray", None)
    if array is None or not issubclass(type(thing), array) or not thing.flags.writeable:
        return False
    while isinstance(thing, (array, memoryview)) and getattr(thing, "mode", "") != "c":
        thing = thing.obj if isinstance(thing, memoryview) else thing.base
    return type(thing).__name__ == "mmap"


def _is_added(name: str) -> bool:
    """Whether the program has put a name into ``builtins``, as ``gettext.install`` does."""
    value = vars(builtins).get(name)
    is_usual = value is None or type(value).__module__ == "_sitebuiltins" or name[0].isupper()
    return not is_usual and getattr(value, "__name__", None) != name and not name.startswith("__")


def _context_variable(variable: ContextVar[Any], reduced: Any) -> Any:
    default = {}
    with suppress(LookupError):
        default["default"] = Context().run(variable.get)
    if reduced is NotImplemented:
        reduced = rebuild.call, ("contextvars", "ContextVar", (variable.name,), default)
    value = variable.get(default)
    return reduced if value is default else (*reduced, (value,), None, None, rebuild.set_variable)


def _content(cell: Any) -> Any:
    try:
        return cell.cell_contents
    except ValueError:
        return None
