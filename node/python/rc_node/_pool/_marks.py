"""Tells whether a variable or a module has changed since it was pickled, many times faster than pickling it again."""

from __future__ import annotations

import copyreg
import operator
import pickle
import sys
import zlib
from contextlib import suppress
from contextvars import ContextVar
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any

from .._worker.rebuild import unwrapped
from .._worker.reduce import REDUCERS, is_cached, is_definition, is_dispatcher
from . import _hidden, _remade
from ._picklers import NEVER_SENT

if TYPE_CHECKING:
    from ._snapshot import Snapshot

IMMUTABLE = {str, bytes, int, float, bool, type(None), ModuleType}


class StateMark:
    """Equals an earlier mark if it has the very same objects, and content with the same checksum."""

    def __init__(self, *objects: Any) -> None:
        self.objects = list(objects)
        self.checksum = 0

    def __eq__(self, other: Any) -> bool:
        is_alike = (self.checksum, len(self.objects)) == (other.checksum, len(other.objects))
        return is_alike and all(map(operator.is_, self.objects, other.objects))

    def write(self, data: Any) -> None:
        self.checksum = zlib.crc32(data.raw() if type(data) is pickle.PickleBuffer else data, self.checksum)

    def with_content(self, content: Any, snapshot: Snapshot) -> StateMark:
        # Content that fails here cannot travel either.
        with suppress(Exception):
            MarkPickler(self, snapshot).dump(content)
        return self


def is_bare(thing: Any) -> bool:
    """Whether it is a function with nothing but its code."""
    is_function = type(thing) is FunctionType
    return is_function and not (thing.__defaults__ or thing.__kwdefaults__ or thing.__closure__ or vars(thing))


def of_module(variables: dict[str, Any]) -> StateMark:
    """The names and the code of a module. ``%autoreload`` replaces the code inside of functions."""
    mark = StateMark(variables)
    for name, value in list(variables.items()):
        mark.objects += [] if name.startswith("__") else [name]
        if not is_definition(value) and type(value) is not ModuleType:
            continue

        mark.objects.append(value)
        is_own = is_definition(value) and value.__module__ == variables.get("__name__")
        for each, member in list(vars(value).items()) if is_own else []:
            mark.objects += [] if each.startswith("__") else [each]
            member = member.fget if type(member) is property else unwrapped(member)
            mark.objects += [member.__code__] if type(member) is FunctionType else []
        mark.objects += [value.__code__] if type(value) is FunctionType else []
    return mark


class MarkPickler(pickle.Pickler):
    """Writes all that may change. Nobody reads its pickles, so ``list`` stands for any constructor."""

    def __init__(self, mark: StateMark, snapshot: Snapshot) -> None:
        super().__init__(mark, 5, buffer_callback=mark.write)
        self._mark, self._snapshot = mark, snapshot
        self._bases: dict[type, type | None] = {}
        # Each variable of the script has a mark of its own.
        script = vars(sys.modules["__main__"])
        self.memo = {id(script): (0, script)}

    def _same(self, thing: Any, state: Any = None) -> Any:
        self._mark.objects.append(thing)
        return list, (), state

    def reducer_override(self, thing: Any) -> Any:
        kind = type(thing)
        if thing is list:
            return NotImplemented
        if issubclass(kind, (ModuleType, *NEVER_SENT)) or _is_frozen_array(thing):
            return self._same(thing)
        if kind is ContextVar:
            return self._same(thing, [thing.get(None)])
        if self._snapshot.is_imported(thing):
            return self._same(thing)
        if is_definition(thing):
            return self._definition(thing)
        if _remade.is_connection(thing):
            return self._same(thing, _remade.memory_version(thing))

        if kind not in self._bases:
            self._bases[kind] = _hidden.native_base(kind, self._snapshot.is_own)
        with suppress(Exception):
            if self._bases[kind]:
                return _hidden.copied(thing, self._bases[kind])
            reducer = REDUCERS.get(kind) or copyreg.dispatch_table.get(kind)
            reduced = reducer(thing) if reducer else thing.__reduce_ex__(5)
            return (list, (reduced,)) if isinstance(reduced, str) else reduced
        return self._same(kind)

    def _definition(self, thing: Any) -> Any:
        if is_dispatcher(thing):
            return self._same(thing, dict(thing.registry))
        if is_cached(thing):
            return self._same(thing, [thing.__wrapped__])
        if type(thing) is FunctionType:
            return self._same(
                thing.__code__, (thing.__defaults__, thing.__kwdefaults__, thing.__closure__, vars(thing))
            )

        # Python fills these in when they are first needed.
        attributes = [item for item in vars(thing).items() if item[0] not in ("__slotnames__", "__annotations__")]
        return self._same(thing, (thing.__bases__, attributes))


def _is_frozen_array(thing: Any) -> bool:
    if type(thing) is not getattr(sys.modules.get("numpy"), "ndarray", None):
        return False
    return thing.base is None and not thing.flags.writeable and not thing.dtype.hasobject
