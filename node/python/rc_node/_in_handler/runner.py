"""Calls a handler with its payload, and stops it when the node sends SIGTERM."""

from __future__ import annotations

import inspect
import json
import os
import signal
import sys
import threading
from typing import Any, Callable

from .. import _dataclasses
from .._errors import TaskCancelled

Handler = Callable[[Any], Any]


def _dataclass_to_json(value: Any) -> Any:
    if not _dataclasses.is_instance(value):
        raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")
    return _dataclasses.to_json(value)


def _encode(result: Any) -> bytes:
    try:
        return json.dumps(result, allow_nan=False, default=_dataclass_to_json).encode()
    except (TypeError, ValueError) as error:
        raise TypeError(f"the handler's result cannot be written as JSON: {error}") from None


class HandlerRunner:
    """Runs the coroutines of an ``async def`` handler all on one event loop, so that they can share connections."""

    def __init__(self, handler: Handler, payload_type: Any) -> None:
        self._handler = handler
        self._payload_type = payload_type
        self._loop: Any = None
        #: The asyncio task of the handler, while it runs.
        self._task: Any = None
        self._is_running = False
        self._is_cancelled = False

        # A script may deal with the signal itself.
        is_default = signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
        if is_default and sys.platform != "win32" and threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGTERM, self._cancel)
            os.register_at_fork(after_in_child=self._restore_signal)

    def read_payload(self, payload: Any) -> Any:
        """Raises ``Mismatch`` if the payload does not fit the handler's dataclass."""
        return _dataclasses.read_payload(self._payload_type, payload)

    def run(self, payload: Any) -> bytes:
        """Returns the JSON of the result. After a cancel, it ends the process as soon as the handler has cleaned up."""
        try:
            self._is_running = True
            result = self._handler(payload)
            return _encode(self._await(result) if inspect.isawaitable(result) else result)
        finally:
            self._is_running = False
            if self._is_cancelled:
                self._terminate()

    def _await(self, awaitable: Any) -> Any:
        import asyncio

        self._loop = self._loop or asyncio.new_event_loop()
        self._task = asyncio.ensure_future(awaitable, loop=self._loop)
        try:
            return self._loop.run_until_complete(self._task)
        finally:
            self._task = None

    def _cancel(self, *_: object) -> None:
        if self._is_cancelled:
            return
        self._is_cancelled = True
        if not self._is_running:
            self._terminate()
        if self._task is None:
            raise TaskCancelled

        import asyncio

        interrupted = asyncio.current_task(self._loop)
        if interrupted is not self._task:
            self._loop.call_soon_threadsafe(self._task.cancel)
        # A coroutine that blocks its loop would not notice `cancel`.
        if interrupted is not None:
            raise TaskCancelled

    def _restore_signal(self) -> None:
        if signal.getsignal(signal.SIGTERM) == self._cancel:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)

    def _terminate(self) -> None:
        """Ends by the signal, so that the node can tell a kill by the system from a failure."""
        sys.stderr.flush()
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.raise_signal(signal.SIGTERM)
        # The first process of a namespace ignores signals that it does not handle.
        os._exit(128 + signal.SIGTERM)
