"""The caller's installed packages on a device: as an archive if they are plain Python, or as software with the caller's
versions."""

from __future__ import annotations

import io
import os
import re
import sys
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import TYPE_CHECKING, Any

from .. import _inputs, _shell
from .._worker.rebuild import PACKAGES
from . import _archive_cache, _modules

if TYPE_CHECKING:
    from .._client import Client

HERE = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
_REQUIREMENT = re.compile(r"\s*([\w.-]+)\s*(?:\[([^]]*)\])?")
_COMPILED = (".pyc", ".so", ".pyd", ".dylib", ".dll", ".pth")


def _distribution(name: str) -> Any:
    """The installed distribution with this name, or with a module of this name."""
    # Slow to load.
    from importlib import metadata

    with suppress(metadata.PackageNotFoundError):
        return metadata.distribution(name)
    files = (f"{name}/__init__.py", f"{name}.py")
    return next(
        (each for each in metadata.distributions() if any(str(file) in files for file in each.files or ())), None
    )


def _required(requests: Iterable[str]) -> dict[str, Any]:
    """The installed distributions that some requirements lead to, by their names."""
    from importlib import metadata

    found, seen = {}, set()
    todo = list(requests)
    for request in todo:
        match = _REQUIREMENT.match(request)
        if match is None or match.groups() in seen:
            continue
        seen.add(match.groups())
        with suppress(metadata.PackageNotFoundError):
            distribution = metadata.distribution(match[1])
            found[distribution.metadata["Name"]] = distribution
            extras = set(re.findall(r"[\w.-]+", match[2] or ""))
            for line in distribution.requires or ():
                needed = set(re.findall(r"""extra\s*==\s*["']([^"']+)""", line))
                todo += [line] if not needed or needed & extras else []
    return found


def remedy(module: str) -> str | None:
    """The argument that brings a module to the devices; ``None`` if it is not installed here either."""
    distribution = _distribution(module.partition(".")[0])
    return distribution and f'Executor(software=["{distribution.metadata["Name"]}"])'


def pinned(software: Iterable[str], verbatim: Iterable[str] = ()) -> tuple[list[str], list[str]]:
    """The ``with`` of a command that has the caller's versions of Python and of the named packages; and the packages
    that must travel as an archive, because they were not installed from an index. The entries of ``verbatim`` are not
    looked up among the caller's packages."""
    words, named = list(verbatim), []
    for word in software:
        match = _REQUIREMENT.fullmatch(word.removeprefix("pip:"))
        distribution = _distribution(match[1]) if match and word != "python" else None
        if match and distribution:
            named.append(distribution.metadata["Name"] + (f"[{match[2]}]" if match[2] else ""))
        else:
            words.append(word)
    if not words and not named:
        return [], []
    if not any(re.match(r"python\s*[=<>~!]|image:", word) for word in words):
        words = ["python={}.{}".format(*sys.version_info), *(word for word in words if word != "python")]
    local, direct = [], {name.partition("[")[0]: name for name in named}
    for name, distribution in _required(named).items():
        # A local label, as in 2.3.0+cpu, belongs to another index.
        version = distribution.version.partition("+")[0]
        if distribution.read_text("direct_url.json") and (distribution.read_text("INSTALLER") or "").strip() != "conda":
            local.append(name)
            direct.update({each: each for each in _required([name]) if each not in direct})
        elif name in direct:
            words.append(f"pip:{direct[name]}=={version}")
        elif not any(re.match(rf"(pip:)?{re.escape(name)}\b", word, re.IGNORECASE) for word in words):
            words.append(f"pip-constraint:{name}=={version}")
    return words, local


def chosen(
    client: Client, software: Sequence[str], packages: Iterable[str], is_pinned: bool = False
) -> tuple[list[str], list[bytes]]:
    """The ``with`` and the archives for these arguments of an executor. One that ``is_pinned`` names its devices."""
    data = client._wire.address.data
    if _shell.LOCAL in software:
        # The devices see all installed packages, so none has to travel.
        return _shell.offer(software, data, _shell.interpreter_paths(), is_pinned), []

    own = list(filter(_inputs.is_local, software))
    expanded = _inputs.with_files(own, _inputs.StoreOptions(data, is_confirmed=False))

    words, local = pinned([entry for entry in software if entry not in own], expanded)
    both = [(tuple(packages), True), (tuple(local), False)]
    return words, [archive(*which, data) for which in both if which[0]]


def interpreter(python: str, software: Iterable[str]) -> str:
    """The program that runs the calls. With the software of this device, the default is the caller's own Python."""
    return sys.executable if python == "python3" and _shell.LOCAL in software else python


def _tree(directory: Path, name: str) -> Iterator[tuple[str, str]]:
    return ((f"{name}/{file.relative_to(directory).as_posix()}", str(file)) for file in directory.rglob("*.py"))


@cache
def runtime(is_for_task: bool, data: Path | None = None) -> bytes:
    """An archive of the worker, and of this package for the modules that import it."""
    files = dict(_tree(Path(HERE, "_worker"), PACKAGES[1]))
    for name in _modules.OWN_PACKAGES:
        files.update(_tree(Path(HERE).with_name(name), name))
    # An executor removes its blobs, and sends a task again that has lost them. Other tasks get a blob of their own.
    return b"task" * is_for_task + _archive(data, files, compiled="" if is_for_task else PACKAGES[1])


@cache
def archive(packages: tuple[str, ...], with_required: bool, data: Path | None = None) -> bytes:
    """An archive of installed distributions, without their compiled extensions."""
    for request in packages:
        if not _required([request]):
            raise ValueError(f"cannot send the package {request!r}: it is not installed here")
    found = _required(packages)
    files = {
        file.as_posix(): str(file.locate())
        for name, distribution in found.items()
        if (with_required or name in packages) and name != "rc-node"
        for file in distribution.files or ()
        if file.parts[0] != ".." and file.suffix not in _COMPILED and os.path.isfile(file.locate())
    }
    return _archive(data, files)


def unpacked(zipped: bytes) -> Iterator[tuple[str, bytes]]:
    """The files of an archive for a directory: packages that open their own files fail inside a zip."""
    with zipfile.ZipFile(io.BytesIO(zipped)) as source:
        for name in source.namelist():
            if not name.endswith("/"):
                directory, _, file = name.rpartition("/")
                cached = f"{directory}/__pycache__/{file[:-4]}.{sys.implementation.cache_tag}.pyc".lstrip("/")
                yield cached if name.endswith(".pyc") else name, source.read(name)


def _with_file_name(code: CodeType, name: str) -> CodeType:
    """Tracebacks and warnings open the file that code names. Its path here may lead into the copy of the project."""
    parts = tuple(_with_file_name(part, name) if type(part) is CodeType else part for part in code.co_consts)
    return code.replace(co_filename=name, co_consts=parts)


def _archive(data: Path | None, files: dict[str, str], compiled: str = "") -> bytes:
    """With the node's ``data`` directory, the archive of an earlier run may serve."""
    sources = [*sorted(files.values()), __file__, _modules.__file__]
    return _archive_cache.cached(data, (sorted(files.items()), compiled), sources, lambda: _pack(files, compiled))


def _pack(files: dict[str, str], compiled: str) -> bytes:
    """Modules whose names begin with ``compiled`` get bytecode. The same files give the same bytes."""
    made = io.BytesIO()
    with zipfile.ZipFile(made, "w") as target:
        # `zipimport` finds a package without `__init__.py` only by the entry of its directory.
        for directory in sorted({parent.as_posix() for name in files for parent in Path(name).parents} - {"."}):
            target.writestr(zipfile.ZipInfo(directory + "/"), b"")
        for name, path in sorted(files.items()):
            target.writestr(zipfile.ZipInfo(name), Path(path).read_bytes(), zipfile.ZIP_DEFLATED, 1)
            with suppress(SyntaxError, ValueError):
                is_compiled = name.endswith(".py") and name.startswith(compiled)
                code = SourceFileLoader(name, path).get_code(name) if is_compiled else None
                if code is not None:
                    code = _with_file_name(code, f"/<rc-node>/{name}")
                    target.writestr(zipfile.ZipInfo(name + "c"), _modules.bytecode(code), zipfile.ZIP_DEFLATED, 1)
    return made.getvalue()
