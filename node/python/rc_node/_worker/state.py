"""Gives the modules on a device the variables that they have in the caller. Reads the segments of a ``Snapshot``."""

import io
import sys
import types

from . import rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, Callable

    Key = tuple[str, str]

#: Stand in a key where a variable has its module: a module to import or to make, and a source text.
IMPORT, MAKE, SOURCE = "<import>", "<make>", "<source>"
#: Follows the name of a function or a method in the key of its cache and its defaults.
CACHE = "()"


def kind_of(value: object) -> str:
    """What a value that cannot travel must have in common with the one that an import makes."""
    kind = type(value)
    if kind.__module__ == "sqlite3" and kind.__name__ == "Connection":
        connection: Any = value
        try:
            if not kind.execute(connection, "pragma database_list").fetchone()[2]:  # type: ignore[attr-defined]
                return f"Connection to memory after {connection.total_changes} changes"
        except Exception:
            # It is closed, or belongs to another thread.
            return kind.__name__
    return kind.__name__


class ImportedPart:
    """Stands in a segment for a part that cannot be pickled. The import's value takes its place, with these items or
    attributes, unless there is a refusal."""

    def __init__(self, kind: str, parts: "dict[Any, Any]", refusal: str = "") -> None:
        self.kind, self.parts, self.refusal = kind, parts, refusal


class MissingPart(RuntimeError):
    """The import has made nothing like a part that cannot be pickled."""


def imported_like(module: str, name: str, kind: str) -> "Any":
    value = rebuild.imported(module, name)
    if kind_of(value) != kind:
        raise RuntimeError(f"{module}.{name} cannot be pickled, and is no longer what its import makes")
    return value


def _merged(old: "Any", parts: "dict[Any, Any]", later: "list[tuple[Any, Any]]") -> "dict[Any, Any]":
    """Replaces each ``ImportedPart``, or raises. ``later`` gets the dictionaries to update, and their items."""
    for name, part in list(parts.items()):
        if type(part) is ImportedPart and part.refusal:
            parts[name] = UnsentValue(part.refusal)
        elif type(part) is ImportedPart:
            if name not in old or kind_of(old[name]) != part.kind:
                raise MissingPart(f"its part {name!r} cannot be pickled")
            parts[name] = old[name]
            if part.parts:
                inner = old[name] if isinstance(old[name], dict) else vars(old[name])
                later.append((inner, _merged(inner, part.parts, later)))
    return parts


class DeletedValue:
    """Stands in a segment for a variable that the script has deleted."""


class UnsentValue:
    """Stands for a value that could not travel; any use of it raises."""

    def __init__(self, why: str) -> None:
        object.__setattr__(self, "why", why)

    def refuse(self, *_: object, **__: object) -> "Any":
        raise RuntimeError(object.__getattribute__(self, "why"))

    __getattribute__ = __setattr__ = __call__ = __bool__ = __eq__ = __hash__ = __repr__ = __format__ = refuse
    __iter__ = __len__ = __getitem__ = __setitem__ = __contains__ = __enter__ = __exit__ = __next__ = refuse


class StateUnpickler(rebuild.ValueUnpickler):
    def __init__(self, data: bytes, state: "ModuleState") -> None:
        super().__init__(io.BytesIO(data))
        self._state = state

    def persistent_load(self, reference: "Any") -> "Any":
        return getattr(self._state, reference[0])(*reference[1:])


class ModuleState:
    """The segments that this process has read."""

    def __init__(self, prefix: str, note: "Callable[[str, str], None]") -> None:
        self._prefix, self._note = prefix, note
        self._objects: dict[Key, dict[int, Any]] = {}
        self._failures: dict[Key, BaseException] = {}
        self._held: dict[Key, Any] = {}
        self._claimed: set[int] = set()
        self._made: set[str] = set()
        self._versions: dict[Key, object] = {}

    def loads(self, data: bytes) -> "Any":
        return StateUnpickler(data, self).load()

    # The kinds of persistent references.

    def script(self) -> "dict[str, Any]":
        return vars(sys.modules["__main__"])

    def path(self, path: bytes) -> str:
        return self._prefix + path.decode("utf-8", "surrogatepass")

    def shared(self, module: str, name: str, number: int) -> "Any":
        """An object of an earlier segment."""
        if (module, name) in self._failures:
            raise self._failures[module, name]
        return self._objects[module, name][number]

    def held(self, module: str, name: str, kind: "Any") -> "Any":
        """The object that the import has bound to a name. It is filled in place, because default arguments and closures
        may refer to it."""
        if (module, name) not in self._held:
            found = vars(rebuild.imported(module)).get(name)
            if type(found) is not kind or id(found) in self._claimed:
                found = kind.__new__(kind)
            self._held[module, name] = found
            self._claimed.add(id(found))
        return self._held[module, name]

    def restore(self, plan: "list[tuple[Key, bool, int]]", segments: "Any", part: "Callable[[Any], bytes]") -> None:
        """Reads the segments of a plan that are new or have changed, and raises if a required one fails. All imports
        come first, because they change the variables of other modules."""
        new = {}
        for key, is_required, version in plan:
            data, kind, refusal = segments[key, version]
            if self._versions.get(key) != version or (refusal and is_required and key in self._failures):
                self._versions[key] = version
                new[key] = (part(data), kind, "" if is_required else refusal)

        todo = list(new)
        for step in (SOURCE, MAKE, IMPORT):
            for key in todo:
                if key[0] == step:
                    self._prepare(key, new[key][0])
        todo = [key for key in todo if key[0] not in (SOURCE, MAKE, IMPORT)]
        values: dict[Key, Any] = {}
        failed: list[Key] = []
        # A value may need a later variable while it is read, for example in its `__hash__`.
        while todo:
            failed = [key for key in todo if not self._read(key, new[key], values)]
            is_late = any(isinstance(self._failures[key], NameError) for key in failed)
            todo = failed if is_late and len(failed) < len(todo) else []
        failed = [key for key in failed if not key[1].endswith(CACHE)]
        for key in failed:
            self._fall_back(key, new[key][1])
        # A module that has done without an optional import keeps the flags that say so.
        lacking = {key[0] for key in failed if isinstance(self._failures[key], ImportError)} - self._made
        for (module, name), flag in values.items():
            if module not in lacking:
                vars(sys.modules[module])[name] = flag
        for key, is_required, _ in plan:
            if key in self._failures and (is_required or isinstance(self._failures[key], rebuild.OtherPython)):
                raise self._failures[key]

    def _prepare(self, key: "Key", data: bytes) -> None:
        step, name = key
        self._objects[key] = {}
        try:
            if step == SOURCE:
                rebuild.sources[name] = data
            elif step == MAKE:
                self._made.add(name)
                vars(rebuild.made_module(name)).update(self.loads(data))
            else:
                rebuild.imported(name)
        except Exception as error:
            self._failures[key] = error

    def _read(self, key: "Key", segment: "tuple[bytes, str, str]", flags: "dict[Key, Any]") -> bool:
        (module, name), (data, _, refusal) = key, segment
        try:
            if refusal:
                raise RuntimeError(refusal)
            if (IMPORT, module) in self._failures:
                raise self._failures[IMPORT, module]
            reader = StateUnpickler(data, self)
            value, content, attributes = reader.load()
            _fill(value, content, attributes)
        except Exception as error:
            self._failures[key] = error
            return False
        self._failures.pop(key, None)
        self._objects[key] = reader.memo.copy()  # type: ignore[attr-defined,unused-ignore]
        if value is DeletedValue or name.endswith(CACHE):
            vars(sys.modules[module]).pop(name, None)
        elif isinstance(value, bool) and module not in self._made:
            flags[key] = value
        else:
            vars(sys.modules[module])[name] = value
        return True

    def _fall_back(self, key: "Key", kind: str) -> None:
        """Keeps what the import has made of a variable, if that is of the caller's type."""
        module, name = key
        variables = vars(sys.modules.get(module, types.ModuleType(module)))
        if (
            name in variables
            and module not in self._made
            and (module == "builtins" or kind in ("", kind_of(variables[name])))
        ):
            if isinstance(self._failures[key], MissingPart):
                self._note("import", f"{module}.{name}")
        else:
            variables[name] = UnsentValue(f"{module}.{name} is not on this device: {self._failures[key]}")


def _fill(value: "Any", content: "Any", attributes: "dict[str, Any] | None") -> None:
    """Puts the caller's content and attributes into an object that an import has made."""
    later: list[tuple[Any, Any]] = []
    attributes = _merged(vars(value), attributes, later) if attributes and hasattr(value, "__dict__") else attributes
    if content is not None and callable(value):
        (rebuild.fill_cache if isinstance(content, list) else rebuild.fill_dispatcher)(value, content)
    elif content is not None:
        content = _merged(value, content, later) if isinstance(content, dict) else content
        value.clear()
        (value.extend if isinstance(value, list) else value.update)(content)
    if attributes is not None and content is None and not callable(value):
        for name in getattr(value, "__dict__", {}).keys() - attributes.keys():
            del vars(value)[name]
    for name, part in (attributes or {}).items():
        if name.startswith("<") and callable(value):
            rebuild.fill_cell(value.__closure__[value.__code__.co_freevars.index(name[1:-1])], (part,))
        else:
            (type if isinstance(value, type) else object).__setattr__(value, name, part)
    for inner, parts in later:
        inner.update(parts)
