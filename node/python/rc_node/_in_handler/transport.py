"""The transports of ``Client()`` and ``AsyncClient()`` in a handler. They turn the calls of the HTTP API that concern
subtasks and blobs into requests of the worker protocol, and refuse all others."""

from __future__ import annotations

import io
import json
import re
import shutil
from base64 import b64encode
from collections.abc import AsyncGenerator, AsyncIterator, Iterable
from concurrent.futures import Future, as_completed
from contextlib import asynccontextmanager
from typing import IO, Any, Callable
from urllib.parse import parse_qs, unquote, urlsplit

from .._calls import ApiCall
from .._errors import RequestRefused
from .._results import TaskOutcome
from .._wire import READ_BYTES, SyncTransport
from . import channel


def _unsupported(call: ApiCall) -> RequestRefused:
    hint = "a handler can submit tasks, wait for them, cancel them, and store and fetch blobs"
    message = f"a handler cannot use {call.method} {urlsplit(call.path).path}"
    return RequestRefused(message, code="not_in_handler", hint=hint)


def _match(call: ApiCall, route: str) -> str | None:
    """The part of the path that stands for the ``*`` of a route such as ``GET /v1/blobs/*``, if the call is for it."""
    found = re.fullmatch(route.replace("*", "([^/]+)"), f"{call.method} {urlsplit(call.path).path}")
    return unquote(found[1]) if found else None


def _start_wait(task_id: str, seconds: float | None) -> Future[Any]:
    return channel.connected().request("wait", {"task": task_id, "seconds": seconds})


class _BlobAnswer:
    """A fetched blob, with the methods by which a client reads an ``HttpExchange``."""

    def __init__(self, blob: IO[bytes]) -> None:
        self._blob = blob

    async def body(self) -> bytes:
        return self._blob.read()

    async def parts(self) -> AsyncIterator[bytes]:
        while part := self._blob.read(READ_BYTES):
            yield part


class HandlerTransport(SyncTransport):
    """Blocks until the node has answered."""

    async def _answer(self, future: Future[Any]) -> Any:
        return future.result()

    async def _request(self, kind: str, content: IO[bytes] | None = None, **fields: Any) -> Any:
        return await self._answer(channel.connected().request(kind, fields, content))

    async def call(self, call: ApiCall) -> Any:
        target = urlsplit(call.path)
        if (call.method, target.path) == ("POST", "/v1/tasks") and isinstance(call.body, bytes):
            return await self._submit(json.loads(call.body))
        if (call.method, target.path) == ("POST", "/v1/blobs"):
            return {"blob": await self._put_blob(call.body)}
        if task_id := _match(call, "GET /v1/tasks/*/result"):
            [seconds] = parse_qs(target.query).get("wait", ["0"])
            return await self._answer(_start_wait(task_id, float(seconds)))
        if task_id := _match(call, "DELETE /v1/tasks/*"):
            return await self._request("cancel", task=task_id)
        raise _unsupported(call)

    async def _submit(self, body: Any) -> Any:
        is_list = isinstance(body, list)
        task_ids = await self._request("submit", tasks=body if is_list else [body])
        accepted = [{"task_id": task_id, "status": "pending"} for task_id in task_ids]
        return accepted if is_list else accepted[0]

    async def _put_blob(self, source: bytes | IO[bytes]) -> Any:
        # The request states the length, which only a copy can tell for certain.
        with channel.spool() as copy:
            shutil.copyfileobj(io.BytesIO(source) if isinstance(source, bytes) else source, copy)
            length = copy.tell()
            copy.seek(0)
            return await self._request("put_blob", copy, bytes=length)

    @asynccontextmanager
    async def ask(self, call: ApiCall) -> AsyncIterator[Any]:
        blob_hash = _match(call, "GET /v1/blobs/*")
        if blob_hash is None:
            raise _unsupported(call)
        with await self._request("get_blob", blob=blob_hash) as blob:
            yield _BlobAnswer(blob)

    async def lines(self, call: Callable[[], ApiCall], resumes: bool) -> AsyncGenerator[Any, None]:
        """The log of a subtask, which a handler gets only from its result."""
        task_id = _match(call(), "GET /v1/tasks/*/logs")
        if task_id is None:
            raise _unsupported(call())

        follows = "follow=false" not in call().path
        outcome = await self.wait(task_id, None if follows else 0)
        for stream, output in [("stdout", outcome.stdout), ("stderr", outcome.stderr)]:
            if output:
                yield {"event": "output", "stream": stream, "offset": 0, "base64": b64encode(output).decode()}
        if outcome.ended:
            yield {"event": "ended", "status": outcome.status, "truncated": outcome.truncated}

    async def wait(self, task_id: str, timeout: float | None) -> TaskOutcome:
        return TaskOutcome.read(await self._answer(_start_wait(task_id, timeout)))

    async def outcomes(self, task_ids: Iterable[str]) -> AsyncGenerator[TaskOutcome, None]:
        for future in as_completed([_start_wait(task_id, None) for task_id in dict.fromkeys(task_ids)]):
            yield TaskOutcome.read(future.result())


class AsyncHandlerTransport(HandlerTransport):
    """Lets the event loop run while it waits."""

    async def _answer(self, future: Future[Any]) -> Any:
        # Slow to load, and only needed here.
        import asyncio

        return await asyncio.wrap_future(future)
