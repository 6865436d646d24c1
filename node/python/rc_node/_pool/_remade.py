"""Makes a variable of the script again on the device if it cannot be pickled."""

from __future__ import annotations

import ast
import sys
from contextlib import suppress
from typing import Any

from .._worker import rebuild
from . import _modules
from ._picklers import DeviceCall


def is_connection(thing: Any) -> bool:
    return type(thing) is getattr(sys.modules.get("sqlite3"), "Connection", None)


def _rows(db: Any, query: str) -> list[Any]:
    cursor = db.cursor()
    cursor.row_factory = None
    return list(cursor.execute(query))


def memory_version(db: Any) -> Any:
    """Changes with a database in memory, and with what only this connection sees of one in a file."""
    # It may be closed, or belong to another thread.
    with suppress(Exception):
        if _rows(db, "pragma database_list")[0][2]:
            return db.in_transaction
        return db.total_changes, db.in_transaction, _rows(db, "pragma schema_version")
    return None


def connection(db: Any) -> DeviceCall | None:
    """A connection to the same file, or to a copy of the memory."""
    with suppress(Exception):
        [(_, _, file)] = _rows(db, "pragma database_list")
        if file and db.in_transaction:
            return None

        script = [f"pragma foreign_keys={_rows(db, 'pragma foreign_keys')[0][0]};"]
        attributes = {name: getattr(db, name) for name in ("isolation_level", "row_factory", "text_factory")}
        try:
            db.row_factory, db.text_factory = None, str
            script[:0] = [] if file else db.iterdump()
        finally:
            db.row_factory, db.text_factory = attributes["row_factory"], attributes["text_factory"]
        return DeviceCall(rebuild.connect, file or ":memory:", "\n".join(script), attributes)
    return None


def statements(name: str) -> tuple[str, set[str]]:
    """The top-level statements of the script that define a variable, and the names in them."""
    found = [node for tree in _modules.script_trees() for node in tree.body if name in _defined(node)]
    names = {part.id for node in found for part in ast.walk(node) if isinstance(part, ast.Name)}
    return "\n".join(map(ast.unparse, found)), names - {name}


def _defined(node: ast.AST) -> set[str]:
    """The names that a statement binds or assigns into. Loops, ``with`` and the main part hold the script's work."""
    if isinstance(node, (ast.FunctionDef, ast.ClassDef)):
        return {node.name}
    if isinstance(node, ast.ImportFrom):
        return {alias.asname or alias.name for alias in node.names}
    if isinstance(node, (ast.Assign, ast.AnnAssign)):
        targets = node.targets if isinstance(node, ast.Assign) else [node.target]
        return {part.id for target in targets for part in ast.walk(target) if isinstance(part, ast.Name)}

    is_choice = isinstance(node, ast.If) and "__name__" not in ast.unparse(node.test)
    if is_choice or isinstance(node, (ast.Try, ast.ExceptHandler)):
        return set().union(*map(_defined, ast.iter_child_nodes(node)))
    return set()
