"""Warns of the settings that a program makes in installed libraries, such as ``mp.dps = 40``: they do not reach the
devices. Libraries keep them anywhere, also in compiled code, so this reads the program's source."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterable, Iterator
from functools import lru_cache

from . import _modules, _notes

_SETTER = re.compile(
    r"(set|config|register|enable|disable|install).*|use|update|add_type|.*_(seed|context)|work(dps|prec)"
)
# These settings go along, or concern only the caller.
_KNOWN = re.compile(
    r"(atexit|copyreg|dask|decimal|faulthandler|gc|gettext|joblib|locale|logging|multiprocessing|os|rc_node|resource)\."
    r"|(retire_cluster|signal|sys|warnings)\.|numpy\.(seterr|set_printoptions)$|pandas\..*_accessor$"
)


def _dotted(node: ast.AST) -> list[str]:
    """``a.b().c[0]`` has the names a, b and c."""
    if isinstance(node, ast.Attribute):
        return [*_dotted(node.value), node.attr]
    if isinstance(node, (ast.Call, ast.Subscript)):
        return _dotted(node.func if isinstance(node, ast.Call) else node.value)
    return [node.id if isinstance(node, ast.Name) else ""]


def _changes(statement: ast.stmt) -> Iterator[ast.AST]:
    """The targets of assignments, and the calls that are made for their effect."""
    for node in ast.walk(statement):
        if isinstance(node, (ast.Attribute, ast.Subscript)) and isinstance(node.ctx, ast.Store):
            yield node
        calls = list(getattr(node, "decorator_list", []))
        calls += [node.value] if isinstance(node, ast.Expr) else []
        calls += [node.context_expr] if isinstance(node, ast.withitem) else []
        yield from (call for call in calls if isinstance(call, ast.Call) and _SETTER.fullmatch(_dotted(call)[-1]))


@lru_cache(1024)
def _settings(trees: tuple[ast.Module, ...]) -> list[tuple[str, str]]:
    """Each setting with its full name, and the top-level function or class that makes it, if any."""
    imports = {}
    for node in (node for tree in trees for node in ast.walk(tree)):
        if isinstance(node, ast.Import):
            imports.update({each.name.partition(".")[0]: each.name.partition(".")[0] for each in node.names})
            imports.update({each.asname: each.name for each in node.names if each.asname})
        elif isinstance(node, ast.ImportFrom) and not node.level:
            every = getattr(sys.modules.get(str(node.module)), "__dict__", ()) if node.names[0].name == "*" else ()
            imports.update({name: f"{node.module}.{name}" for name in every})
            imports.update({each.asname or each.name: f"{node.module}.{each.name}" for each in node.names})

    found = []
    for statement in (statement for tree in trees for statement in tree.body):
        for change in _changes(statement):
            first, *rest = _dotted(change)
            name = ".".join([imports.get(first, ""), *rest])
            is_variable = isinstance(change, ast.Attribute) and name.rpartition(".")[0] in sys.modules
            if first in imports and not is_variable and not _KNOWN.match(name):
                found.append((name, getattr(statement, "name", "")))
    return found


def warn(sources: Iterable[_modules.SourceFile], words: set[str], sent: set[str], pickles: list[bytes]) -> None:
    """Takes the modules of a job, whose top level runs on the device, its words, the names that its functions and
    its initializer use, and its pickles."""
    script = _modules.script_trees()
    settings = list(_settings(script))
    settings += [each for source in sources for each in _settings((source.tree,)) if each[1] in _called(script)]

    repeated = {name for name, maker in settings if maker in sent}
    for name in sorted({name for name, _ in settings} - repeated):
        library = name.partition(".")[0]
        is_used = library in words or any(library.encode() in data[: 1 << 16] for data in pickles)
        if is_used and not _modules.is_own(library):
            _notes.warn("setting", name)


@lru_cache(1)
def _called(trees: tuple[ast.Module, ...]) -> set[str]:
    return {_dotted(node)[-1] for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call)} - {""}
