"""Sorts this program's modules: installed ones, which a device must have; the user's own, which a device imports from
the project; and those that travel by value, because importing them would do something else."""

from __future__ import annotations

import ast
import dis
import hashlib
import importlib.machinery
import importlib.util
import linecache
import marshal
import os
import re
import site
import sys
import sysconfig
import warnings
import zlib
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, cached_property, lru_cache
from types import CodeType, FunctionType, ModuleType
from typing import Any

from .._worker import rebuild

OWN_PACKAGES = ("rc_node", "retire_cluster")
_READS = {"LOAD_GLOBAL", "LOAD_NAME", "LOAD_FROM_DICT_OR_GLOBALS"}
_WRITES = {"STORE_GLOBAL", "DELETE_GLOBAL"}
_FUTURE_ANNOTATIONS = 0x1000000
_WORD = re.compile(r"[\w.-]+")

_scripts: set[str] = set()


@cache
def is_installed(directory: str) -> bool:
    """Whether a directory belongs to Python or holds installed distributions."""
    places = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    places += [site.getusersitepackages(), *site.getsitepackages()]
    real = os.path.realpath(directory) + os.sep
    if any(real.startswith(os.path.realpath(place) + os.sep) for place in places):
        return True
    return bool({"site-packages", "dist-packages"} & set(real.split(os.sep)))


def locations(module: Any) -> list[str]:
    """A module's file, or the directories of a package without ``__init__.py``."""
    # Any other way to its attributes would load a lazy module.
    variables = object.__getattribute__(module, "__dict__") if issubclass(type(module), ModuleType) else {}
    with suppress(TypeError, KeyError, AttributeError):
        return [os.path.abspath(path) for path in filter(None, [variables.get("__file__")])] or [
            os.path.abspath(path) for path in variables["__path__"]
        ]
    return []


def root_of(name: str, location: str) -> str | None:
    """The directory from which a module can be imported under its name."""
    directory, file = os.path.split(location)
    path = directory if file.startswith("__init__.") else os.path.join(directory, file.partition(".")[0])
    tail = os.sep + name.replace(".", os.sep)
    return path.removesuffix(tail) or os.sep if path.endswith(tail) else None


def own_modules() -> dict[str, ModuleType]:
    """The loaded modules that have a file, and are not installed."""
    return {name: module for name, module in list(sys.modules.items()) if is_own(name)}


def is_own(name: str) -> bool:
    return _is_own(name, *locations(sys.modules.get(name))[:1])


@lru_cache(16384)
def _is_own(name: str, location: str = "") -> bool:
    if not location or name.partition(".")[0] in ("__main__", "__mp_main__", *OWN_PACKAGES):
        return False
    return not is_installed(os.path.dirname(location)) and os.path.exists(location)


def words(code: CodeType) -> set[str]:
    """The names and the words of the strings in some code: these may be modules, files or environment variables."""
    found: set[str] = set()
    for part in rebuild.codes(code):
        found.update(part.co_names)
        texts = [item for value in part.co_consts for item in (value if type(value) in (tuple, frozenset) else [value])]
        found.update(word for text in texts if type(text) is str and len(text) < 512 for word in _WORD.findall(text))
    return found


@lru_cache(4096)
def usage(code: CodeType) -> tuple[list[str], set[str], set[str]]:
    """The globals that a function uses, those that it assigns, and its words."""
    steps = [step for part in rebuild.codes(code) for step in dis.get_instructions(part)]
    written = {step.argval for step in steps if step.opname in _WRITES}
    return sorted(written | {step.argval for step in steps if step.opname in _READS}), written, words(code)


def bytecode(code: CodeType) -> bytes:
    """A ``.pyc`` that is not compared with its source. Devices with this Python need not compile."""
    # Version 2 of the format does not depend on reference counts.
    return importlib.util.MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8) + marshal.dumps(code, 2)


@dataclass(frozen=True)
class SourceFile:
    """The text of a module or of a notebook's cell, and the code that it compiles to."""

    file: str
    data: bytes
    text: str
    codes: list[CodeType]

    @cached_property
    def packed(self) -> bytes:
        return zlib.compress(self.text.encode())

    @cached_property
    def bytecode(self) -> bytes:
        return bytecode(self.codes[0])

    @cached_property
    def key(self) -> str:
        return f"{hashlib.sha256(self.packed).hexdigest()[:16]}#{self.file}"

    @cached_property
    def words(self) -> set[str]:
        return words(self.codes[0])

    @cached_property
    def _by_place(self) -> dict[tuple[str, int], list[CodeType]]:
        places: dict[tuple[str, int], list[CodeType]] = {}
        for code in self.codes:
            places.setdefault((code.co_name, code.co_firstlineno), []).append(code)
        return places

    @cached_property
    def tree(self) -> ast.Module:
        return _parsed(self.text)

    def alike(self, code: CodeType) -> list[CodeType]:
        return self._by_place.get((code.co_name, code.co_firstlineno), [])


class UnnamedModule(ModuleType):
    """Presents a dictionary of globals as a module."""

    def __init__(self, variables: dict[str, Any]) -> None:
        self._variables = variables

    @property
    def __dict__(self) -> dict[str, Any]:  # type: ignore[override]
        return self._variables


def source_file(file: str) -> SourceFile | None:
    """A file as it is now."""
    try:
        about = os.stat(file)
    except (OSError, ValueError):
        return None
    return _read(file, about.st_mtime_ns, about.st_ctime_ns, about.st_size)


@lru_cache(1024)
def _read(file: str, *_stamp: int) -> SourceFile | None:
    try:
        with open(file, "rb") as opened:
            data = opened.read()
        text = importlib.util.decode_source(data)
        return SourceFile(file, data, text, rebuild.compiled(text, file))
    except (OSError, SyntaxError, ValueError):
        return None


@lru_cache(4096)
def place(code: CodeType, file: str) -> tuple[SourceFile, tuple[Any, ...]] | None:
    """Finds a function in its source, for ``rebuild.make_code``. A file that was edited since is not its source."""
    source, flags = source_file(file), code.co_flags & _FUTURE_ANNOTATIONS
    cached: Any = linecache.cache.get(file, ())
    # Notebooks leave their cells in this cache, without a date. They compile each statement alone, to other bytecode.
    is_cell = len(cached) == 4 and cached[1] is None and file != "<string>"
    if is_cell:
        text = "".join(cached[2])
        with suppress(SyntaxError, ValueError):
            source = SourceFile(file, b"", text, rebuild.compiled(text, file, flags))
    alike = source.alike(code) if source else []
    if source is None or (code not in alike and not (is_cell and len(alike) == 1)):
        return None
    rank = alike.index(code) if code in alike else 0
    if not is_cell and is_installed(os.path.dirname(file)):
        source = _statement(source, code.co_firstlineno)
    return source, (source.key, flags, code.co_firstlineno, rank, len(alike), sorted(code.co_names))


def _statement(source: SourceFile, line: int) -> SourceFile:
    """The statement around a line of a library. The rest is long, and an older Python may not know its syntax."""
    ends = [0, *(statement.end_lineno or 0 for statement in ast.parse(source.text).body)]
    start, end = next(pair for pair in zip(ends, ends[1:]) if pair[1] >= line)
    return SourceFile(source.file, b"", "\n" * start + "\n".join(source.text.split("\n")[start:end]) + "\n", [])


def named_variables(words: set[str]) -> list[tuple[str, str]]:
    """The variables of loaded modules for which some code has all words, as for ``os.path.exists``."""
    found = []
    modules = sorted(word for word in words if word in sys.modules and word != "sys")
    for name in modules:
        if type(sys.modules.get(name)) is ModuleType:
            named = sorted(vars(sys.modules[name]).keys() & words)
            found += [(name, variable) for variable in named]
            modules += [f"{name}.{word}" for word in named if f"{name}.{word}" in sys.modules]
    return found


def script_trees() -> tuple[ast.Module, ...]:
    """The script, or the cells that a notebook has run."""
    variables = vars(sys.modules["__main__"])
    return _trees(variables.get("__file__"), tuple(variables.get("_ih", ())))


@lru_cache(1)
def _trees(file: str | None, cells: tuple[str, ...]) -> tuple[ast.Module, ...]:
    source = source_file(os.path.abspath(file)) if file else None
    return (source.tree,) if source else tuple(map(_parsed, cells))


@lru_cache(4096)
def _parsed(text: str) -> ast.Module:
    with suppress(SyntaxError, ValueError), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return ast.parse(text)
    return ast.parse("")


@lru_cache(1)
def assigned(trees: tuple[ast.Module, ...]) -> list[list[str]]:
    """The targets of assignments such as ``a.b.c = 1`` and of ``del a.b``, each as its names."""
    nodes = [node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Attribute)]
    return [ast.unparse(node).split(".") for node in nodes if not isinstance(node.ctx, ast.Load)]


def patched(script: ModuleType) -> list[tuple[str, str]]:
    """The variables of other modules that a script assigns. Those of ``sys`` belong to this process."""
    found = []
    for *path, name in assigned(script_trees()):
        owner: Any = script
        for step in path:
            owner = vars(owner).get(step) if type(owner) is ModuleType else None
        if type(owner) is ModuleType and owner is not sys and owner.__name__.partition(".")[0] not in OWN_PACKAGES:
            found.append((owner.__name__, name))
    return found


def imports_as_loaded(name: str, module: ModuleType) -> bool:
    """Whether importing one of the user's modules now would give the functions that it has."""
    location = locations(module)[0]
    # A module that submits calls at its top level is a script.
    if getattr(module.__spec__, "_initializing", False):
        _scripts.add(name)
    if name in _scripts or root_of(name, location) is None:
        return False
    if type(getattr(module, "__loader__", None)) is not importlib.machinery.SourceFileLoader:
        return True
    source = source_file(location)
    if source is None:
        return False
    values = list(vars(module).values())
    classes = [value for value in values if issubclass(type(value), type) and value.__module__ == name]
    for value in [*values, *(part for kind in classes for part in vars(kind).values())]:
        for _ in range(8):
            if type(value) in (staticmethod, classmethod, property):
                value = value.fget if type(value) is property else value.__func__
            if type(value) is FunctionType and value.__globals__ is vars(module):
                code = value.__code__
                if code.co_filename == module.__file__ and code not in source.alike(code):
                    return False
            if type(value).__module__ not in ("builtins", "functools") or not callable(value):
                break
            value = getattr(value, "__wrapped__", None)
    return True
