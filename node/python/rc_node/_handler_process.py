"""The warm process in which the node runs one handler of a worker script.

It runs the script again. When the script reaches ``Worker.serve``, the process answers tasks instead of offering them.
"""

from __future__ import annotations

import errno
import inspect
import json
import os
import runpy
import sys
from collections.abc import Mapping
from contextlib import suppress
from typing import IO, Any, Callable, NamedTuple, NoReturn

from ._errors import NoNode

Handler = Callable[[Any], Any]

#: Stands before the name of a module that was started with ``python -m``.
MODULE_FLAG = "-m"
#: Set for the children of a handler's process. Those of ``multiprocessing`` may import the script once more.
CHILD_VARIABLE = "RC_HANDLER_CHILD"


class TaskPipes(NamedTuple):
    """The connection to the node: a line of JSON for each payload, and one for each result."""

    task_type: str
    payloads: IO[bytes]
    results: IO[bytes]


#: Set only in a process that the node has started.
pipes: TaskPipes | None = None


def command(task_type: str, program: list[str], home_links: dict[str, str]) -> list[str]:
    """The command line of the process.

    ``program`` is the worker's command line without the interpreter. ``home_links`` has the worker's files in the home
    directory, by their paths below it.
    """
    setting = json.dumps({"task_type": task_type, "directory": os.getcwd(), "home_links": home_links})
    return [sys.executable, "-c", f"import {__name__} as process; process.main()", setting, *program]


def main() -> None:
    global pipes
    setting = json.loads(sys.argv[1])
    program = sys.argv[2:]
    pipes = TaskPipes(setting["task_type"], os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb"))

    # The script and its child processes must neither read payloads nor print between results.
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    os.environ[CHILD_VARIABLE] = "1"

    _link_into_home(setting["home_links"])
    # The sandbox has the directory only if it is among the worker's files.
    with suppress(OSError):
        os.chdir(setting["directory"])
    # `-c` has added the current directory, and `PYTHONPATH` has the worker's whole search path.
    with suppress(ValueError):
        sys.path.remove("")

    try:
        if program[0] == MODULE_FLAG:
            sys.argv = program[1:]
            runpy.run_module(program[1], run_name="__main__", alter_sys=True)
        else:
            sys.argv = program
            runpy.run_path(program[0], run_name="__main__")
    except Exception as error:
        _fail(error, "the worker script fails before serve() when the node runs it again in its sandbox: ")
    sys.exit("the worker script has ended without calling serve()")


def _link_into_home(links: Mapping[str, str]) -> None:
    """Makes ``~/models`` work, although the process has a home directory of its own."""
    for below_home, target in links.items():
        link = os.path.join(os.path.expanduser("~"), below_home)
        # Without a sandbox, the file may be there already.
        with suppress(OSError):
            os.makedirs(os.path.dirname(link), exist_ok=True)
            os.symlink(target, link)


def answer_tasks(pipes: TaskPipes, handlers: Mapping[str, Handler]) -> NoReturn:
    """Ends the process after the last task, or after an exception: its last line becomes the task's error."""
    handler = handlers.get(pipes.task_type)
    if handler is None:
        sys.exit(f"the worker script no longer registers {pipes.task_type}; start the worker again")

    try:
        with _Awaiter() as awaiter:
            for line in pipes.payloads:
                result = awaiter.value_of(handler(json.loads(line)))
                sys.stderr.flush()
                pipes.results.write(_encode(result) + b"\n")
                pipes.results.flush()
    except BaseException as error:
        _fail(error)

    # The lines after `serve()` are the worker's, and must not run in each of its processes.
    sys.stderr.flush()
    os._exit(0)


class _Awaiter:
    """Runs the coroutines of an ``async def`` handler, all on one event loop, so that they can share connections."""

    def __init__(self) -> None:
        self._loop: Any = None

    def __enter__(self) -> _Awaiter:
        return self

    def __exit__(self, *error: object) -> None:
        if self._loop is not None:
            self._loop.close()

    def value_of(self, result: Any) -> Any:
        if not inspect.isawaitable(result):
            return result
        if self._loop is None:
            import asyncio

            self._loop = asyncio.new_event_loop()
        return self._loop.run_until_complete(result)


def _encode(result: Any) -> bytes:
    try:
        return json.dumps(result, allow_nan=False).encode()
    except (TypeError, ValueError) as error:
        raise TypeError(f"the handler's result cannot be written as JSON: {error}") from None


def _fail(error: BaseException, context: str = "") -> NoReturn:
    """Prints the traceback, and then one line that becomes the task's error."""
    import traceback

    traceback.print_exception(type(error), error, error.__traceback__)
    text = " ".join(str(error).split())
    advice = _advice(error, [frame for frame, _ in traceback.walk_tb(error.__traceback__)][-1].f_code.co_filename)
    print(f"{context}{type(error).__name__}: {text}" + (f" ({advice})" if advice else ""), file=sys.stderr, flush=True)
    os._exit(1)


def _advice(error: BaseException, raising_file: str) -> str:
    """The way around a limit of the sandbox that may have caused the exception."""
    if isinstance(error, NoNode):
        return "a handler cannot reach the node"
    if isinstance(error, KeyError) and raising_file == os.getenv.__code__.co_filename:
        return "a handler gets only the variables in Worker(env=...)"
    if isinstance(error, FileNotFoundError):
        return "a handler sees only the script's directory, and the paths in Worker(files=...)"
    if isinstance(error, OSError) and error.errno in (errno.EROFS, errno.EACCES):
        return "a handler can write only to $TMPDIR, and to the paths in Worker(writable=...)"
    return ""
