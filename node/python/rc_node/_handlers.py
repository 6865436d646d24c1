"""Offers Python functions to the cluster as task types, for as long as a worker script runs."""

from __future__ import annotations

import atexit
import hashlib
import inspect
import os
import signal
import site
import sys
import sysconfig
import threading
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, Callable, NamedTuple, TypeVar, overload

from . import _calls, _handler_process
from ._client import Client
from ._command import listed
from ._errors import Error, RequestRefused
from ._files import log
from ._held_request import HeldRequest
from ._in_handler.runner import Handler
from ._paths import HANDLER_VARIABLE, AnyPath

H = TypeVar("H", bound=Handler)

# Windows delivers Ctrl-C only between two waits.
_WAIT_SECONDS = 1.0 if sys.platform == "win32" else None


class _Registration(NamedTuple):
    handler: Handler
    payload_type: Any
    timeout: float | None
    memory_bytes: int | None


class Worker:
    """Offers functions as task types, which every device of the cluster can then submit.

        worker = rc_node.Worker()

        @worker.task
        def words(payload):
            return len(payload["text"].split())

        worker.serve()

    The node on this device runs the handlers in its sandbox, in warm processes that each run the script up to
    ``serve()``. They can read Python's packages, the script's directory and ``files``. They can change the
    paths in ``writable``, and get the variables in ``env``. An idle process stays for the time ``warm``.

    ``fingerprint`` names the version of the handlers. The default is a hash of the script and of its own modules.
    """

    def __init__(
        self,
        client: Client | None = None,
        *,
        files: Iterable[AnyPath] = (),
        writable: Iterable[AnyPath] = (),
        env: Mapping[str, str] | None = None,
        warm: str = "10m",
        fingerprint: str | None = None,
    ) -> None:
        self._client = client
        self._files = _absolute_paths(files)
        self._writable = _absolute_paths(writable)
        self._env = dict(env or {})
        self._warm = warm
        self._fingerprint = fingerprint
        self._registrations: dict[str, _Registration] = {}
        self._stopped = threading.Event()
        atexit.register(self._warn_if_unserved)

    @overload
    def task(self, handler: H, /) -> H: ...

    @overload
    def task(
        self,
        name: str | None = None,
        /,
        *,
        payload: Any = Any,
        timeout: float | None = None,
        memory_bytes: int | None = None,
    ) -> Callable[[H], H]: ...

    def task(
        self, name: Any = None, /, *, payload: Any = Any, timeout: float | None = None, memory_bytes: int | None = None
    ) -> Any:
        """A decorator that registers a function, by default under its own name.

        The function takes the payload as a JSON value, or converted to the type ``payload``, such as a dataclass. It
        returns a JSON value or a dataclass, and may be ``async``.
        ``timeout`` limits each task in seconds, and ``memory_bytes`` its process.
        """
        if callable(name):
            return self.task(payload=payload, timeout=timeout, memory_bytes=memory_bytes)(name)

        def register(handler: H) -> H:
            task_type = name or handler.__name__
            if task_type in self._registrations:
                raise ValueError(f'{task_type} has a handler already; give this one another name with task("NAME")')
            _check_signature(task_type, handler)
            self._registrations[task_type] = _Registration(handler, payload, timeout, memory_bytes)
            return handler

        return register

    def serve(self) -> None:
        """Offers the task types until Ctrl-C, SIGTERM or ``stop()``. Running tasks then move to other workers."""
        atexit.unregister(self._warn_if_unserved)
        if _handler_process.pipes is not None:
            handlers = {name: (each.handler, each.payload_type) for name, each in self._registrations.items()}
            _handler_process.answer_tasks(_handler_process.pipes, handlers)

        if HANDLER_VARIABLE in os.environ:
            return

        offer = self._offer()
        with ExitStack() as stack, suppress(KeyboardInterrupt):
            # A temporary node would ignore the owner's limits, such as those for the battery.
            client = self._client or stack.enter_context(Client(start=False))
            if threading.current_thread() is threading.main_thread():
                stack.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, signal.default_int_handler))
            stack.enter_context(closing(_hold(client, offer)))

            print(f"offering {', '.join(self._registrations)}; Ctrl-C stops", file=sys.stderr, flush=True)
            while not self._stopped.wait(_WAIT_SECONDS):
                pass

    def stop(self) -> None:
        """Makes ``serve()`` return. May be called from any thread."""
        self._stopped.set()

    def _warn_if_unserved(self) -> None:
        modules = {getattr(registration.handler, "__module__", "") for registration in self._registrations.values()}
        # Python sets `last_value` when an exception ends the program.
        if "__main__" in modules and not hasattr(sys, "last_value"):
            log.warning("the worker has offered nothing, because the script does not call serve()")

    def _offer(self) -> dict[str, Any]:
        named = [*self._files, *self._writable]
        for path in named:
            if not path.exists():
                raise FileNotFoundError(f"{path} is among the worker's files, but does not exist")

        home = Path.home()
        links = {str(path.relative_to(home)): str(path.resolve()) for path in _outermost(named) if home in path.parents}
        program = _own_program()
        software = [str(path) for path in _outermost([*_python_files(), *self._files])]
        search_path = [*filter(None, [self._env.get("PYTHONPATH")]), *map(os.path.abspath, sys.path)]
        fingerprint = _hash_of_own_code() if self._fingerprint is None else self._fingerprint

        handlers = {}
        for name, registration in self._registrations.items():
            handlers[name] = {
                "command": _handler_process.command(name, program, links),
                "warm": self._warm,
                "software": software,
                "writable": [str(path) for path in self._writable],
                "env": {**self._env, "PYTHONPATH": os.pathsep.join(search_path)},
                "run_ms_max": None if registration.timeout is None else round(1000 * registration.timeout),
                "memory_bytes_max": registration.memory_bytes,
                "protocol": 2,
                "fingerprint": fingerprint,
            }
        return {"handlers": handlers}


def _absolute_paths(paths: Iterable[AnyPath]) -> list[Path]:
    return [Path(os.path.abspath(os.path.expanduser(path))) for path in listed(paths)]


def _check_signature(task_type: str, handler: Handler) -> None:
    try:
        inspect.signature(handler).bind("payload")
    except TypeError:
        raise TypeError(f"the handler of {task_type} must be a function with one argument, the payload") from None
    except ValueError:
        # Some built-in functions have no signature.
        pass


def _hold(client: Client, offer: dict[str, Any]) -> HeldRequest:
    try:
        return HeldRequest(client, _calls.post("/v1/handlers", offer))
    except RequestRefused as refusal:
        if refusal.code != "no_such_path":
            raise
        hint = "use a client without `url`"
        raise Error("this node takes no workers", code=refusal.code, hint=hint) from None


def _own_program() -> list[str]:
    """The arguments with which Python runs this program again."""
    main = sys.modules["__main__"]
    if main.__spec__ is not None and main.__spec__.name != "__main__":
        return [_handler_process.MODULE_FLAG, main.__spec__.name, *sys.argv[1:]]

    script = getattr(main, "__file__", "")
    if not os.path.isfile(script):
        hint = "save the handlers and the call of serve() in a file, and run that"
        raise Error("a worker must be a script, because the node runs it again", code="no_script", hint=hint)
    return [os.path.abspath(script), *sys.argv[1:]]


def _hash_of_own_code() -> str:
    """Covers the script and the modules that it has imported, wherever they lie, except for installed packages. Those
    differ between devices even if the handlers are the same."""
    installed = [
        *map(sysconfig.get_path, ["stdlib", "platstdlib"]),
        *site.getsitepackages(),
        site.getusersitepackages(),
    ]
    foreign = [Path(path).resolve() for path in [*installed, os.path.dirname(__file__)]]
    script = Path(sys.modules["__main__"].__file__ or "").resolve()

    # A script in a ZIP archive has the archive above it.
    sources = set(filter(Path.is_file, [script, *script.parents]))
    for module in list(sys.modules.values()):
        # Not `getattr`, which makes some modules import more.
        file = getattr(module, "__dict__", {}).get("__file__")
        if isinstance(file, str) and file.endswith(".py") and Path(file).stem != "sitecustomize":
            path = Path(file).resolve()
            if path.is_file() and not any(map(path.is_relative_to, foreign)):
                sources.add(path)

    hashes = sorted(hashlib.sha256(path.read_bytes()).digest() for path in sources)
    return hashlib.sha256(b"".join(hashes)).hexdigest()[:12]


def _python_files() -> list[Path]:
    """The interpreter, its search path, and modules that it has loaded from elsewhere, such as editable installs."""
    paths = [sys.executable, sys.prefix, sys.base_prefix, *sys.path]
    for name, module in list(sys.modules.items()):
        # Not `getattr`, which makes some modules import more.
        fields = getattr(module, "__dict__", {})
        file = fields.get("__file__")
        if "." not in name and isinstance(file, str):
            paths.append(os.path.dirname(file) if "__path__" in fields else file)

    # A script in the home directory must not open all the user's files to whoever submits a task.
    home = Path.home().resolve()
    existing = [Path(os.path.abspath(path)) for path in paths if os.path.exists(path or ".")]
    return [path for path in existing if not home.is_relative_to(path.resolve())]


def _outermost(paths: Iterable[Path]) -> list[Path]:
    """Leaves out each path that lies in another one. A link stays, because its target may lie elsewhere."""
    kept: list[Path] = []
    for path in sorted(set(paths)):
        if not any(path.is_relative_to(outer) and path.resolve().is_relative_to(outer.resolve()) for outer in kept):
            kept.append(path)
    return kept
