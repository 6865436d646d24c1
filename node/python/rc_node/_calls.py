"""The requests of the HTTP API, as values that both clients send. Does no input or output."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any, Callable, Generic, TypeVar
from urllib.parse import quote, urlencode

from ._errors import Error, RequestRefused
from ._results import Json, LogLine, SubmittedBatch, TaskOutcome

T = TypeVar("T")

# Longest wait of one request, in seconds; it is repeated until the task ends.
WAIT_SECONDS = 600.0
# A request that submits a task waits only so long: if the connection is lost, nothing else could tell the task's id.
FIRST_WAIT_SECONDS = 1.0
# From this HTTP status on, the answer is an error.
REFUSED = 300
# Length of a whole task id.
ID_LENGTH = 26
# A batch with more tasks is sent as JSON lines.
_JSON_TASKS_MAX = 10_000


@dataclass(frozen=True)
class ApiCall(Generic[T]):
    """A request, and how to read its answer."""

    method: str
    path: str
    read: Callable[[Any], T]
    body: bytes | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    #: Whether it may be sent again when it is unknown whether the node has received it.
    repeatable: bool = True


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


def query(**values: Any) -> str:
    words = {name: str(value).lower() if isinstance(value, bool) else value for name, value in values.items()}
    given = {name: value for name, value in words.items() if value is not None}
    return f"?{urlencode(given)}" if given else ""


def request(method: str, path: str, body: Any = None) -> ApiCall[Any]:
    data = None if body is None else encode(body)
    headers = {"Content-Type": "application/json"}
    return ApiCall(method, path, lambda answer: answer, data, headers, repeatable=method == "GET")


def _post(path: str, body: Any, read: Callable[[Any], T], key: str | None = None) -> ApiCall[T]:
    headers = {"Content-Type": "application/json"}
    if key is not None:
        headers["Idempotency-Key"] = key
    # With a key, sending it again has no second effect.
    return ApiCall("POST", path, read, encode(body), headers, repeatable=key is not None)


def task(task_type: str, payload: Any = None, **fields: Any) -> Json:
    """A task as the API takes it; fields that are ``None`` are left out."""
    given = {name: value for name, value in fields.items() if value is not None}
    return {"task_type": task_type, "payload": {} if payload is None else payload, **given}


def submit(task: Mapping[str, Any]) -> ApiCall[Json]:
    return _post("/v1/tasks", task, dict, key=task.get("idempotency_key"))


def submit_to_follow(task: Mapping[str, Any]) -> ApiCall[Json]:
    """The command's output waits for this client."""
    call = submit(task)
    return replace(call, headers={**call.headers, "Prefer": "follow"})


def submit_and_wait(task: Mapping[str, Any]) -> ApiCall[TaskOutcome]:
    path = f"/v1/tasks{query(wait=FIRST_WAIT_SECONDS)}"
    return _post(path, task, TaskOutcome.read, key=task.get("idempotency_key"))


def submit_all(tasks: Iterable[Mapping[str, Any]]) -> ApiCall[list[str]]:
    return _post("/v1/tasks", list(tasks), lambda views: [view["task_id"] for view in views])


def result(task_id: str, wait: float = 0) -> ApiCall[TaskOutcome]:
    return ApiCall("GET", f"/v1/tasks/{part(task_id)}/result{query(wait=wait or None)}", TaskOutcome.read)


def result_with_files(task_id: str) -> ApiCall[TaskOutcome]:
    """Waits for a result, which has the content of small files."""
    return replace(result(task_id, WAIT_SECONDS), headers={"Prefer": "inline"})


def inline_room() -> ApiCall[int]:
    return ApiCall("GET", "/v1/blobs/inline", lambda room: int(room["bytes"]))


def cancel(task_id: str) -> ApiCall[str]:
    return ApiCall("DELETE", f"/v1/tasks/{part(task_id)}", lambda view: str(view["status"]))


def release(blob: str) -> ApiCall[None]:
    return ApiCall("DELETE", f"/v1/blobs/{part(blob)}", lambda _: None)


def retry(task_id: str) -> ApiCall[str]:
    return _post(f"/v1/tasks/{part(task_id)}/retry", {}, lambda view: str(view["status"]))


def wait(ids: Iterable[str]) -> ApiCall[TaskOutcome]:
    body = encode({"ids": list(ids)})
    return ApiCall("POST", "/v1/wait", TaskOutcome.read, body, {"Content-Type": "application/json"})


def logs(task_id: str, follow: bool) -> ApiCall[LogLine]:
    return ApiCall("GET", f"/v1/tasks/{part(task_id)}/logs{query(follow=follow)}", LogLine.read)


def work_dir(task_id: str, kind: str, path: str | None, device: str | None) -> str:
    return f"/v1/tasks/{part(task_id)}/workdir{kind}{query(path=path, device=device)}"


def events(follow: bool, last: str | None, filters: Mapping[str, Any]) -> ApiCall[Json]:
    kind = filters.get("kind")
    words = {**filters, "kind": ",".join(kind) if isinstance(kind, (list, tuple)) else kind}
    path = f"/v1/events{query(follow=follow, last_event_id=last, **words)}"
    return ApiCall("GET", path, dict, headers={"Accept": "application/jsonl"})


def submit_batch(
    tasks: Iterable[Mapping[str, Any]], name: str | None, description: str | None, key: str | None
) -> ApiCall[SubmittedBatch]:
    fields: dict[str, Any] = {"name": name, "description": description, "tasks": list(tasks)}
    given = {field: value for field, value in fields.items() if value is not None}
    if len(given["tasks"]) <= _JSON_TASKS_MAX:
        return _post("/v1/batches", given, SubmittedBatch.read, key=key)
    lines = [encode(task) for task in given.pop("tasks")]
    call = _post("/v1/batches", given, SubmittedBatch.read, key=key)
    headers = {**call.headers, "Content-Type": "application/jsonl"}
    return replace(call, body=b"\n".join([encode(given), *lines]), headers=headers)


def submit_flow(flow: Mapping[str, Any], values: Mapping[str, Any], key: str | None) -> ApiCall[SubmittedBatch]:
    body = {**flow, "set": dict(values)} if values else dict(flow)
    return _post("/v1/flows", body, SubmittedBatch.read, key=key)


def batch(batch_id: str, tasks: str, limit: int) -> ApiCall[Json]:
    return ApiCall("GET", f"/v1/batches/{part(batch_id)}{query(tasks=tasks, limit=limit)}", dict)


def cancel_batch(batch_id: str) -> ApiCall[Json]:
    return ApiCall("DELETE", f"/v1/batches/{part(batch_id)}", dict)


def retry_batch(batch_id: str, cancelled: bool) -> ApiCall[Json]:
    return _post(f"/v1/batches/{part(batch_id)}/retry-failed{query(cancelled=cancelled)}", {}, dict)


def add_schedule(name: str, when: str, task: Mapping[str, Any], terms: Mapping[str, Any]) -> ApiCall[Json]:
    given = {key: value for key, value in terms.items() if value is not None}
    return _post("/v1/schedules", {"name": name, "when": when, "task": task, **given}, dict)


def remove_schedule(name: str) -> ApiCall[Json]:
    return ApiCall("DELETE", f"/v1/schedules/{part(name)}", dict)


def add_service(
    name: str, command: str | Sequence[str] | Mapping[str, Any], fields: Mapping[str, Any], terms: Mapping[str, Any]
) -> ApiCall[Json]:
    if isinstance(command, str):
        command = {"command": command, "shell": True}
    payload = dict(command) if isinstance(command, Mapping) else {"argv": list(command)}
    given = {key: value for key, value in terms.items() if value is not None}
    return _post("/v1/services", {"name": name, "task": task("command", payload, **fields), **given}, dict)


def change_service(name: str, verb: str, body: Mapping[str, Any]) -> ApiCall[Json]:
    return _post(f"/v1/services/{part(name)}/{verb}", body, dict)


def remove_service(name: str) -> ApiCall[Json]:
    return ApiCall("DELETE", f"/v1/services/{part(name)}", dict)


def plan(task: Mapping[str, Any]) -> ApiCall[Json]:
    return _post("/v1/plan", dict(task), dict)


def tasks(status: str | None, limit: int, filters: Mapping[str, Any]) -> ApiCall[list[Json]]:
    return ApiCall("GET", f"/v1/tasks{query(status=status, limit=limit, **filters)}", list)


def prune_stores(dry_run: bool) -> ApiCall[Json]:
    return _post(f"/v1/stores/prune{query(dry_run=dry_run)}", {}, dict)


def remove_files(ids: str | Iterable[str]) -> ApiCall[Json]:
    return _post("/v1/stores/remove", {"ids": [ids] if isinstance(ids, str) else list(ids)}, dict)


def stats(period: str, by: str) -> ApiCall[Json]:
    return ApiCall("GET", f"/v1/stats{query(period=period, by=by)}", dict)
