"""Makes functions, their arguments and the modules that they need ready for another device."""

from __future__ import annotations

import ast
import base64
import importlib.util
import io
import pickle
import pkgutil
import py_compile
import site
import sys
import sysconfig
import tempfile
import tokenize
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import IO, TYPE_CHECKING, Any, Callable

from ._errors import RemoteError, RemoteTraceback
from ._remote import HEADER, MODULES, RESULTS
from ._results import Json, TaskOutcome

if TYPE_CHECKING:
    from ._client import Client

try:
    import cloudpickle
except ImportError:
    cloudpickle = None

# Pickles of this version can be read by Python 3.4 and later.
_PROTOCOL = 4
_MODULES_BYTES_MAX = 64 * 1024 * 1024
# Packages that replace the installed ones on a device.
_REPLACED = {"celery": Path(__file__).with_name("_on_device") / "celery"}
# Longer input travels as a blob, which takes one more request.
_TEXT_BYTES_MAX = 24 * 1024


def dumps(value: Any) -> bytes:
    """Pickles a value. With cloudpickle, that includes what is defined in a script, a notebook or a function."""
    try:
        data = pickle.dumps(value, _PROTOCOL)
        if b"__main__" not in data:
            return data
        if cloudpickle is None:
            if not hasattr(sys.modules["__main__"], "__file__"):
                raise pickle.PicklingError("it is defined in an interactive session")
            return data
    except (pickle.PicklingError, AttributeError, TypeError) as error:
        if cloudpickle is None:
            hint = "install cloudpickle to send functions that are defined inside others, lambdas and the like"
            raise pickle.PicklingError(f"{error}; {hint}") from None
    return bytes(cloudpickle.dumps(value, _PROTOCOL))


def has_bytecode(data: bytes) -> bool:
    """Whether only the same version of Python can read it."""
    return b"cloudpickle" in data


def main_source(pickles: Sequence[bytes]) -> bytes | None:
    """Returns the parts of the running script that these pickles need; ``None`` if they need none."""
    wanting = [data for data in pickles if b"__main__" in data and not has_bytecode(data)]
    path = getattr(sys.modules.get("__main__"), "__file__", None)
    if path is None or not wanting:
        return None
    # The device runs this script under that name.
    sys.modules.setdefault("__mp_main__", sys.modules["__main__"])
    names: set[str] = set()
    for data in wanting:
        reader = _MainNameCollector(io.BytesIO(data))
        reader.load()
        names |= reader.names
    with tokenize.open(path) as file:
        return definitions(file.read(), names).encode()


class _MainNameCollector(pickle.Unpickler):
    """Collects what a pickle takes from the running script."""

    def __init__(self, file: IO[bytes]) -> None:
        super().__init__(file)
        self.names: set[str] = set()

    def find_class(self, module: str, name: str) -> Any:
        if module in ("__main__", "__mp_main__"):
            self.names.add(name.partition(".")[0])
        return super().find_class(module, name)


def definitions(source: str, names: set[str]) -> str:
    """The statements of a script that define certain names and what these need. The script's other work, such as
    sending these very calls, must not be done again on the device. Lines keep their numbers."""
    statements = [(node, _defined(node)) for node in ast.parse(source).body if not _is_main_part(node)]
    needed = set(names)
    kept: set[ast.stmt] = set()
    size = -1
    while len(kept) > size:
        size = len(kept)
        for node, defined in statements:
            if node not in kept and (defined & needed or "*" in defined):
                kept.add(node)
                needed |= {part.id for part in ast.walk(node) if isinstance(part, ast.Name)}
    lines: set[int] = set()
    for node in kept:
        first = min([node.lineno, *(part.lineno for part in getattr(node, "decorator_list", []))])
        lines.update(range(first, (node.end_lineno or first) + 1))
    return "\n".join(line if number in lines else "" for number, line in enumerate(source.split("\n"), 1))


def _is_main_part(node: ast.stmt) -> bool:
    """Whether this is `if __name__ == "__main__":`."""
    return isinstance(node, ast.If) and any(
        isinstance(part, ast.Name) and part.id == "__name__" for part in ast.walk(node.test)
    )


def _defined(node: ast.AST) -> set[str]:
    """The names that a statement defines or changes; `*` if it could be any."""
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
        return {node.name}
    if isinstance(node, (ast.Import, ast.ImportFrom)):
        if isinstance(node, ast.ImportFrom) and node.module == "__future__":
            return {"*"}
        return {alias.asname or alias.name.partition(".")[0] for alias in node.names}
    if isinstance(node, (ast.Assign, ast.AugAssign, ast.AnnAssign)):
        targets: list[ast.expr] = node.targets if isinstance(node, ast.Assign) else [node.target]
        return {part.id for target in targets for part in ast.walk(target) if isinstance(part, ast.Name)}
    return set().union(*(_defined(part) for part in ast.iter_child_nodes(node) if not isinstance(part, ast.expr)))


def job(calls: Sequence[tuple[bytes, bytes]], seconds: float, is_task: bool = False) -> tuple[bytes, bool]:
    """The input of a process that does these calls, each a pickled function and its pickled arguments, and whether it
    holds bytecode. With ``is_task``, the process fails if the call does."""
    functions = {function: number for number, (function, _) in enumerate(calls)}
    pickles = [*functions, *(args for _, args in calls)]
    bytecode = any(map(has_bytecode, pickles))
    fields = {
        "version": tuple(sys.version_info[:2]),
        "bytecode": bytecode,
        "seconds": seconds,
        "is_task": is_task,
        "main": main_source(pickles),
        "functions": {number: function for function, number in functions.items()},
        "calls": [(functions[function], args) for function, args in calls],
    }
    return pickle.dumps(fields, _PROTOCOL), bytecode


def payload(client: Client, python: str, data: bytes, modules: str) -> Json:
    """The payload of the command that does a job. ``modules`` is the blob of an archive, or empty."""
    is_text = len(data) <= _TEXT_BYTES_MAX
    source = (pkgutil.get_data("rc_node", "_remote.py") or b"").decode()
    fields: Json = {"argv": [python, "-c", source, "text" if is_text else "blob"], "out": [RESULTS]}
    if is_text:
        fields["stdin"] = base64.b64encode(data).decode()
    else:
        fields["stdin_blob"] = client.put_blob(data)
    if modules:
        fields["in"] = [{"path": MODULES, "blob": modules}]
    return fields


def reports(client: Client, result: TaskOutcome) -> Iterator[tuple[Any, ...]]:
    """Yields the reports of a process: ``("value" | "error", number, seconds, data)`` or ``("unfit", kind, what)``."""
    if not result.stdout.startswith(HEADER):
        return
    # A process that was ended may have left half a report.
    for line in result.stdout[len(HEADER) :].split(b"\n")[:-1]:
        yield pickle.loads(base64.b64decode(line))
    for file in (result.value or {}).get("files") or []:
        left = io.BytesIO(client.get_blob(file["blob"]))
        with suppress(EOFError, pickle.UnpicklingError):
            while True:
                yield pickle.load(left)


def raised(data: Any, device: str | None) -> BaseException:
    """The exception that a report of an error describes."""
    pickled, short, text = data
    error: Any = None
    with suppress(Exception):
        error = pickle.loads(pickled) if pickled is not None else None
    ready: BaseException = error if isinstance(error, BaseException) else RemoteError(short, code="task_error")
    ready.__cause__ = RemoteTraceback(f"on {device}:\n{text}")
    return ready


def _installed() -> list[Path]:
    paths = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    paths += [site.getusersitepackages(), *site.getsitepackages()]
    return [Path(path).resolve() for path in paths]


@cache
def own_source(name: str) -> Path | None:
    """The file or directory of a top-level module of the user's own, which the device cannot have; ``None`` for
    installed ones."""
    if name in _REPLACED:
        return _REPLACED[name]
    try:
        spec = importlib.util.find_spec(name)
    except (ImportError, ValueError):
        return None
    if spec is None or spec.origin is None or not spec.origin.endswith(".py"):
        return None
    origin = Path(spec.origin).resolve()
    source = origin.parent if origin.name == "__init__.py" else origin
    # Part of a virtual environment may lie in the user's directory, too.
    if any(place in source.parents for place in _installed()) and name != "cloudpickle":
        return None
    return source


def reachable(function: Callable[..., Any]) -> set[str]:
    """The user's own modules that a function may need: its own one, those that this one uses, and so on."""
    waiting = [str(getattr(function, "__module__", ""))]
    seen = set(waiting)
    while waiting:
        name = waiting.pop()
        for value in list(vars(sys.modules.get(name, object)).values()):
            other = value.__name__ if isinstance(value, ModuleType) else getattr(value, "__module__", None)
            if isinstance(other, str) and other not in seen and _is_own(other):
                seen.add(other)
                waiting.append(other)
    return {name.partition(".")[0] for name in seen if _is_own(name)}


def _is_own(module: str) -> bool:
    name = module.partition(".")[0]
    is_known = name in ("", "__main__", "__mp_main__", "rc_node", "retire_cluster") or name in _REPLACED
    return not is_known and own_source(name) is not None


def pack(names: Iterable[str]) -> bytes:
    """An archive of modules that Python can import from."""
    archive = io.BytesIO()
    size = 0
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as target:
        for name in sorted(names):
            source = own_source(name)
            if source is None:
                continue
            files = [source] if source.is_file() else sorted(source.rglob("*"))
            for file in files:
                if not file.is_file() or "__pycache__" in file.parts:
                    continue
                size += file.stat().st_size
                if size > _MODULES_BYTES_MAX:
                    raise ValueError(
                        f"the module {name} and others have more than {_MODULES_BYTES_MAX >> 20} MiB, "
                        "which is too long to send; install them on the devices"
                    )
                inside = file.relative_to(source.parent)
                target.write(file, inside)
                if file.suffix == ".py":
                    _write_compiled(target, file, inside.with_suffix(".pyc"))
    return archive.getvalue()


def _write_compiled(target: zipfile.ZipFile, file: Path, inside: Path) -> None:
    """Saves the devices that have this version of Python the time to compile."""
    with tempfile.TemporaryDirectory() as directory:
        mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
        compiled = py_compile.compile(str(file), str(Path(directory, "module.pyc")), quiet=2, invalidation_mode=mode)
        if compiled is not None:
            target.write(compiled, inside)
