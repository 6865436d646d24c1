"""Connects the application on a device to the worker. Messages, states and logs become reports, which the worker
carries out in order. The worker cannot answer, so anything that needs an answer raises an error."""

from __future__ import annotations

import io
import logging
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Any, NoReturn

from celery import Celery, Task, uuid
from celery._state import get_current_task
from celery.app.control import Control
from celery.backends.base import BaseBackend
from kombu import serialization
from kombu.exceptions import SerializerNotInstalled

from . import reports

_STORING = "store_result apply_chord set_chord_size add_to_chord save_group delete_group forget on_chord_part_return"
_READING = "get_task_meta get_group_meta restore_group task_result_exists wait_for_pending iter_native get_many get set"
_OUTWARD = ("socket.connect", "socket.sendto", "socket.getaddrinfo", "sqlite3.connect")
_PRINTS = ("stdout", "stderr")


def _refuse(what: str) -> NoReturn:
    hint = "let a chain or a chord pass results on, or route this task to a usual worker"
    raise reports.refusal(f"a task on a device of the cluster cannot {what}", hint)


class WorkerRelay:
    """The way to the worker. It is open only while a task runs: the worker has done everything else itself."""

    def __init__(self, home: str, levels: dict[str, int]) -> None:
        self.writer = reports.ReportWriter(os.dup(2))
        self.app: Any = None
        self.task: Any = None
        self._home, self._is_contained = home, False
        sys.addaudithook(self._audit)
        self._connect_output(levels)
        self._connect_celery()

    def show(self, *output: Any) -> None:
        """Reports a print or a log record, with the task that it is from: tasks may call each other directly."""
        if self.task is not None:
            current = get_current_task() or self.task
            self.writer.send("output", current.name, current.request.id, *output)

    def call(self, target: str, method: str, args: Any, kwargs: Any) -> None:
        """Lets the worker call a method of its ``app``, ``control``, ``task``, ``backend`` or ``app backend``."""
        if self.task is not None:
            self.writer.send("call", target, method, reports.dumps((args, kwargs), self.task))

    @contextmanager
    def contained(self) -> Iterator[None]:
        """Keeps a hook that the worker has run from having its effect on a server or a file a second time."""
        self._is_contained = True
        try:
            yield
        finally:
            self._is_contained = False

    def _audit(self, event: str, args: Any) -> None:
        if not self._is_contained:
            return
        is_write = event == "open" and not isinstance(args[0], int) and args[2] & (os.O_WRONLY | os.O_RDWR)
        if event in _OUTWARD or (
            is_write and not os.path.abspath(os.fsdecode(args[0])).startswith((self._home, "/dev/"))
        ):
            raise PermissionError("only the worker's run of this hook may reach servers and files")

    def _connect_output(self, levels: dict[str, int]) -> None:
        """Sends prints and log records to the worker."""
        for name in _PRINTS:
            setattr(sys, name, _PrintRelay(self, name))
        for name, level in levels.items():
            logging.getLogger(name).setLevel(level)
        logging.captureWarnings(True)
        call_handlers = logging.Logger.callHandlers

        def forward(logger: logging.Logger, record: logging.LogRecord) -> None:
            self.show("log", _fields(record), getattr(logger.parent, "name", "") == "celery.task")
            call_handlers(logger, record)

        logging.Logger.callHandlers = forward  # type: ignore[method-assign, assignment]
        logging.lastResort = logging.NullHandler()

    def _connect_celery(self) -> None:
        """Replaces Celery's ways to the broker and the backend."""
        backend = self._backend_class("app backend")
        Celery._get_backend = lambda app: backend(app)
        Celery.send_task = lambda app, *args, **options: self._send_task(app, *args, **options)
        Celery.producer_or_acquire = lambda *_, **__: nullcontext()
        Celery.connection_for_read = Celery.connection_for_write = lambda *_, **__: _refuse("connect to the broker")
        Celery.connection = Celery.broker_connection = Celery.connection_for_write
        Celery.start = lambda *_, **__: _refuse('start a worker; put that below `if __name__ == "__main__":`')
        Control.broadcast = lambda _, *args, **options: self._broadcast(*args, **options)
        Task.send_event = lambda _, *args, **fields: self.call("task", "send_event", args, fields)

    def connect_task(self, task: Any) -> None:
        """Replaces a backend that a task has for itself."""
        if type(task.backend).__name__ != "RelayBackend":
            task.backend = self._backend_class("backend")(task.app)

    def _send_task(self, app: Any, name: str, args: Any = None, kwargs: Any = None, **options: Any) -> Any:
        if self.task is not None and app is not self.app:
            _refuse("send tasks through a second application")
        # The task must see this error where it sends.
        with suppress(SerializerNotInstalled):
            serialization.dumps((args, kwargs), options.get("serializer") or app.conf.task_serializer)
        options["task_id"] = options.get("task_id") or uuid()
        result = (options.pop("result_cls", None) or app.AsyncResult)(options["task_id"])
        result.ignored = options.get("ignore_result")
        self.call("app", "send_task", (name, args, kwargs), options)
        if options.get("add_to_parent", True) and self.task is not None and app.current_worker_task:
            app.current_worker_task.add_trail(result)
        return result

    def _broadcast(self, *args: Any, **options: Any) -> None:
        if options.get("reply"):
            _refuse("wait for the replies of workers")
        self.call("control", "broadcast", args, options)

    def _backend_class(self, target: str) -> type:
        def storing(method: str) -> Any:
            def store(backend: Any, *args: Any, **kwargs: Any) -> None:
                if method == "store_result" and len(args) > 1 and not isinstance(args[1], BaseException):
                    with suppress(SerializerNotInstalled):
                        backend.encode(args[1])
                self.call(target, method, args, kwargs)

            return store

        def reading(*_: Any, **__: Any) -> NoReturn:
            _refuse("read from the result backend")

        methods = {name: storing(name) for name in _STORING.split()} | dict.fromkeys(_READING.split(), reading)
        # The worker's backend decides on chords.
        more = {"client": property(reading), "ensure_chords_allowed": lambda _: None}
        return type("RelayBackend", (BaseBackend,), methods | more)


class _PrintRelay(io.TextIOBase):
    """Passes on each ``write`` by itself, because the worker logs each one as a line."""

    encoding = "utf-8"

    def __init__(self, relay: WorkerRelay, name: str) -> None:
        self._relay, self._name = relay, name
        self.buffer = open(2, "wb", buffering=0, closefd=False)  # noqa: SIM115

    def write(self, text: str) -> int:
        self._relay.show(self._name, text.decode(errors="replace") if isinstance(text, bytes) else text)
        return len(text)

    def fileno(self) -> int:
        return 2


def _fields(record: logging.LogRecord) -> dict[str, Any]:
    try:
        message = record.getMessage()
    except Exception as error:
        # A wrong format string never fails a task.
        message = f"{record.msg!r} % {record.args!r}: {error}"
    text = logging.Formatter().formatException(record.exc_info) if record.exc_info else record.exc_text
    return {**vars(record), "msg": message, "args": None, "exc_info": None, "exc_text": text}


def drop_handlers() -> None:
    """Removes the log handlers that importing the application has added. The worker has the same ones."""
    for logger in [logging.root, *logging.root.manager.loggerDict.values()]:
        if isinstance(logger, logging.Logger):
            logger.handlers = []
    # With no handler, `logging.info` would add one.
    logging.root.addHandler(logging.NullHandler())
