"""State that functions keep outside of variables: in their caches, default arguments and closures."""

from __future__ import annotations

import gc
from collections import Counter, OrderedDict, defaultdict, deque
from contextlib import suppress
from types import FunctionType
from typing import Any

from ._worker.rebuild import unwrapped
from ._worker.reduce import is_cached

CONTAINERS = (dict, list, set, OrderedDict, defaultdict, Counter)
_DATA = (*CONTAINERS, deque, bool, int, float, str, bytes, type(None))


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
