"""The requests of the HTTP API as values, and their JSON. Does no input or output."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from http import HTTPStatus
from typing import IO, Any, NamedTuple
from urllib.parse import quote, urlencode

from . import _dataclasses
from ._errors import Error, RequestRefused
from ._results import Json

# Longest wait of one request, in seconds; it is repeated until the task ends.
WAIT_SECONDS = 600.0
# From this HTTP status on, the answer is an error.
REFUSED = 300
NO_CONTENT = 204
# Length of a whole task id.
ID_LENGTH = 26


class ApiCall(NamedTuple):
    method: str
    path: str
    body: bytes | IO[bytes] = b""
    headers: Mapping[str, str] = {}
    #: Whether it may be sent again when it is unknown whether the node has received it.
    repeatable: bool = True

    def head(self, usual: Mapping[str, str]) -> bytes:
        fields = {"Content-Type": "application/json", **usual, **self.headers}
        if isinstance(self.body, bytes):
            fields["Content-Length"] = str(len(self.body))
        else:
            fields["Transfer-Encoding"] = "chunked"

        if re.search(r"[^!-~]", self.method + self.path) or re.search(r"[\0\r\n]", "".join(fields.values())):
            raise ValueError(f"the request for {self.path!r} has a character that HTTP does not allow there")
        lines = [f"{self.method} {self.path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items())]
        return "\r\n".join([*lines, "", ""]).encode("latin-1")


def encode(value: Any) -> bytes:
    """JSON; refuses what would change on the way."""
    try:
        return json.dumps(value, ensure_ascii=False, allow_nan=False, default=_plain).encode()
    except UnicodeEncodeError as error:
        part = error.object[max(0, error.start - 20) : error.end + 20]
        raise ValueError(
            f"{part!r} has bytes that are not UTF-8, which JSON cannot hold; send them as a file or as input instead"
        ) from None


def _plain(value: Any) -> Any:
    if _dataclasses.is_instance(value):
        return _dataclasses.to_json(value)
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, (set, frozenset)):
        return sorted(value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        raise TypeError("JSON cannot hold bytes; decode them, or store them with put_blob() and send the hash")
    # Numbers of numpy and the like.
    item = getattr(value, "item", None)
    if callable(item) and getattr(value, "ndim", 0) == 0:
        return item()
    raise TypeError(f"JSON cannot hold a value of type {type(value).__name__}")


def decode(data: bytes) -> Any:
    try:
        return json.loads(data) if data else None
    except ValueError as error:
        raise Error(f"the node's answer has an unknown format: {error}", code="unknown_answer") from None


def refused(status: int, body: bytes) -> RequestRefused:
    """The error that an answer describes."""
    try:
        problem = json.loads(body)
        text = ": ".join(part for part in (problem["title"], problem.get("detail")) if part)
    except (ValueError, KeyError, TypeError):
        code = "unauthorized" if status == HTTPStatus.UNAUTHORIZED else "unknown_answer"
        return RequestRefused(f"the node answered with HTTP status {status}", code=code, status=status)
    return RequestRefused(
        text,
        code=problem.get("code") or "",
        hint=problem.get("hint") or "",
        status=status,
        matches=problem.get("matches") or (),
    )


def is_id(text: str) -> bool:
    """Whether a text is a whole id as the node writes it, and not a name of the same length."""
    return len(text) == ID_LENGTH and text[0] <= "7" and set(text) <= set("0123456789abcdefghjkmnpqrstvwxyz")


def part(text: str) -> str:
    return quote(text, safe="")


def given(**values: Any) -> Json:
    """The fields that are not ``None``."""
    return {name: value for name, value in values.items() if value is not None}


def query(**values: Any) -> str:
    words = {name: str(value).lower() if isinstance(value, bool) else value for name, value in given(**values).items()}
    return f"?{urlencode(words)}" if words else ""


def post(path: str, body: Any, key: str | None = None, prefer: str | None = None) -> ApiCall:
    """With an idempotency key, sending it again has no second effect."""
    headers = given(**{"Idempotency-Key": key, "Prefer": prefer})
    return ApiCall("POST", path, encode(body), headers, repeatable=key is not None)


def task(task_type: str, payload: Any = None, **fields: Any) -> Json:
    """A task as the API takes it."""
    return {"task_type": task_type, "payload": {} if payload is None else payload, **given(**fields)}


def result(task_id: str, wait: float = 0, prefer: str | None = None) -> ApiCall:
    return ApiCall("GET", f"/v1/tasks/{part(task_id)}/result{query(wait=wait or None)}", headers=given(Prefer=prefer))
