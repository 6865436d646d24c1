"""The state of this program that functions see on a device, as it is when they are submitted.

Each variable is pickled as a *segment*, and again when it has changed. Only the segments that a call can reach travel
with it. A segment refers to the objects of earlier ones, so two variables that share an object here do so there.
``_worker/state.py`` reads them.
"""

from __future__ import annotations

import abc
import argparse
import io
import os
import pickle
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from contextvars import ContextVar
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType, SimpleNamespace
from typing import Any

from .._worker import rebuild
from .._worker.reduce import is_cached, is_definition, is_dispatcher, is_named
from .._worker.state import CACHE, IMPORT, MAKE, SOURCE, DeletedValue, ImportedPart, imported_like, kind_of
from . import _hidden, _marks, _modules, _notes, _remade, _settings
from ._hidden import CONTAINERS
from ._marks import StateMark
from ._picklers import (
    NAMES,
    NEVER_SENT,
    CallPickler,
    DeviceCall,
    ForkPickler,
    Key,
    LimitedBuffer,
    PathPickler,
    PickledValue,
    SegmentPickler,
    SegmentTooLong,
    SharedMemoryError,
    words_in,
)

#: Segments in the order in which they are read, and whether the call cannot do without each.
Plan = tuple[tuple[Key, bool, PickledValue], ...]

#: Objects of these types stay as the import of the user's module makes them on the device.
IMPORTED_TYPES: list[type] = []
# Code with a word of each of these sets may read a pickle that names any class of the script.
_UNPICKLING = (
    {"pickle", "joblib", "torch", "dill", "shelve", "read_pickle", "allow_pickle"},
    {"load", "loads", "shelve", "read_pickle", "Unpickler"},
)
# An object that cannot be pickled is taken apart so far.
_DEPTH_MAX = 4
# The entries of a larger cache are not watched.
_WATCHED_ENTRIES_MAX = 128
_SLOW_SECONDS = 30
_UNSHARED = (str, bytes, tuple, frozenset, ModuleType, CodeType, BuiltinFunctionType)
_MODULE_ATTRIBUTES = ("__file__", "__package__", "__doc__", "__path__")
_NO_VARIABLES = {*_MODULE_ATTRIBUTES, "__name__", "__spec__", "__loader__", "__builtins__", "__warningregistry__"}


class SnapshotOutdated(Exception):
    """The program has changed in a way that a running process cannot follow."""


class Snapshot:
    """Not for several threads at once. ``roots`` are the directories of the project."""

    def __init__(self, roots: Iterable[str], has_temporary: bool = False, earlier: Snapshot | None = None) -> None:
        self.script = vars(sys.modules["__main__"])
        self.roots = tuple(root + "/" for root in roots if root != "/")
        self._temp = [tempfile.gettempdir() + "/"] if has_temporary else []
        self._marks = [os.fsencode(root[:-1]) for root in (*self.roots, *self._temp)]
        #: The entries of the directory for temporary files that values name, each with the first directory named in it.
        self.temporary: dict[str, str] = {}
        self.segments: dict[Key, PickledValue] = {}
        #: The objects of the segments, by their ids.
        self.shared: dict[int, tuple[Key, int]] = {}
        #: The objects of the user's modules that a device fills in place, by their ids.
        self.held: dict[int, tuple[Key, Any]] = {}
        #: The files of the user's modules, as they were when a call first needed them.
        self.sources: dict[str, _modules.SourceFile] = {}
        #: The variables that an initializer may have changed in a process.
        self.fixed: set[Key] = set()
        #: The bytes of the segments that were pickled after a change.
        self.changed_bytes = 0
        self._version = 0
        self._state_marks: dict[Key, StateMark] = {}
        self._checked: set[Key] = set()
        self._check_seconds: dict[Key, float] = defaultdict(float)
        #: The last pickle of each variable, so that waiting calls share the memory of equal ones.
        self._pickles: dict[Key, bytes] = earlier._pickles if earlier else {}
        #: The variables of libraries that code names, and the modules that it may import.
        self._named: dict[Key, Any] = {}
        self._tops: set[str] = set()
        self._own: dict[str, ModuleType] = {}
        self._by_value: dict[str, bool] = {}
        self._unnamed: dict[int, tuple[str, Any]] = {}
        self._bound: dict[int, Key] = {}
        self._libraries: dict[str, dict[int, str]] = {}
        self._plans: dict[frozenset[tuple[Key, bool]], tuple[dict[Key, bool], Plan]] = {}
        self._by_name: dict[Key, PickledValue] = {}
        self._loaded = 0
        self._patched = _modules.patched(sys.modules["__main__"])
        self._assigned = {path[-1] for path in _modules.assigned(_modules.script_trees())}
        self._look_at_modules()
        self._hooks = {("builtins", f"{at}{CACHE}"): hook for at, hook in enumerate(_settings.hooks(self.is_own))}

    def is_inside(self, path: str) -> bool:
        """Whether a string is a path into the project, or into something temporary that exists here."""
        if (path + "/").startswith(self.roots):
            return True
        if not path.startswith(tuple(self._temp)):
            return False
        top = self._temp[0] + path[len(self._temp[0]) :].partition("/")[0]
        if top not in self.temporary and top == os.path.normpath(top) and os.path.exists(top):
            self.temporary[top] = os.path.normpath(path) if os.path.isdir(path) else top
        return top in self.temporary

    # Modules.

    def _look_at_modules(self) -> None:
        if self._loaded == len(sys.modules):
            return
        self._loaded = len(sys.modules)
        for name, module in _modules.own_modules().items():
            if name in self._own:
                continue
            if name.partition(".")[0] in self._tops:
                raise SnapshotOutdated
            self._own[name] = module
            for variable, value in _variables(module):
                self._bound.setdefault(id(value), (name, variable))
                if _is_filled_in_place(value) and id(value) not in self.shared:
                    self.held.setdefault(id(value), ((name, variable), value))

    def is_own(self, name: str) -> bool:
        return name in self._own or self.is_by_value(name)

    def is_by_value(self, name: str) -> bool:
        if name not in self._by_value:
            module = sys.modules.get(name)
            if name in self._own:
                self._by_value[name] = not _modules.imports_as_loaded(name, self._own[name])
            else:
                is_made = module is not None and not _modules.locations(module) and not getattr(module, "__spec__", 1)
                self._by_value[name] = name in ("__main__", "__mp_main__") or (is_made and "." not in name)
        return self._by_value[name]

    def is_held(self, thing: Any) -> bool:
        module, name = self.held[id(thing)][0]
        return not self.is_by_value(module) and vars(self._own[module]).get(name) is thing

    def namespace(self, variables: dict[str, Any], module: Any = None) -> tuple[str, Any]:
        """The name and the module of some globals; ``exec`` and ``runpy`` make some that belong to no module."""
        name = str(variables.get("__name__"))
        if getattr(sys.modules.get(name), "__dict__", None) is variables:
            return name, sys.modules[name]
        if id(variables) not in self._unnamed:
            name = f"{name}#{len(self._unnamed)}"
            self._unnamed[id(variables)] = (name, module or _modules.UnnamedModule(variables))
            self._by_value[name] = True
        return self._unnamed[id(variables)]

    def _module(self, name: str) -> Any:
        return sys.modules.get(name) or next((module for each, module in self._unnamed.values() if each == name), None)

    def _globals(self, module: str) -> dict[str, Any]:
        return getattr(self._module(module), "__dict__", {})

    def module_needs(self, name: str) -> dict[Key, bool]:
        if self.is_by_value(name):
            return {(MAKE, name): True}
        return {(IMPORT, name): False} if name in self._own else {}

    def holder(self, thing: Any) -> Key | None:
        """The variable under which a device has its own instance, such as ``os.environ`` or the state of ``random``; or
        a class or function that a library makes while it is imported, such as ``mpmath.mpf``."""
        if issubclass(type(thing), tuple(IMPORTED_TYPES)):
            key = self._bound.get(id(thing))
            return None if key is None or self.is_by_value(key[0]) else key
        if type(thing) is ContextVar:
            modules = [(name, vars(each)) for name, each in list(sys.modules.items()) if type(each) is ModuleType]
            keys = [(name, key) for name, found in modules for key, value in list(found.items()) if value is thing]
            return min(
                (key for key in keys if not self.is_by_value(key[0])), key=lambda key: self.is_own(key[0]), default=None
            )
        if is_definition(thing):
            return self._variable_in(str(thing.__module__).partition(".")[0], thing)

        name = type(thing).__module__
        exported = self._variable_in(name.partition(".")[0], thing)
        # A copy of such an object, as of `mpmath.mp`, would have other classes than the library's.
        parts = [type(thing), *getattr(thing, "__dict__", {}).values()] if exported else []
        has_classes = any(isinstance(part, type) and not is_named(part) for part in parts)
        return exported if has_classes else self._variable_in(name, thing)

    def _variable_in(self, name: str, thing: Any) -> Key | None:
        if name not in self._libraries:
            is_library = name != "builtins" and name in sys.modules and not self.is_own(name)
            variables = list(vars(sys.modules[name]).items()) if is_library else []
            self._libraries[name] = {id(value): variable for variable, value in reversed(variables)}
        variable = self._libraries[name].get(id(thing))
        return (name, variable) if variable and vars(sys.modules[name]).get(variable) is thing else None

    # Pickling.

    def dumps(self, value: Any) -> PickledValue:
        """Pickles a function or arguments."""
        if type(value) in (FunctionType, BuiltinFunctionType) and is_named(value):
            # Its pickle is only its name.
            key = value.__module__, value.__qualname__
            return self._by_name.get(key) or self._by_name.setdefault(key, self._dumped(CallPickler, value)[0])
        made = self._dumped(CallPickler, value)[0]
        return self._dumped(PathPickler, value)[0] if any(mark in made.data for mark in self._marks) else made

    def _dumped(self, kind: type[CallPickler], value: Any, is_limited: bool = False) -> tuple[PickledValue, Any]:
        file = LimitedBuffer() if is_limited else io.BytesIO()
        pickler = kind(file, self)
        try:
            pickler.dump(value)
        except Exception as error:
            if isinstance(error, SegmentTooLong) or not any(getattr(pickler, "bases", {}).values()):
                raise
            # The hooks may leave out what cannot travel.
            return self._dumped(SegmentPickler, value, is_limited)
        made = pickler.made
        made.data = file.getvalue()
        if made.words:
            made.needs = self._mentioned(made.words) | made.needs
        return made, pickler

    def _mentioned(self, words: set[str]) -> dict[Key, bool]:
        """The user's loaded modules that some code may import, and the script's changes to others that it may use."""
        tops = {word.partition(".")[0] for word in words}
        self._tops |= tops
        names = [name for name in self._own if name.partition(".")[0] in tops]
        needs = {(MAKE if self.is_by_value(name) else IMPORT, name): False for name in names}
        for module, variable in self._patched:
            if not self.is_own(module) and (variable in words or module.partition(".")[0] in tops):
                needs.update({(IMPORT, module): False, (module, variable): False})
        for module, variable in _modules.named_variables(words):
            self._named[module, variable] = vars(sys.modules[module])[variable]
            if not self.is_own(module) and self._is_patch(vars(sys.modules[module])[variable]):
                needs.update({(IMPORT, module): False, (module, variable): True})
        needs.update({key: False for key, (named, _) in self._hooks.items() if not named or named & words})
        if all(words & each for each in _UNPICKLING):
            script = _variables(sys.modules["__main__"])
            names = [name for name, value in script if is_definition(value) and value.__module__ == "__main__"]
            needs.update({("__main__", name): False for name in names})
        return needs

    def _is_patch(self, value: Any) -> bool:
        """Whether the program has put this value into an installed module, as ``mock.patch`` does."""
        if type(value).__module__ == "unittest.mock":
            return hasattr(type(value), "assert_called")
        return is_definition(value) and self.is_own(str(getattr(value, "__module__", "")))

    def _take(self, key: Key) -> PickledValue:
        if key not in self._state_marks:
            if key not in self.segments and (made := self._pickled(key)):
                made.version = self._version
                if made.data == self._pickles.get(key):
                    made.data = self._pickles[key]
                elif self._version:
                    self.changed_bytes += len(made.data)
                self.segments[key], self._pickles[key] = made, made.data
            self._state_marks[key] = self._mark(key)
            self._checked.add(key)
        return self.segments.get(key) or PickledValue()

    def _pickled(self, key: Key) -> PickledValue | None:
        if key[0] in (IMPORT, MAKE):
            return self._take_module(*key)
        variables = self._globals(key[0])
        if key[1].endswith(CACHE):
            return self._take_hidden(key, variables)
        if (key[1] not in variables and key not in self._patched) or key[1] in _NO_VARIABLES:
            return None

        value = variables.get(key[1], DeletedValue)
        parts = self._parts(key, value)
        try:
            made = self._segment(key, parts)
        except Exception as error:
            made = self._instead(key, parts, error)
        made.needs.update({(key[0], key[1] + member + CACHE): False for member in self._hiding(key[0], value)})
        # The fields of pydantic's settings name environment variables.
        made.words |= words_in(made.data) if not is_definition(value) or b"BaseSettings" in made.data else set()
        made.needs.update(self.module_needs(key[0]))
        made.kind = "" if is_definition(value) or issubclass(type(value), ModuleType) else kind_of(value)
        if any(step == MAKE for step, _ in made.needs) or made.is_unique:
            # No import can make it, for example because it holds something of the script.
            made.kind = MAKE
        if value is self.script:
            made.needs.update({("__main__", name): False for name in [NAMES, *value]})
        return made

    def _segment(self, key: Key, parts: tuple[Any, Any, Any], is_limited: bool = False) -> PickledValue:
        made, pickler = self._dumped(ForkPickler, parts, is_limited)
        for number, (index, thing) in pickler.memo.copy().items():
            if not issubclass(type(thing), _UNSHARED) and not self.is_imported(thing):
                self.shared[number] = (key, index)
                made.kept.append(thing)
        return made

    def _hiding(self, module: str, value: Any) -> list[str]:
        """The functions with state that a definition of a module is or has, as suffixes of its name."""
        if not is_definition(value) or value.__module__ != module:
            return []
        return [f".{name}" for name in _hidden.methods(value)] if isinstance(value, type) else [""] * is_cached(value)

    def _take_hidden(self, key: Key, variables: dict[str, Any]) -> PickledValue:
        """The defaults of a method, or a small cache. The program may have changed the objects in it; those that do not
        travel are computed again. Or a hook of the standard library."""
        name, _, member = key[1].removesuffix(CACHE).partition(".")
        with suppress(Exception):
            if key in self._hooks:
                return self._segment(key, (DeviceCall(rebuild.call, *self._hooks[key][1], {}), None, None))
            function = rebuild.method(variables[name], member) if member else variables[name]
            target = DeviceCall(rebuild.method, variables[name], member) if member else function
            if not is_cached(function):
                return self._segment(key, (target, None, _hidden.attributes(function, set())), is_limited=True)
            calls = _hidden.cached_calls(function)
            if self._failure(calls, is_limited=True):
                calls = [call for call in calls[-128:] if not self._failure(call, is_limited=True)]
            if calls or self._version:
                return self._segment(key, (target, calls, None), is_limited=True)
        return PickledValue(pickle.dumps((None, None, None), 4))

    def _failure(self, value: Any, is_limited: bool = False) -> Exception | None:
        try:
            self._dumped(ForkPickler, value, is_limited)
        except Exception as error:
            return error
        return None

    def _partly(self, parts: dict[Any, Any], depth: int = 0) -> dict[Any, Any]:
        """Items or attributes, with an ``ImportedPart`` for each that cannot be pickled."""
        parts = dict(parts)
        for name, part in parts.items():
            if (error := self._failure(part)) is not None:
                is_open = _is_filled_in_place(part) and depth < _DEPTH_MAX
                inner = (part if isinstance(part, dict) else getattr(part, "__dict__", {})) if is_open else {}
                refusal = str(error) if isinstance(error, SharedMemoryError) and not inner else ""
                parts[name] = ImportedPart(kind_of(part), self._partly(inner, depth + 1), refusal)
        return parts

    def is_imported(self, thing: Any) -> bool:
        if is_definition(thing) and is_named(thing):
            return not self.is_by_value(thing.__module__)
        return self.holder(thing) is not None

    def _instead(self, key: Key, parts: tuple[Any, Any, Any], error: Exception) -> PickledValue:
        """The segment of a variable that cannot be pickled; the import of a module may make it, or a part of it."""
        value, *others = parts
        holder = self._bound.get(id(value), key)
        if holder != key and not self.is_by_value(holder[0]) and not isinstance(error, SharedMemoryError):
            made = self._dumped(CallPickler, (DeviceCall(imported_like, *holder, kind_of(value)), None, None))[0]
            made.needs.update(self.module_needs(holder[0]))
            return made
        try:
            if any(others):
                content, attributes = (self._partly(each) if isinstance(each, dict) else each for each in others)
                return self._segment(key, (value, content, attributes))
        except Exception as later:
            error = later

        is_unique = isinstance(error, SharedMemoryError)
        may_remake = key[0] == "__main__" and not is_unique and not issubclass(type(value), NEVER_SENT)
        made = self._made_anew(key[1], value) if may_remake else PickledValue(is_unique=is_unique)
        made.refusal = f"the variable {key[1]} cannot be sent to another device: {error}"
        return made

    def _made_anew(self, name: str, value: Any) -> PickledValue:
        text, names = _remade.statements(name)
        # A connection does not tell whether it converts types.
        if _remade.is_connection(value) and "detect_types" not in text and (call := _remade.connection(value)):
            return self._dumped(SegmentPickler, (call, None, None))[0]
        if not text:
            return PickledValue()

        made = self._dumped(CallPickler, (DeviceCall(rebuild.remake, name, text), None, None))[0]
        made.needs.update({("__main__", each): True for each in sorted(names)})
        made.note = name
        return made

    def _parts(self, key: Key, value: Any) -> tuple[Any, Any, Any]:
        """A variable's value; and the content and the attributes to put into it, if the device's import makes it."""
        if self.held.get(id(value), [None])[0] == key and not self.is_by_value(key[0]):
            if type(value) not in CONTAINERS:
                return value, None, dict(getattr(value, "__dict__", {}))
            factory = {"default_factory": value.default_factory} if type(value) is defaultdict else None
            return value, dict(value) if isinstance(value, dict) else list(value), factory
        if self.is_by_value(key[0]) or not is_definition(value) or value.__module__ != key[0]:
            return value, None, None
        if is_dispatcher(value) and is_named(value):
            return (
                value,
                {kind: each for kind, each in value.registry.items() if self.is_by_value(each.__module__)},
                None,
            )
        if isinstance(value, type) and not is_named(value):
            return DeviceCall(rebuild.imported, *key), None, None
        return value, None, self._data_attributes(value) if is_named(value) else None

    def _data_attributes(self, definition: Any) -> dict[str, Any]:
        """The attributes of an imported class or function that the program may have changed."""
        if type(definition) not in (type, abc.ABCMeta, FunctionType):
            return {}
        is_ours = type(definition) is FunctionType and self.is_own(definition.__globals__.get("__name__", ""))
        return (_hidden.attributes(definition, self._assigned) if is_ours else {}) | {
            name: value
            for name, value in vars(definition).items()
            if not name.startswith(("__", "_abc_"))
            if (type(value) is FunctionType and self.is_by_value(value.__module__))
            or not (callable(value) or hasattr(type(value), "__get__") or type(value).__name__ == "mappingproxy")
        }

    def _take_module(self, step: str, name: str) -> PickledValue:
        module = self._module(name)
        if step == MAKE:
            attributes = {each: vars(module)[each] for each in _MODULE_ATTRIBUTES if each in vars(module)}
            made = self._dumped(PathPickler, attributes)[0]
            if name in self._own:
                made.needs.update({(name, each): False for each, _ in _variables(module)})
            return made
        if name not in self._own:
            return PickledValue()
        source = _modules.source_file(_modules.locations(module)[0])
        made = PickledValue(words=set(source.words) if source else set())
        if source:
            # Parsing changes the filters of `warnings`, which the threads that send must not do.
            _ = source.tree
            self.sources[source.file] = source
        made.needs = self._mentioned(made.words | {name})
        for variable, value in _variables(module):
            is_module = type(value) is ModuleType
            if (is_module or is_definition(value)) and variable in str(value.__name__).split("."):
                # The import binds it, too. Only a definition of this module has something to add.
                home = value.__name__ if is_module else value.__module__
                has_state = (
                    not is_module and home == name and (self._hiding(name, value) or self._data_attributes(value))
                )
                is_plain = is_module or (is_named(value) and not has_state)
                if is_plain and not self.is_by_value(home) and not is_dispatcher(value):
                    made.needs.update(self.module_needs(home))
                    continue
            made.needs[name, variable] = False
        made.needs.update({key: False for key in self._patched if key[0] == name})
        return made

    # Plans.

    def plan(self, needs: dict[Key, bool], assigned: Iterable[Key] = ()) -> Plan:
        """All segments that a pickle needs. Raises if one that it cannot do without cannot travel, unless a function or
        the initializer assigns that variable."""
        asked = frozenset(needs.items())
        while True:
            reached, plan = self._plans.get(asked) or (self._reached(needs), None)
            unchecked = (key for key in reached if key[0] != SOURCE and key not in self._checked)
            changed = set(filter(self._has_changed, unchecked))
            if not changed:
                break
            self._forget(changed)
        if plan is not None:
            return plan

        segments = {key: made for key, made in self.segments.items() if key in reached}
        replaced = {*assigned, *(each for made in segments.values() for each in made.assigns)}
        for key, made in segments.items():
            reached[key] &= not (made.refusal and key in replaced)
            if reached[key] and made.refusal and not made.data:
                remedy = "" if made.is_unique else "; create it in the function or in an `initializer=`"
                raise pickle.PicklingError(made.refusal + remedy)
            if reached[key] and made.note:
                _notes.warn("remade", made.note)
        self._plans[asked] = reached, tuple((key, reached[key], made) for key, made in segments.items())
        return self._plans[asked][1]

    def _reached(self, needs: dict[Key, bool]) -> dict[Key, bool]:
        reached: dict[Key, bool] = {}
        todo = list(needs.items())
        for key, is_required in todo:
            if reached.get(key) not in (True, is_required):
                reached[key] = is_required
                todo += [(each, is_required and is_hard) for each, is_hard in self._take(key).needs.items()]
        return reached

    # Changes.

    def advance(self) -> None:
        """Begins a new moment: the next plans look at each of their variables once more."""
        self._checked.clear()
        self._look_at_modules()
        for (module, name), old in self._named.items():
            new = self._globals(module).get(name)
            if new is not old and not self.is_own(module) and self._is_patch(new):
                raise SnapshotOutdated
        has_other_hooks = _settings.hooks(self.is_own) != list(self._hooks.values())
        if has_other_hooks or not set(_modules.patched(sys.modules["__main__"])).issubset(self._patched):
            raise SnapshotOutdated

    def _mark(self, key: Key) -> StateMark:
        if key[0] in (IMPORT, MAKE):
            return _marks.of_module(self._globals(key[1])) if key[1] in self._own else StateMark()
        if key in self._hooks:
            return StateMark().with_content(self._hooks[key][1], self)
        if key[1] == NAMES:
            return StateMark(*self._globals(key[0]))

        name, _, member = key[1].removesuffix(CACHE).partition(".")
        value = self._globals(key[0]).get(name, DeletedValue)
        if value is DeletedValue or type(value) in _marks.IMMUTABLE or name in _NO_VARIABLES:
            return StateMark(value)
        if _marks.is_bare(value) and not key[1].endswith(CACHE):
            return StateMark(value, value.__code__)
        if not key[1].endswith(CACHE):
            return StateMark(value).with_content(self._parts(key, value) if is_definition(value) else value, self)

        function = rebuild.unwrapped(getattr(value, "__dict__", {}).get(member)) if member else value
        content: Any = _hidden.attributes(function, set()) if type(function) is FunctionType else None
        if is_cached(function):
            info = function.cache_info()
            content = info.misses, info.currsize > _WATCHED_ENTRIES_MAX or _hidden.cached_calls(function)
        return StateMark(function).with_content(content, self)

    def _has_changed(self, key: Key) -> bool:
        began = time.monotonic()
        self._checked.add(key)
        mark = self._mark(key)
        self._check_seconds[key] += time.monotonic() - began
        if self._check_seconds[key] > _SLOW_SECONDS:
            _notes.warn("slow", key[1])
        return mark != self._state_marks[key]

    def _forget(self, changed: set[Key]) -> None:
        """Drops segments, and those that refer to their objects. A running process reads their next versions."""
        listed = {key for key in changed if key[1] == NAMES}
        for key, made in self.segments.items():
            if made.shares & changed or listed & made.needs.keys():
                changed.add(key)

        for key in changed:
            if key in self.fixed or not self.is_own(key[0]):
                raise SnapshotOutdated
            old = self._state_marks.pop(key).objects[0]
            is_deleted = key[1].isidentifier() and key[1] not in self._globals(key[0])
            if is_deleted or (self.held.get(id(old), [None])[0] == key and not self.is_held(old)):
                raise SnapshotOutdated
            for thing in self.segments.pop(key, PickledValue()).kept:
                if self.shared.get(id(thing), [None])[0] == key:
                    del self.shared[id(thing)]
        self._plans.clear()
        self._version += 1


def _variables(module: ModuleType) -> list[tuple[str, Any]]:
    return [(name, value) for name, value in list(vars(module).items()) if not name.startswith(("__", "@"))]


def _is_filled_in_place(value: Any) -> bool:
    kind: Any = type(value)
    if kind in (*CONTAINERS, object, SimpleNamespace, argparse.Namespace):
        return True
    is_custom = kind.__reduce_ex__ is not object.__reduce_ex__ or kind.__reduce__ is not object.__reduce__
    if is_custom or hasattr(kind, "__setstate__") or issubclass(kind, tuple(IMPORTED_TYPES)):
        return False
    bases = [base for base in kind.__mro__[:-1] if base.__module__ not in ("abc", "typing")]
    is_own = all(_modules.is_own(base.__module__) and not vars(base).get("__slots__") for base in bases)
    return is_own and kind.__new__ is object.__new__
