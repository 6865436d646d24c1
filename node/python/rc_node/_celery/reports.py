"""The reports that a running task sends to the worker, and the values in them.

A report is a JSON list on the standard error, which the cluster streams. Programs that the task starts write there,
too, so a report goes in marked pieces that the system writes atomically.
"""

from __future__ import annotations

import base64
import io
import json
import os
import pickle
import select
import signal
import threading
import types
from collections.abc import Iterator
from typing import Any

from celery import Celery
from celery.app.task import Context
from celery.backends.base import Backend
from celery.exceptions import Retry

from .._errors import RemoteError

_MARK = b"\x1erc "
# Leaves room for the mark and the process id.
_PIECE_BYTES = getattr(select, "PIPE_BUF", 512) - 32


class ReportWriter:
    """Writes reports from any thread or child process."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def send(self, *report: Any) -> None:
        data = json.dumps(report, default=str).encode()
        writer = b"%x.%x" % (os.getpid(), threading.get_native_id())
        # A soft time limit must not leave half a report.
        before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
        try:
            for start in range(0, len(data), _PIECE_BYTES):
                more = b"+" if start + _PIECE_BYTES < len(data) else b"."
                os.write(self._descriptor, b"%s%s %s%s\n" % (_MARK, writer, more, data[start : start + _PIECE_BYTES]))
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)


class ReportReader:
    """Splits a stream into reports. Other output becomes the report ``["raw", bytes]``."""

    def __init__(self) -> None:
        self._line = bytearray()
        self._pieces: dict[bytes, list[bytes]] = {}

    def feed(self, data: bytes) -> Iterator[list[Any]]:
        *ends, rest = data.split(b"\n")
        for end in ends:
            raw, mark, piece = bytes(self._line + end).partition(_MARK)
            self._line.clear()
            if raw or not mark:
                yield ["raw", raw if mark else raw + b"\n"]
            if mark:
                writer, _, piece = piece.partition(b" ")
                self._pieces.setdefault(writer, []).append(piece[1:])
                if piece.startswith(b"."):
                    yield json.loads(b"".join(self._pieces.pop(writer)))
        self._line += rest


class _ValuePickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO, task: Any) -> None:
        super().__init__(file, 4)
        self._task = task

    def persistent_id(self, value: Any) -> str | None:
        # Without `isinstance`, which would evaluate lazy objects.
        kind = type(value)
        if issubclass(kind, Celery):
            return "app"
        if issubclass(kind, Backend):
            return "backend" if value is self._task.backend else "app backend"
        return "request" if issubclass(kind, Context) and value is self._task.request else None

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if issubclass(kind, Retry):
            return kind, (value.message, value.exc, value.when), {"excs": value.excs}
        if not issubclass(kind, BaseException) or not isinstance(kind.__init__, types.FunctionType):
            return NotImplemented
        if kind.__reduce__ is not BaseException.__reduce__:
            return NotImplemented
        # Pickle would call the class with `args`, which its own `__init__` may refuse or change.
        return _exception, (kind, value.args), vars(value)


def _exception(kind: type[BaseException], args: tuple[Any, ...]) -> BaseException:
    error = kind.__new__(kind)
    error.args = args
    return error


class _ValueUnpickler(pickle.Unpickler):
    task: Any

    def persistent_load(self, name: str) -> Any:
        task = self.task
        return {"app": task.app, "backend": task.backend, "app backend": task.app.backend}.get(name, task.request)


def dumps(value: Any, task: Any) -> str:
    """Pickles a value. The application, the backend and the request become those of the other side."""
    file = io.BytesIO()
    _ValuePickler(file, task).dump(value)
    return base64.b64encode(file.getvalue()).decode()


def loads(text: str, task: Any) -> Any:
    reader = _ValueUnpickler(io.BytesIO(base64.b64decode(text)))
    reader.task = task
    return reader.load()


def changed(owner: Any, before: dict[str, Any], task: Any) -> dict[str, str]:
    """Pickles the attributes that were set since ``before``. Each side keeps its own of those that cannot travel."""
    found = {}
    for name, value in list(vars(owner).items()):
        if name not in before or before[name] is not value:
            try:
                found[name] = dumps(value, task)
            except Exception:
                continue
    return found


def assign(owner: Any, attributes: dict[str, str], task: Any) -> None:
    vars(owner).update({name: loads(text, task) for name, text in attributes.items()})


def refusal(text: str, remedy: str, code: str = "unsupported_operation") -> RemoteError:
    """An error with its remedy in the message, because backends store nothing else of it."""
    return RemoteError(f"{text}; {remedy}", code=code)
