"""Rebuilds the functions and classes that ``reduce`` has pickled by value, also in another version of Python."""

import io
import marshal
import sys
import types
from _weakref import ref

from . import pickle

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, Callable

#: The names of this package in the caller and on a device.
PACKAGES = ("rc_node._worker", "_rc_worker")
#: Bytecode runs only where this is equal.
BYTECODE = "{} {}.{}".format(sys.implementation.name.replace("cpython", "Python"), *sys.version_info[:2])

#: Compressed source texts by their keys.
sources: "dict[str, bytes]" = {}
#: Classes that travelled by value, by their tokens. An instance that comes back gets its original class.
classes: "dict[str, Callable[[], Any]]" = {}
#: The classes among them that were rebuilt in this process.
copies: "dict[int, tuple[str, type]]" = {}
#: A writable memory map has arrived as a read-only copy.
has_map_copies = False
_filled: "dict[int, set[str]]" = {}
_compiled: "dict[str, list[types.CodeType]]" = {}


class OtherPython(Exception):
    """The code has no source, and its bytecode belongs to another version of Python."""


class ValueUnpickler(pickle.Unpickler):
    """Reads the pickles of the other side."""

    def find_class(self, module: str, name: str) -> "Any":
        package, _, last = module.rpartition(".")
        # Python 3.11 has renamed it.
        name = "EnumMeta" if (module, name) == ("enum", "EnumType") else name
        return super().find_class(f"{__package__}.{last}" if package in PACKAGES else module, name)


def loads(data: bytes) -> "Any":
    return ValueUnpickler(io.BytesIO(data)).load()


def imported(module: str, *names: str) -> "Any":
    if module not in sys.modules:
        __import__(module)
    found = sys.modules[module]
    for name in names:
        found = getattr(found, name)
    return found


def made_module(name: str) -> types.ModuleType:
    """The module that receives variables which travel by value."""
    if name not in sys.modules:
        parent, _, last = name.rpartition(".")
        module = sys.modules[name] = types.ModuleType(name.partition("#")[0])
        if parent and "#" not in name:
            try:
                setattr(imported(parent), last, module)
            except ImportError:
                setattr(made_module(parent), last, module)
    return sys.modules[name]


def codes(code: types.CodeType) -> "list[types.CodeType]":
    """A code object and all that are nested in it."""
    return [code, *(inner for part in code.co_consts if isinstance(part, types.CodeType) for inner in codes(part))]


def compiled(source: str, file: str, flags: int = 0) -> "list[types.CodeType]":
    """Compiles a text without running it. It may be the cell of a notebook, with ``await`` at its top level."""
    import _ast
    import warnings

    flags |= getattr(_ast, "PyCF_ALLOW_TOP_LEVEL_AWAIT", 0)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return codes(compile(source, file, "exec", flags, dont_inherit=True))


def source_text(key: str) -> str:
    return str(imported("zlib").decompress(sources[key]).decode())


def make_code(version: str, bytecode: bytes, name: str, file: str, place: "tuple[Any, ...] | None") -> "Any":
    """``place`` finds the function in its source: the source's key, the line, and its rank among its like there."""
    if version == BYTECODE:
        code = marshal.loads(bytecode)
        # `inspect` then finds the source in the copy of the project.
        return code if code.co_filename == file else code.replace(co_filename=file)
    if place is None:
        raise OtherPython(f"the source of {name} in {file} is not available")
    key, flags, line, rank, count, names = place
    if key not in _compiled:
        try:
            _compiled[key] = compiled(source_text(key), file, flags)
        except (SyntaxError, ValueError) as error:
            raise OtherPython(f"it cannot compile {file}: {error}") from None
    alike = [code for code in _compiled[key] if (code.co_name, code.co_firstlineno) == (name, line)]
    if len(alike) != count or (count > 1 and sorted(alike[rank].co_names) != names):
        raise OtherPython(f"line {line} of {file} has several functions that it cannot tell apart")
    return alike[rank]


def make_cell() -> "Any":
    content: object
    if False:
        content = None  # type: ignore[unreachable,unused-ignore]
    return (lambda: content).__closure__[0]  # type: ignore[index]


def fill_cell(cell: "Any", state: "tuple[object]") -> None:
    content: object = None

    def store(value: object) -> None:
        nonlocal content
        content = value

    # Python 3.6 cannot assign to `cell_contents`.
    types.FunctionType(store.__code__, {}, "store", None, (cell,))(state[0])


def make_function(code: types.CodeType, module: types.ModuleType, cells: "dict[str, Any]") -> "Any":
    vars(module).setdefault("__builtins__", imported("builtins"))
    closure = tuple(cells[name] if name in cells else make_cell() for name in code.co_freevars)
    return types.FunctionType(code, vars(module), None, None, closure)


def set_attributes(target: object, attributes: "dict[str, Any]") -> None:
    for name, value in attributes.items():
        setattr(target, name, value)


def make_cached(function: "Any", maxsize: "int | None", typed: bool) -> "Any":
    return imported("functools").lru_cache(maxsize, typed)(function)


def unwrapped(member: "Any") -> "Any":
    return member.__func__ if type(member) in (classmethod, staticmethod) else member


def method(kind: type, name: str) -> "Any":
    return unwrapped(vars(kind)[name])


def fill_cache(cached: "Any", calls: "list[tuple[Any, Any, Any]]") -> None:
    """An ``lru_cache`` takes entries only from its function, so that gets code which returns them."""
    function, scope = cached.__wrapped__, {}  # type: (Any, dict[str, Any])
    # The code must have as many free variables as the function has cells.
    cells = "".join(f"cell{number}," for number in range(len(function.__code__.co_freevars)))
    exec(f"def make({cells}): return lambda *args, _rc_result, **named: (_rc_result, {cells})[0]", scope)
    before = function.__code__, function.__kwdefaults__
    cached.cache_clear()
    try:
        function.__code__ = scope["make"](*function.__code__.co_freevars).__code__
        for args, keywords, result in calls:
            function.__kwdefaults__ = {"_rc_result": result}
            cached(*args, **keywords)
    finally:
        function.__code__, function.__kwdefaults__ = before


def set_variable(variable: "Any", state: "tuple[object]") -> None:
    """Sets a ``ContextVar``."""
    variable.set(state[0])


def fill_dispatcher(dispatcher: "Any", registry: "dict[type, Any]") -> None:
    for kind, function in registry.items():
        dispatcher.register(kind, function)


def call(module: str, name: str, args: "tuple[Any, ...]", keywords: "dict[str, Any]") -> "Any":
    return imported(module, name)(*args, **keywords)


def read_only(array: "Any") -> "Any":
    global has_map_copies
    has_map_copies = True
    array.flags.writeable = False
    return array


def connect(file: str, script: str, attributes: "dict[str, Any]") -> "Any":
    db = imported("sqlite3").connect(file, check_same_thread=False)
    db.executescript(script)
    set_attributes(db, attributes)
    return db


def remake(name: str, statements: str) -> "Any":
    variables = vars(sys.modules["__main__"])
    exec(statements, variables)
    return variables[name]


def make_alias(name: str, module: str, parameters: "list[str]", value: "list[Any]") -> "Any":
    """Only the statement ``type`` makes an alias whose value, which may contain the alias, comes later."""
    scope = {"__name__": module, "_rc_value": value}
    exec(f"type {name}{'[' + ', '.join(parameters) + ']' if parameters else ''} = _rc_value[0]", scope)
    return scope[name]


def fill_alias(_alias: object, state: "tuple[list[Any], object]") -> None:
    state[0].append(state[1])


def become_child() -> None:
    """Tells ``multiprocessing`` that this is not the main process."""
    process = imported("multiprocessing.process")
    process.current_process().name = "ForkProcess-1"
    if hasattr(process, "_ParentProcess"):
        process._parent_process = process._ParentProcess(
            "MainProcess", imported("os").getppid(), imported("os").pipe()[0]
        )


def set_handler(name: str, handler: "Any") -> None:
    imported("signal").signal(imported("signal", name), handler)


def make_logger(name: str, kind: type) -> "Any":
    """An import may have made the logger before its class was there."""
    logger = imported("logging").getLogger(name)
    logger.__class__ = kind
    return logger


class CategoryByName(type):
    """Stands in a filter for a class of warnings, so that its module need not be imported."""

    def __subclasscheck__(cls, kind: type) -> bool:
        return any((base.__module__, base.__qualname__) == (cls.__module__, cls.__name__) for base in kind.__mro__)


def set_filters(filters: "list[tuple[Any, ...]]") -> None:
    warnings = imported("warnings")
    warnings.resetwarnings()
    for action, message, (home, name), module, line in filters:
        kind = vars(imported("builtins")).get(name) if home == "builtins" else None
        kind = kind or CategoryByName(name, (Warning,), {"__module__": home})
        warnings.filterwarnings(action, message, kind, module, line, append=True)


def make_object(kind: type, base: "Any", attributes: "dict[str, Any]", slots: "dict[str, Any]") -> "Any":
    """An object that no code of its class has touched. It has the fields that its hash may need while it is filled."""
    thing = base.__new__(kind)
    fill_object(thing, (object, attributes or None, slots, ()))
    return thing


def fill_object(thing: "Any", state: "tuple[Any, ...]") -> None:
    base, attributes, slots, content = state
    if attributes is not None:
        object.__setattr__(thing, "__dict__", attributes)
    for name, value in slots.items():
        object.__setattr__(thing, name, value)
    if issubclass(base, dict):
        for key, value in zip(*content):
            base.__setitem__(thing, key, value)
    elif content:
        base.__init__(thing, *content)


def known_class(token: str) -> "Any":
    found = classes[token]() if token in classes else None
    if found is None:
        raise pickle.UnpicklingError(f"the class {token.partition('#')[0]} does not exist in this process")
    return found


def make_class(token: str, make: "Callable[..., type]", *args: "Any") -> "Any":
    """A class without its attributes, which may refer to it."""
    kind = classes[token]() if token in classes else None
    if kind is None:
        # The caller has run these hooks, and their effects travel with the variables.
        bases = {base for direct in args[2] for base in direct.__mro__[:-1]}
        hooks = {base: vars(base).get("__init_subclass__") for base in bases}
        hooks = {base: hook for base, hook in hooks.items() if isinstance(hook, classmethod)}
        for base in hooks:
            type.__setattr__(base, "__init_subclass__", classmethod(lambda *_, **__: None))
        try:
            kind = make(*args)
        finally:
            for base, hook in hooks.items():
                type.__setattr__(base, "__init_subclass__", hook)
        classes[token], copies[id(kind)] = ref(kind), (token, kind)
    return kind


def plain_class(meta: "Any", name: str, bases: "tuple[type, ...]", body: "dict[str, Any]") -> "Any":
    # Skips metaclasses that are written in Python, for the same reason as the hooks.
    abstract = imported("abc").ABCMeta
    native = next(kind for kind in meta.__mro__ if isinstance(vars(kind).get("__new__"), types.BuiltinFunctionType))
    if native is not type:
        return meta(name, bases, body)
    return (abstract if issubclass(meta, abstract) else type).__new__(meta, name, bases, body)


def tuple_class(_meta: type, name: str, _bases: "tuple[type, ...]", fields: "Any", defaults: "Any") -> "Any":
    kind = imported("collections").namedtuple(name, fields, rename=True)
    kind.__new__.__defaults__ = defaults
    return kind


def enum_class(
    meta: "Any", name: str, bases: "tuple[type, ...]", mixin: "Any", members: "Any", options: "Any"
) -> "Any":
    waiting = iter(members.values())

    def new(kind: type, _given: object) -> object:
        raw, value = next(waiting)
        member = mixin.__new__(kind, *raw)
        member._value_ = value
        return member

    body = meta.__prepare__(name, bases)
    if members:
        body["__new__"], body["__init__"] = new, lambda *_: None
    for member, (_, value) in members.items():
        # Early versions of Python 3.11 take the bits of a flag from here.
        body[member] = value if isinstance(value, int) else None
    if options and sys.version_info >= (3, 11):
        options = {"boundary": imported("enum").FlagBoundary(options)}
    else:
        options = {}
    kind = meta(name, bases, body, **options)
    if members:
        type.__delattr__(kind, "__init__")
    return kind


def fill_class(kind: "Any", state: "dict[str, Any]") -> None:
    if id(kind) not in copies:
        return
    # The class arrives again when the caller has changed it.
    for name in _filled.get(id(kind), set()).intersection(vars(kind)).difference(state["attributes"]):
        type.__delattr__(kind, name)
    _filled[id(kind)] = set(state["attributes"])
    if "dataclass" in state and "__dataclass_fields__" not in vars(kind):
        _generate_methods(kind, *state["dataclass"])
    for name, value in state["attributes"].items():
        type.__setattr__(kind, name, value)
    for value in state["attributes"].values():
        # Its own objects have entered these before the class had its `__hash__`.
        if type(value) in (dict, set) and any(type(each) is kind for each in value):
            items = list(value.items() if type(value) is dict else value)
            value.clear()
            value.update(items)
    for name, attributes in state.get("members", {}).items():
        vars(kind[name]).update(attributes)
    if "protocol" in state:
        # Each version of Python prepares a protocol in its own way.
        typing = imported("typing")
        vars(typing.Protocol)["__init_subclass__"].__func__(kind)
        type(typing.Protocol).__init__(kind, kind.__name__, kind.__bases__, {})  # type: ignore[misc,unused-ignore]
        if state["protocol"]:
            typing.runtime_checkable(kind)
    for subclass in state.get("registered", ()):
        imported("abc").ABCMeta.register(kind, subclass)


def _generate_methods(kind: "Any", options: "Any", fields: "Any", has_post_init: bool) -> None:
    """Makes a dataclass again, because its generated methods have no source."""
    dataclasses = imported("dataclasses")
    markers = {"_FIELD_CLASSVAR": imported("typing").ClassVar, "_FIELD_INITVAR": dataclasses.InitVar}
    temporary = {"__annotations__": {name: markers.get(role, object) for name, role, _, _ in fields}}
    for name, role, _, keywords in fields:
        if role == "_FIELD" and not keywords["init"] and "default" in keywords and hasattr(kind, "__slots__"):
            keywords["default_factory"] = imported("itertools").repeat(keywords.pop("default")).__next__
        temporary[name] = dataclasses.field(**keywords)
    if has_post_init:
        temporary["__post_init__"] = {}
    before = dict(vars(kind))
    for name, value in temporary.items():
        type.__setattr__(kind, name, value)
    # Without a text, `dataclass` writes one from the signature, which is slow.
    type.__setattr__(kind, "__doc__", kind.__name__)
    dataclasses.dataclass(**options)(kind)
    for name in temporary:
        if name in before:
            type.__setattr__(kind, name, before[name])
        elif name in vars(kind):
            type.__delattr__(kind, name)
    for name, _, annotation, _ in fields:
        kind.__dataclass_fields__[name].type = annotation
        if options["init"] and name in kind.__init__.__annotations__:
            kind.__init__.__annotations__[name] = annotation
