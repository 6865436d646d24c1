"""Pickles by value the functions and classes that the other side cannot import. Needs Python 3.8.

Unlike cloudpickle, it leaves the globals of a function to its module, so that functions share them as they do here,
and it writes nothing that only one version of Python can read, provided that the code has a source.
"""

from __future__ import annotations

import abc
import enum
import functools
import itertools
import marshal
import operator
import os
import pickle
import struct
import sys
import threading
import types
import weakref
from contextlib import suppress
from pathlib import PurePath
from typing import IO, Any, Callable

from . import rebuild

PROTOCOL = 4
_CO_NESTED = 0x10
_CACHED = type(functools.lru_cache(None)(abs))
_DISPATCHER = rebuild.imported("functools").singledispatch(abs).__code__
_BUILT_IN = {kind: name for name, kind in vars(types).items() if isinstance(kind, type)}
_SINGLETONS = {type(value): value for value in (None, Ellipsis, NotImplemented)}
# Python makes these anew for each class.
_MADE = {"__dict__", "__weakref__", "_abc_impl", "__annotate_func__", "__annotations_cache__"}
_TUPLE_MADE = {"__new__", "_make", "_replace", "__replace__", "__repr__", "_asdict", "__getnewargs__"}
_PROTOCOL_MADE = {"__protocol_attrs__", "__non_callable_proto_members__", "__firstlineno__", "__static_attributes__"}
_PROTOCOL_MADE |= {"__callable_proto_members_only__", "__type_params__"}
_ENUM_KEPT = {"_missing_", "_generate_next_value_"}

_tokens: weakref.WeakKeyDictionary[type, str] = weakref.WeakKeyDictionary()
_numbers = itertools.count()
# The caller's tokens repeat from run to run, as a task with an idempotency key must.
_SIDE = "" if __package__ == rebuild.PACKAGES[0] else os.urandom(8).hex()


def is_named(thing: Any) -> bool:
    """Whether the standard pickle finds a function or a class under its name."""
    with suppress(AttributeError, KeyError, TypeError):
        return operator.attrgetter(thing.__qualname__)(sys.modules[thing.__module__]) is thing
    return False


def is_definition(thing: Any) -> bool:
    return type(thing) in (types.FunctionType, _CACHED) or issubclass(type(thing), type)


def is_cached(thing: Any) -> bool:
    return type(thing) is _CACHED


def is_dispatcher(thing: Any) -> bool:
    """Whether ``functools.singledispatch`` has made it."""
    return type(thing) is types.FunctionType and thing.__code__ is _DISPATCHER


class ValuePickler(pickle.Pickler):
    """Its subclasses decide what the other side can import, and send the variables that functions use."""

    def __init__(self, file: IO[bytes]) -> None:
        super().__init__(file, PROTOCOL)
        #: Classes that went by value. They must live until their instances have come back.
        self.classes: list[type] = []

    def is_importable(self, thing: Any) -> bool:
        return is_named(thing)

    def module_of(self, function: types.FunctionType) -> Any:
        """The module whose variables are the function's globals on the other side."""
        return sys.modules.get(function.__globals__.get("__name__", ""), sys.modules["builtins"])

    def module(self, module: types.ModuleType) -> Any:
        return rebuild.imported, (module.__name__,)

    def place(self, code: types.CodeType) -> tuple[Any, ...] | None:
        return None

    def instance(self, thing: Any) -> Any:
        return NotImplemented

    def reducer_override(self, thing: Any) -> Any:
        kind = type(thing)
        if is_definition(thing):
            return NotImplemented if self.is_importable(thing) else self._definition(thing)
        if kind is types.CodeType:
            # Version 2 of the format does not depend on reference counts.
            described = (thing.co_name, thing.co_filename, self.place(thing))
            return rebuild.make_code, (rebuild.BYTECODE, marshal.dumps(thing, 2), *described)
        if issubclass(kind, types.ModuleType):
            return self.module(thing)
        if kind is types.MethodType:
            return self._method(thing)
        if kind in REDUCERS:
            return REDUCERS[kind](thing)
        if issubclass(kind, PurePath) and kind.__module__.startswith("pathlib"):
            return rebuild.call, ("pathlib", kind.__name__, (str(thing),), {})
        if (kind.__module__, kind.__name__) == ("typing", "TypeAliasType"):
            return _alias(thing)
        if kind.__module__ == "typing" and kind.__name__ in _TYPING and not self.is_importable(thing):
            return rebuild.call, ("typing", kind.__name__, *_TYPING[kind.__name__](thing))
        for name in ("stdout", "stderr"):
            if thing is getattr(sys, name) or thing is getattr(sys, f"__{name}__"):
                return rebuild.imported, ("sys", name)
        return self.instance(thing)

    def _method(self, method: Any) -> Any:
        # A class that travels by value may not have its attributes yet when the method is read.
        owner = method.__self__ if isinstance(method.__self__, type) else type(method.__self__)
        with suppress(AttributeError):
            if self.is_importable(owner) and getattr(method.__self__, method.__name__) == method:
                return NotImplemented
        return types.MethodType, (method.__func__, method.__self__)

    def _definition(self, thing: Any) -> Any:
        if type(thing) is _CACHED:
            options = thing.cache_parameters()
            attributes = {name: value for name, value in vars(thing).items() if name != "cache_parameters"}
            return rebuild.make_cached, (thing.__wrapped__, options["maxsize"], options["typed"]), attributes
        if type(thing) is types.FunctionType:
            return self._function(thing)
        if thing in _SINGLETONS:
            return type, (_SINGLETONS[thing],)
        if thing in _BUILT_IN:
            return rebuild.imported, ("types", _BUILT_IN[thing])
        # Only classes that Python code has made can be taken apart.
        return self._class(thing) if thing.__flags__ & (1 << 9) else NotImplemented

    def _function(self, function: Any) -> Any:
        if is_dispatcher(function):
            registry = dict(function.registry)
            return functools.singledispatch, (registry[object],), registry, None, None, rebuild.fill_dispatcher
        names = ["__name__", "__qualname__", "__module__", "__doc__", "__defaults__", "__kwdefaults__", "__dict__"]
        attributes = {name: getattr(function, name) for name in names}
        # From Python 3.14 on, annotations are evaluated here, and may name what does not exist.
        with suppress(NameError):
            attributes["__annotations__"] = function.__annotations__
        cells = dict(zip(function.__code__.co_freevars, function.__closure__ or ()))
        made_of = (function.__code__, self.module_of(function), cells)
        return rebuild.make_function, made_of, attributes, None, None, rebuild.set_attributes

    def _class(self, kind: Any) -> Any:
        if _SIDE and id(kind) in rebuild.copies:
            return rebuild.known_class, (rebuild.copies[id(kind)][0],)
        token = _tokens.setdefault(kind, f"{kind.__qualname__}#{_SIDE}{next(_numbers)}")
        if token not in rebuild.classes:
            rebuild.classes[token] = weakref.ref(kind, lambda _: rebuild.classes.pop(token, None))
        self.classes.append(kind)
        slots = (types.MemberDescriptorType, types.GetSetDescriptorType)
        attributes = {
            name: value
            for name, value in vars(kind).items()
            if name not in _MADE and not (isinstance(value, slots) and value.__objclass__ is kind)
        }
        attributes["__qualname__"] = kind.__qualname__
        if "__annotate_func__" in vars(kind):
            with suppress(NameError):
                attributes["__annotations__"] = kind.__annotations__
        state: dict[str, Any] = {"attributes": attributes}
        head = (type(kind), kind.__name__, kind.__bases__)
        made: tuple[Any, ...]
        if issubclass(kind, enum.Enum):
            made = (rebuild.enum_class, *head, *_enum(kind, state))
        elif tuple in kind.__bases__ and "_field_defaults" in attributes:
            for name in {*_TUPLE_MADE, *kind._fields}:
                if name != "__repr__" or attributes[name].__code__.co_filename == _TUPLE_FILE:
                    attributes.pop(name, None)
            made = (rebuild.tuple_class, *head, kind._fields, kind.__new__.__defaults__)
        else:
            # A subclass among the attributes may need `Base[int]` before this class has them.
            early = ("__module__", "__slots__", "__orig_bases__", "__parameters__")
            body = {name: attributes[name] for name in early if name in attributes}
            made = (rebuild.plain_class, *head, body)
        if "__dataclass_fields__" in attributes:
            state["dataclass"] = _dataclass(kind, attributes)
        if "_is_protocol" in attributes:
            state["protocol"] = attributes["_is_protocol"] and attributes.get("_is_runtime_protocol", False)
            for name in list(attributes):
                is_hook = name in ("__init__", "__subclasshook__") and getattr(kind, name).__module__ == "typing"
                if is_hook or name in _PROTOCOL_MADE:
                    del attributes[name]
        if "_abc_impl" in vars(kind):
            registered = [reference() for reference in vars(abc)["_get_dump"](kind)[0]]
            state["registered"] = [subclass for subclass in registered if subclass is not None]
        return rebuild.make_class, (token, *made), state, None, None, rebuild.fill_class


def _enum(kind: Any, state: dict[str, Any]) -> tuple[Any, ...]:
    """Moves the members of an enumeration out of its attributes."""
    mixin = kind._member_type_

    def is_own(name: str, value: Any) -> bool:
        is_internal = name[0] == "_" == name[-1] and name[1] != "_" and name not in _ENUM_KEPT
        # The metaclass copies methods of the standard library into each class.
        function = getattr(value, "__func__", value)
        is_copied = callable(function) and getattr(function, "__module__", None) in ("enum", None)
        return not (is_internal or is_copied or name in kind.__members__ or name in ("__new__", "__new_member__"))

    state["attributes"] = {name: value for name, value in state["attributes"].items() if is_own(name, value)}
    members, state["members"] = {}, {}
    for name, member in kind.__members__.items():
        raw = () if mixin is object else mixin.__reduce_ex__(member, 2)[1]
        members[name] = (raw[1:] if raw and raw[0] is kind else raw, member._value_)
        added = {key: value for key, value in vars(member).items() if not key[0] == "_" == key[-1] or key == "__doc__"}
        state["members"][name] = added
    return mixin, members, getattr(getattr(kind, "_boundary_", None), "value", None)


def _dataclass(kind: Any, attributes: dict[str, Any]) -> tuple[Any, ...]:
    """Moves the fields and the generated methods of a dataclass out of its attributes."""
    missing = sys.modules["dataclasses"].MISSING
    generated = set()
    for name, value in list(attributes.items()):
        code = getattr(getattr(value, "__wrapped__", value), "__code__", None) if name.startswith("__") else None
        is_nested = code is not None and code.co_filename == "<string>" and code.co_flags & _CO_NESTED
        if (is_nested and "__create_fn__" in getattr(code, "co_qualname", "__create_fn__")) or (
            name == "__replace__" and value.__module__ == "dataclasses"
        ):
            generated.add(name)
            del attributes[name]
    methods = {"init": "__init__", "repr": "__repr__", "order": "__lt__", "unsafe_hash": "__hash__"}
    options = {option: method in generated for option, method in methods.items()}
    given = attributes.pop("__dataclass_params__")
    options.update(eq=given.eq, frozen=given.frozen)
    fields = []
    for name, field in attributes.pop("__dataclass_fields__").items():
        names = ("default", "default_factory", "init", "repr", "hash", "compare")
        keywords = {key: getattr(field, key) for key in names if getattr(field, key) is not missing}
        keywords["metadata"] = dict(field.metadata)
        if getattr(field, "kw_only", False) is True:
            keywords["kw_only"] = True
        fields.append((name, field._field_type.name, field.type, keywords))
    return options, fields, hasattr(kind, "__post_init__")


def _alias(alias: Any) -> Any:
    stars = {"TypeVarTuple": "*", "ParamSpec": "**"}
    parameters = [stars.get(type(each).__name__, "") + each.__name__ for each in alias.__type_params__]
    value: list[Any] = []
    made_of = (alias.__name__, alias.__module__, parameters, value)
    return rebuild.make_alias, made_of, (value, alias.__value__), None, None, rebuild.fill_alias


def _cell(cell: Any) -> Any:
    try:
        return rebuild.make_cell, (), (cell.cell_contents,), None, None, rebuild.fill_cell
    except ValueError:
        return rebuild.make_cell, ()


def _new(module: str, name: str) -> Callable[[Any], Any]:
    return lambda _: (rebuild.call, (module, name, (), {}))


_TUPLE_FILE = rebuild.imported("collections").namedtuple.__code__.co_filename
REDUCERS: dict[type, Callable[[Any], Any]] = {
    types.CellType: _cell,
    types.MappingProxyType: lambda proxy: (types.MappingProxyType, (dict(proxy),)),
    types.GetSetDescriptorType: lambda descriptor: (getattr, (descriptor.__objclass__, descriptor.__name__)),
    classmethod: lambda method: (classmethod, (method.__func__,)),
    staticmethod: lambda method: (staticmethod, (method.__func__,)),
    property: lambda value: (property, (value.fget, value.fset, value.fdel, value.__doc__)),
    functools.cached_property: lambda value: (type(value), (value.func,), {"attrname": value.attrname}),
    struct.Struct: lambda layout: (rebuild.call, ("struct", "Struct", (layout.format,), {})),
    memoryview: lambda view: (bytes, (view.tobytes(),)),
    type({}.keys()): lambda keys: (operator.methodcaller("keys"), (dict.fromkeys(keys),)),
    type({}.values()): lambda values: (operator.methodcaller("values"), (dict(enumerate(values)),)),
    type({}.items()): lambda items: (operator.methodcaller("items"), (dict(items),)),
    weakref.WeakSet: lambda items: (weakref.WeakSet, (list(items),)),
    weakref.WeakKeyDictionary: lambda items: (weakref.WeakKeyDictionary, (dict(items),)),
    weakref.WeakValueDictionary: lambda items: (weakref.WeakValueDictionary, (dict(items),)),
    # As after `fork`, a lock excludes only the threads of one process.
    type(threading.Lock()): _new("_thread", "allocate_lock"),
    type(threading.RLock()): _new("_thread", "RLock"),
    threading.local: lambda local: (*_new("_thread", "_local")(local), dict(vars(local))),
}
_TYPING: dict[str, Callable[[Any], tuple[Any, Any]]] = {
    "TypeVar": lambda variable: (
        (variable.__name__, *variable.__constraints__),
        {name: getattr(variable, f"__{name}__") for name in ("bound", "covariant", "contravariant")},
    ),
    "ParamSpec": lambda variable: ((variable.__name__,), {}),
    "TypeVarTuple": lambda variable: ((variable.__name__,), {}),
    "NewType": lambda new: ((new.__name__, new.__supertype__), {}),
    "ForwardRef": lambda reference: ((reference.__forward_arg__,), {}),
}
