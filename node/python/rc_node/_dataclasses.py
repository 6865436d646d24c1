"""Converts dataclasses to JSON values and back, by the types of their fields."""

from __future__ import annotations

import dataclasses
import enum
import os
import types
import typing
from collections import abc
from pathlib import PurePath
from typing import Any, Literal, Union

_UNIONS = (Union, getattr(types, "UnionType", Union))
_SCALARS = {
    bool: "true or false",
    int: "a whole number",
    float: "a number",
    str: "a string",
    type(None): "null",
}
# The class that is created for each annotation of a list.
_COLLECTIONS: dict[Any, type] = {
    **{kind: kind for kind in (list, tuple, set, frozenset)},
    **dict.fromkeys([abc.Sequence, abc.Collection, abc.Iterable], list),
}


class Mismatch(ValueError):
    """A JSON value does not fit its type. The message names the field."""


def is_instance(value: Any) -> bool:
    return dataclasses.is_dataclass(value) and not isinstance(value, type)


def to_json(value: Any) -> Any:
    """Converts a dataclass, and all in it that the functions below can restore."""
    if is_instance(value):
        return {field.name: to_json(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return to_json(value.value)
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, (list, tuple, set, frozenset)):
        return [to_json(item) for item in value]
    if isinstance(value, abc.Mapping):
        return {to_json(key): to_json(item) for key, item in value.items()}
    return value


def read_payload(kind: Any, value: Any) -> Any:
    """An unknown field is an error, because an older handler would silently ignore what the caller has asked for."""
    return _JsonReader(allows_unknown_fields=False).read(kind, value, "payload")


def read_result(kind: Any, value: Any) -> Any:
    """Unknown fields are ignored, because the handler may be newer than its caller."""
    return _JsonReader(allows_unknown_fields=True).read(kind, value, "result")


def _mismatch(path: str, expected: str, value: Any) -> Mismatch:
    return Mismatch(f"`{path}` must be {expected}, not {value!r:.80}")


@dataclasses.dataclass(frozen=True)
class _JsonReader:
    allows_unknown_fields: bool

    def read(self, kind: Any, value: Any, path: str) -> Any:
        """Leaves a value as it is if its type is ``Any``, or a class that JSON does not have."""
        origin = typing.get_origin(kind) or kind
        arguments = typing.get_args(kind)

        if origin in _UNIONS:
            return self._union(arguments, value, path)
        if origin is Literal:
            return _choice({option: option for option in arguments}, value, path)
        if dataclasses.is_dataclass(origin):
            return self._dataclass(origin, value, path)
        if origin in _COLLECTIONS:
            return self._collection(origin, arguments, value, path)
        if origin in (dict, abc.Mapping):
            return self._mapping(arguments or (Any, Any), value, path)
        if origin in _SCALARS:
            return _scalar(origin, value, path)
        if isinstance(origin, type) and issubclass(origin, enum.Enum):
            return _choice({member: member.value for member in origin}, value, path)
        if isinstance(origin, type) and issubclass(origin, PurePath):
            return origin(_scalar(str, value, path))
        return value

    def _union(self, options: tuple[Any, ...], value: Any, path: str) -> Any:
        if value is None and type(None) in options:
            return None

        mismatches = []
        for option in options:
            try:
                return self.read(option, value, path)
            except Mismatch as mismatch:
                if option is not type(None):
                    mismatches.append(str(mismatch))
        raise Mismatch("; or ".join(mismatches))

    def _dataclass(self, kind: Any, value: Any, path: str) -> Any:
        if not isinstance(value, dict):
            raise _mismatch(path, "an object", value)

        fields = {field.name: field for field in dataclasses.fields(kind)}
        unknown = [name for name in value if name not in fields]
        if unknown and not self.allows_unknown_fields:
            raise Mismatch(f"`{path}.{unknown[0]}` is an unknown field; {kind.__name__} has: {', '.join(fields)}")

        hints = _field_types(kind)
        arguments = {}
        for name, field in fields.items():
            if not field.init:
                continue
            if name in value:
                arguments[name] = self.read(hints[name], value[name], f"{path}.{name}")
            elif field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING:
                raise Mismatch(f"`{path}.{name}` is missing")

        try:
            return kind(**arguments)
        except ValueError as error:
            # `__post_init__` has checked the values.
            raise Mismatch(f"`{path}` is invalid: {error}") from error

    def _collection(self, origin: Any, arguments: tuple[Any, ...], value: Any, path: str) -> Any:
        if not isinstance(value, list):
            raise _mismatch(path, "a list", value)

        has_fixed_length = origin is tuple and bool(arguments) and arguments[-1] is not Ellipsis
        kinds = arguments if has_fixed_length else (arguments[:1] or (Any,)) * len(value)
        if len(kinds) != len(value):
            raise _mismatch(path, f"a list of {len(kinds)} items", value)

        items = [self.read(kind, value[index], f"{path}[{index}]") for index, kind in enumerate(kinds)]
        return _COLLECTIONS[origin](items)

    def _mapping(self, arguments: tuple[Any, ...], value: Any, path: str) -> Any:
        if not isinstance(value, dict):
            raise _mismatch(path, "an object", value)

        key_kind, item_kind = arguments
        mapping = {}
        for text, item in value.items():
            # JSON writes every key as a string.
            key = int(text) if key_kind is int and text.removeprefix("-").isdecimal() else text
            mapping[self.read(key_kind, key, f"{path}.{text}")] = self.read(item_kind, item, f"{path}.{text}")
        return mapping


def _field_types(kind: Any) -> dict[str, Any]:
    try:
        return typing.get_type_hints(kind)
    except NameError:
        # `make_dataclass` annotates a field without a type as "typing.Any", in a module that lacks this name.
        return typing.get_type_hints(kind, localns={"typing": typing})


def _scalar(kind: type, value: Any, path: str) -> Any:
    # Not `isinstance`, for which `True` is an `int`.
    if type(value) is kind or (kind is float and type(value) is int):
        return value
    raise _mismatch(path, _SCALARS[kind], value)


def _choice(json_values: dict[Any, Any], value: Any, path: str) -> Any:
    for option, json_value in json_values.items():
        if to_json(json_value) == value:
            return option
    raise _mismatch(path, f"one of {', '.join(map(repr, json_values.values()))}", value)
