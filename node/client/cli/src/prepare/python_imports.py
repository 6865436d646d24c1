"""Prints as JSON the installed modules that some starts of Python import before anything else can happen.

The argument is a JSON list with the arguments of each start. Only imports at the top level of a file count: a program
may do without those in functions, conditions and ``try``. The user's own modules are read, too.
"""

from __future__ import annotations

import ast
import json
import sys
from importlib.util import find_spec
from pathlib import Path

FILES_MAX = 200
FILE_BYTES_MAX = 1 << 20
OPTIONS_WITH_VALUE = ("-W", "-X")


def imports_of(code: str | bytes) -> list[str]:
    try:
        statements = ast.parse(code).body
    except (SyntaxError, ValueError):
        return []

    names = []
    for statement in statements:
        if isinstance(statement, ast.Import):
            names += [alias.name for alias in statement.names]
        elif isinstance(statement, ast.ImportFrom) and statement.module and statement.level == 0:
            names.append(statement.module)
    return names


def imports_of_file(path: Path) -> list[str]:
    try:
        return imports_of(path.read_bytes()) if path.is_file() and path.stat().st_size <= FILE_BYTES_MAX else []
    except OSError:
        return []


def entry_of(arguments: list[str]) -> tuple[Path, list[str]]:
    """The directory in which a start finds the user's own modules, and its first imports."""
    words = iter(arguments)
    for word in words:
        if word == "-c":
            return Path(), imports_of(next(words, ""))
        if word == "-m":
            return Path(), [next(words, "")]
        if word in OPTIONS_WITH_VALUE:
            next(words, "")
        elif not word.startswith("-"):
            return Path(word).parent, imports_of_file(Path(word))
    return Path(), []


def is_installed(name: str) -> bool:
    """Whether a module lies in the environment. One of an editable project or of ``PYTHONPATH`` would not go along."""
    spec = find_spec(name)
    places = [] if spec is None else [spec.origin or "", *(spec.submodule_search_locations or [])]
    return any(Path(sys.prefix) in Path(place).parents for place in places)


def installed_imports(directory: Path, names: list[str]) -> set[str]:
    found = set()
    seen: set[str] = set()
    while names and len(seen) < FILES_MAX:
        name = names.pop()
        top = name.partition(".")[0]
        if name in seen or not top.isidentifier() or top in getattr(sys, "stdlib_module_names", ()):
            continue
        seen.add(name)

        own = directory.joinpath(*name.split("."))
        if (directory / f"{top}.py").is_file() or (directory / top / "__init__.py").is_file():
            for path in [directory / top / "__init__.py", own / "__init__.py", own.with_suffix(".py")]:
                names += imports_of_file(path)
        elif is_installed(top):
            found.add(top)
    return found


if __name__ == "__main__":
    modules: set[str] = set()
    for start in json.loads(sys.argv[1]):
        modules |= installed_imports(*entry_of(start))
    print(json.dumps(sorted(modules)))
