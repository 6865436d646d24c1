"""The warm process in which the node runs one handler of a worker script.

It runs the script again. When the script reaches ``Worker.serve``, the process answers tasks instead of offering them.
"""

from __future__ import annotations

import errno
import json
import os
import runpy
import sys
from collections.abc import Mapping
from contextlib import suppress
from typing import IO, Any, NamedTuple, NoReturn

from ._dataclasses import Mismatch
from ._errors import InvalidPayload
from ._in_handler import channel
from ._in_handler.runner import Handler, HandlerRunner
from ._paths import HANDLER_VARIABLE

#: Stands before the name of a module that was started with ``python -m``.
MODULE_FLAG = "-m"

# The node keeps less than this, and takes no message above 16 MiB.
_SUMMARY_CHARS_MAX = 10_000
_TRACEBACK_CHARS_MAX = 100_000


class TaskPipes(NamedTuple):
    """The connection to the node: lines of JSON in both directions."""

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
    os.environ[HANDLER_VARIABLE] = "1"
    if sys.platform != "win32" and channel.PROTOCOL_VARIABLE in os.environ:
        channel.current = channel.NodeChannel(pipes.payloads, pipes.results)
        os.register_at_fork(after_in_child=_forget_channel)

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
        why = "the worker script fails before serve() when the node runs it again in its sandbox"
        _refuse_all(f"{why}: {_summary(error)}", _print_traceback(error))
    _refuse_all("the worker script has ended without calling serve()")


def _link_into_home(links: Mapping[str, str]) -> None:
    """Makes ``~/models`` work, although the process has a home directory of its own."""
    for below_home, target in links.items():
        link = os.path.join(os.path.expanduser("~"), below_home)
        # Without a sandbox, the file may be there already.
        with suppress(OSError):
            os.makedirs(os.path.dirname(link), exist_ok=True)
            os.symlink(target, link)


def _forget_channel() -> None:
    channel.current = None


def answer_tasks(pipes: TaskPipes, handlers: Mapping[str, tuple[Handler, Any]]) -> NoReturn:
    """Ends the process after the last task. ``handlers`` has each function with the type of its payload."""
    if pipes.task_type not in handlers:
        _refuse_all(f"the worker script no longer registers {pipes.task_type}; start the worker again")

    runner = HandlerRunner(*handlers[pipes.task_type])
    if channel.current is None:
        _answer_lines(pipes, runner)
    else:
        _answer_messages(channel.current, runner)

    # The lines after `serve()` are the worker's, and must not run in each of its processes.
    _exit(0)


def _answer_messages(node: channel.NodeChannel, runner: HandlerRunner) -> None:
    """Version 2 of the worker protocol, in which the process outlasts an exception."""
    while (task := node.next_task()) is not None:
        node.end_task(_ending_message(runner, task["payload"]))


def _ending_message(runner: HandlerRunner, json_payload: Any) -> bytes:
    try:
        try:
            payload = runner.read_payload(json_payload)
        except Mismatch as mismatch:
            return _message("rejected", _printable(str(mismatch)))
        return b'{"result":%b}' % runner.run(payload)
    except BaseException as error:
        failure = {
            "class": "invalid_payload" if isinstance(error, InvalidPayload) else "task_error",
            "message": _summary(error),
            "traceback": _print_traceback(error),
            "ends_process": isinstance(error, MemoryError) or not isinstance(error, Exception),
        }
        return _message("error", failure)


def _answer_lines(pipes: TaskPipes, runner: HandlerRunner) -> None:
    """Version 1, in which an exception ends the process, and its last line becomes the task's error."""
    try:
        for line in pipes.payloads:
            result = runner.run(runner.read_payload(json.loads(line)))
            sys.stderr.flush()
            pipes.results.write(result + b"\n")
            pipes.results.flush()
    except (Mismatch, InvalidPayload) as error:
        print("\n" + json.dumps({"invalid_payload": str(error)}), file=sys.stderr)
        _exit(1)
    except BaseException as error:
        _print_traceback(error)
        print(_summary(error), file=sys.stderr)
        _exit(1)


def _refuse_all(why: str, traceback: str | None = None) -> NoReturn:
    """Ends a process that cannot run any task. No handler has begun, so another device may try."""
    if channel.current is None:
        print(why, file=sys.stderr)
        _exit(1)
    channel.current.end_task(_message("unable", {"message": why, "traceback": traceback}))
    _exit(0)


def _exit(code: int) -> NoReturn:
    sys.stderr.flush()
    os._exit(code)


def _message(kind: str, content: Any) -> bytes:
    return json.dumps({kind: content}).encode()


def _printable(text: str) -> str:
    """JSON cannot hold the surrogates that stand for the bytes of a file name."""
    return text.encode(errors="backslashreplace").decode()


def _print_traceback(error: BaseException) -> str:
    """Writes the traceback into the task's log, and returns it. It begins below the frames of this package."""
    import traceback

    first = error.__traceback__
    while first and first.tb_next and first.tb_frame.f_globals.get("__name__") in (__name__, HandlerRunner.__module__):
        first = first.tb_next

    text = _printable("".join(traceback.format_exception(type(error), error, first)))
    print(text, end="", file=sys.stderr)
    return text[-_TRACEBACK_CHARS_MAX:]


def _summary(error: BaseException) -> str:
    """The exception in one line, with advice."""
    import traceback

    text = " ".join(str(error)[:_SUMMARY_CHARS_MAX].split())
    if isinstance(error, InvalidPayload):
        return _printable(text)

    advice = _advice(error, [frame for frame, _ in traceback.walk_tb(error.__traceback__)][-1].f_code.co_filename)
    return _printable(f"{type(error).__name__}: {text}" + (f" ({advice})" if advice else ""))


def _advice(error: BaseException, raising_file: str) -> str:
    """The way around a limit of the sandbox, or a default, that may have caused the exception."""
    if isinstance(error, AttributeError) and str(error).startswith("'dict' object has no attribute"):
        return "to get the payload as a dataclass, register the handler with @worker.task(payload=TheClass)"
    if isinstance(error, KeyError) and raising_file == os.getenv.__code__.co_filename:
        return "a handler gets only the variables in Worker(env=...)"
    if isinstance(error, FileNotFoundError):
        return "a handler sees only the script's directory, and the paths in Worker(files=...)"
    if isinstance(error, OSError) and error.errno in (errno.EROFS, errno.EACCES):
        return "a handler can write only to $TMPDIR, and to the paths in Worker(writable=...)"
    return ""
