"""State that functions keep outside of variables: in their caches, default arguments and closures. And the
state of objects as a fork copies it, whatever their classes tell ``pickle``."""

from __future__ import annotations

import copyreg
import gc
from collections import Counter, OrderedDict, defaultdict, deque
from contextlib import suppress
from enum import Enum
from types import BuiltinFunctionType, FunctionType, MemberDescriptorType, MethodDescriptorType, WrapperDescriptorType
from typing import Any, Callable

from .._worker.rebuild import fill_object, make_object, unwrapped
from .._worker.reduce import is_cached

CONTAINERS = (dict, list, set, OrderedDict, defaultdict, Counter)
_DATA = (*CONTAINERS, deque, bool, int, float, str, bytes, type(None))
_NATIVE = (OrderedDict, defaultdict, dict, list, set, deque, object)
_PLAIN_MODULES = ("abc", "typing", "collections", "collections.abc")
# `pickle` calls these methods, or calls them on an object that has no attributes yet.
_HOOKS = {"__reduce__", "__reduce_ex__", "__getstate__", "__setstate__", "__getnewargs__", "__getnewargs_ex__"}
_HOOKS |= {"__new__", "__getattr__", "__getattribute__", "__setattr__", "__hash__"}
_VALUE_MODULES = ("datetime", "decimal", "fractions", "pathlib", "pathlib._local", "uuid")
_VALUE_DEPTH_MAX = 4


def cached_calls(cached: Any) -> list[tuple[tuple[Any, ...], dict[str, Any], Any]]:
    """The arguments, the keywords and the result of each entry of an ``lru_cache``, the oldest first. Only the garbage
    collector has a way to them."""
    count, options = cached.cache_info().currsize, cached.cache_parameters()
    parts = [part for part in gc.get_referents(cached) if part is not vars(cached)]
    table = next((part for part in reversed(parts) if type(part) is dict and len(part) == count), None)
    if not table or type(cached.__wrapped__) is not FunctionType:
        return []
    entries = list(table.items())
    if options["maxsize"] is not None:
        # The list of a bounded cache comes first, with the key and the result of each link.
        parts = [part for part in parts if part is not type(cached) and part is not type(entries[0][1])]
        entries = list(zip(parts[: 2 * count : 2], parts[1 : 2 * count : 2]))
    mark = next((part for part in reversed(parts) if type(part) is object), None)
    calls = []
    for key, result in entries:
        key = key if type(key) is tuple else (key,)
        at = next((index for index, part in enumerate(key) if part is mark), len(key) // (1 + options["typed"]))
        # A key has the arguments, a mark with names and values, and for a typed cache the types of all values.
        named = (len(key) - at - 1 - at) // 3 if options["typed"] else (len(key) - at) // 2
        pairs = key[at + 1 : at + 1 + 2 * max(named, 0)]
        calls.append((key[:at], dict(zip(pairs[::2], pairs[1::2])), result))
    return calls


def methods(kind: type) -> list[str]:
    """The methods of a class that have a cache, or a default argument that can change."""
    functions = {name: unwrapped(value) for name, value in vars(kind).items()}
    return [
        name
        for name, function in functions.items()
        if is_cached(function) or (type(function) is FunctionType and "__defaults__" in attributes(function, set()))
    ]


def attributes(function: FunctionType, assigned: set[str]) -> dict[str, Any]:
    """The defaults and the cells that may have changed since the import. ``assigned`` are the names of the attributes
    that the script sets."""
    found: dict[str, Any] = {}
    for name, values in (("__defaults__", function.__defaults__), ("__kwdefaults__", function.__kwdefaults__)):
        parts = values.values() if isinstance(values, dict) else values or ()
        if name in assigned or any(type(part) in CONTAINERS for part in parts):
            found[name] = values
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or ()):
        with suppress(ValueError):
            if type(cell.cell_contents) in _DATA:
                found[f"<{name}>"] = cell.cell_contents
    return found


def _is_compiled(kind: type) -> bool:
    """Whether objects may have state beyond their attributes. The module does not tell: Cython keeps the type of its
    functions in one that looks as if the program had made it."""
    methods = [part for part in vars(kind).values() if type(part) in (MethodDescriptorType, WrapperDescriptorType)]
    return type(vars(kind).get("__new__")) is BuiltinFunctionType or any(part.__objclass__ is kind for part in methods)


def native_base(kind: type, is_own: Callable[[str], bool]) -> type | None:
    """The built-in base of one of the user's classes whose objects ``pickle`` would not simply copy."""
    bases = [base for base in kind.__mro__ if base not in _NATIVE]
    is_python = not any(map(_is_compiled, bases))
    others = [base for base in bases if base.__module__ not in _PLAIN_MODULES]
    hooks = {name for base in others for name in _HOOKS if vars(base).get(name)}
    # Also in a library: `pickle` would send a lone `__getattr__` into endless recursion.
    is_proxy = hooks == {"__getattr__"} and kind not in copyreg.dispatch_table
    if not is_python or not others or not (is_proxy or all(is_own(str(base.__module__)) for base in others)):
        return None
    native = next(base for base in _NATIVE if base in kind.__mro__)
    has_hooks = kind in copyreg.dispatch_table or hooks
    return native if has_hooks or native is not object else None


def _fields(thing: Any) -> tuple[dict[str, Any] | None, dict[str, Any]]:
    """The ``__dict__`` of an object, and its slots."""
    slots = {}
    for base in type(thing).__mro__:
        for name, member in vars(base).items():
            if type(member) is MemberDescriptorType and name not in ("__dict__", "__weakref__"):
                with suppress(AttributeError):
                    slots[name] = member.__get__(thing)
    return object.__getattribute__(thing, "__dict__") if type(thing).__dictoffset__ else None, slots


def _is_value(thing: Any, depth: int = _VALUE_DEPTH_MAX) -> bool:
    """Whether a hash may depend on a field, and that leads to no cycle."""
    kind: Any = type(thing)
    if (
        kind in (bool, int, float, str, bytes, type(None))
        or kind.__module__ in _VALUE_MODULES
        or issubclass(kind, Enum)
    ):
        return True
    if depth == 0 or kind.__hash__ in (None, object.__hash__):
        return False
    if issubclass(kind, (tuple, frozenset)):
        return all(_is_value(part, depth - 1) for part in thing)
    parts = [part for fields in _fields(thing) for part in dict.values(fields or {})]
    return type(kind.__hash__) is FunctionType and all(_is_value(part, depth - 1) for part in parts)


def copied(thing: Any, base: Any) -> Any:
    """Reduces an object of a class that has a ``native_base``."""
    kind: Any = type(thing)
    attributes, slots = _fields(thing)
    content: tuple[Any, ...] = ()
    if issubclass(base, dict):
        content = tuple(map(list, zip(*base.items(thing))))
    elif base is not object:
        content = (list(base.__iter__(thing)), *([thing.maxlen] if base is deque else []))
    elif not attributes and not slots and kind.__reduce__ is not object.__reduce__:
        # A sentinel has only its identity, and its hook keeps that.
        return NotImplemented
    is_hashed = kind.__hash__ not in (None, object.__hash__)
    early = [
        {name: part for name, part in dict.items(fields) if _is_value(part)} if is_hashed and fields is not None else {}
        for fields in (attributes, slots)
    ]
    return make_object, (kind, base, *early), (base, attributes, slots, content), None, None, fill_object
