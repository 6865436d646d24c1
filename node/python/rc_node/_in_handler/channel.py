"""The pipes between a handler's process and its node, with version 2 of the worker protocol.

At first, the main thread reads each task itself. The first request starts a thread that reads from then on, and gives
each answer to its future. So a handler that makes no requests has no further thread, and can safely fork.
"""

from __future__ import annotations

import itertools
import json
import os
import queue
import sys
import tempfile
import threading
from concurrent.futures import Future
from typing import IO, Any

from .._calls import encode
from .._errors import NoNode, RequestRefused
from .._paths import HANDLER_VARIABLE
from .._results import Json

#: The node sets this to ``2`` if it speaks that version with the process.
PROTOCOL_VARIABLE = "RC_WORKER_PROTOCOL"

_LINE_BYTES_MAX = 16 << 20
_CHUNK_BYTES = 256 * 1024
# A larger blob waits in a temporary file.
_BLOB_MEMORY_BYTES = 8 << 20

#: Set only in a process with which the node speaks version 2, and not in its children.
current: NodeChannel | None = None


def spool() -> IO[bytes]:
    """A temporary place for a blob."""
    return tempfile.SpooledTemporaryFile(_BLOB_MEMORY_BYTES)


def connected() -> NodeChannel:
    """The channel of this process. Raises ``NoNode`` if it has none."""
    if current is not None:
        return current
    if PROTOCOL_VARIABLE in os.environ:
        raise NoNode("a child process of a handler cannot reach the node", hint="use the client in the handler itself")
    raise NoNode("a handler cannot reach this node", hint="that needs Linux, Android or macOS")


def report_progress(percent: float, text: str = "") -> None:
    """Reports the progress of the task that this handler runs, from 0 to 100. Does nothing outside a worker."""
    if current is not None:
        current.report_progress(float(percent), str(text))
    elif HANDLER_VARIABLE in os.environ:
        print(json.dumps({"progress": float(percent), "text": str(text)}), file=sys.stderr, flush=True)


class NodeChannel:
    """May be used by several threads at once."""

    def __init__(self, incoming: IO[bytes], outgoing: IO[bytes]) -> None:
        self._incoming = incoming
        self._outgoing = outgoing
        #: Guards `_outgoing`, `_has_task` and `_tasks`.
        self._lock = threading.Lock()
        self._has_task = False
        self._ids = itertools.count(1)
        self._open_requests: dict[int, Future[Any]] = {}
        #: The tasks that the reading thread has received, once there is such a thread.
        self._tasks: queue.SimpleQueue[Json | None] | None = None

    def next_task(self) -> Json | None:
        """Waits for a task. Returns ``None`` when the node has closed the pipe."""
        task = self._read_to_next_task() if self._tasks is None else self._tasks.get()
        with self._lock:
            self._has_task = task is not None
        return task

    def end_task(self, line: bytes) -> None:
        """Sends the message that ends the task. Open requests get no answer any more."""
        sys.stderr.flush()
        with self._lock:
            self._has_task = False
            self._write(line)
        self._fail_open_requests("the handler's task has ended")

    def report_progress(self, percent: float, text: str) -> None:
        line = encode({"progress": {"percent": percent, "text": text}})
        with self._lock:
            if self._has_task:
                self._write(line)

    def request(self, kind: str, fields: Json, content: IO[bytes] | None = None) -> Future[Any]:
        """Sends a request, followed by ``content``. The future gets the answer's value, or a file with its bytes."""
        request_id = next(self._ids)
        line = encode({kind: {"id": request_id, **fields}})
        if len(line) > _LINE_BYTES_MAX:
            raise ValueError("a handler can submit at most 16 MiB at once; store large data with put_blob()")

        future: Future[Any] = Future()
        # Otherwise asyncio could cancel the future, and its answer could not be set.
        future.set_running_or_notify_cancel()
        with self._lock:
            if not self._has_task:
                hint = "use the client inside a handler, and not before serve()"
                raise NoNode("a worker's process reaches the node only while it runs a task", hint=hint)
            if self._tasks is None:
                self._tasks = queue.SimpleQueue()
                threading.Thread(target=self._keep_reading, args=[self._tasks], daemon=True).start()
            self._open_requests[request_id] = future
            self._write(line, content)
        return future

    def _write(self, line: bytes, content: IO[bytes] | None = None) -> None:
        self._outgoing.write(line + b"\n")
        while content is not None and (chunk := content.read(_CHUNK_BYTES)):
            self._outgoing.write(chunk)
        self._outgoing.flush()

    def _keep_reading(self, tasks: queue.SimpleQueue[Json | None]) -> None:
        try:
            while (task := self._read_to_next_task()) is not None:
                tasks.put(task)
        finally:
            self._fail_open_requests("the connection to the node has ended")
            tasks.put(None)

    def _read_to_next_task(self) -> Json | None:
        for line in self._incoming:
            message = json.loads(line)
            if "task" in message:
                return dict(message["task"])
            if "answer" in message:
                self._deliver(message["answer"])
        return None

    def _deliver(self, answer: Json) -> None:
        value = self._read_blob(answer["bytes"]) if "bytes" in answer else answer.get("value")
        future = self._open_requests.pop(answer["id"], None)
        if future is None:
            return

        if "error" in answer:
            future.set_exception(RequestRefused(answer["error"]["message"], code=answer["error"]["code"]))
        else:
            future.set_result(value)

    def _read_blob(self, length: int) -> IO[bytes]:
        blob = spool()
        while blob.tell() < length:
            chunk = self._incoming.read(min(_CHUNK_BYTES, length - blob.tell()))
            if not chunk:
                raise EOFError("the node has not sent all of a blob")
            blob.write(chunk)
        blob.seek(0)
        return blob

    def _fail_open_requests(self, why: str) -> None:
        for request_id in list(self._open_requests):
            if future := self._open_requests.pop(request_id, None):
                future.set_exception(NoNode(why))
