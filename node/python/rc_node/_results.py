"""The node's answers as Python values. Unknown fields stay in ``raw``, because the node may be newer."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic

from ._errors import TaskFailed

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    Output = TypeVar("Output", bound="bytes | str", default=bytes, covariant=True)
else:
    from typing import TypeVar

    Output = TypeVar("Output")

Json = dict[str, Any]

ENDED = frozenset(["completed", "failed", "timeout", "cancelled"])


def _stream(fields: Mapping[str, Any], name: str) -> bytes:
    encoded = fields.get(f"{name}_base64")
    if encoded is not None:
        return base64.b64decode(encoded)
    return str(fields.get(name) or "").encode("utf-8", "surrogatepass")


def _detail(raw: Json) -> str:
    """Why a task waits, in plain words."""
    return str((raw.get("cause") or {}).get("text") or raw.get("detail") or "")


@dataclass(frozen=True)
class TaskOutcome:
    """How a task stands or ended."""

    task_id: str
    #: ``completed``, ``failed``, ``timeout`` or ``cancelled``; another one if the task has not ended.
    status: str
    #: What the task returned; a command's ``{"return_code", "stdout", "stderr"}`` also if it failed.
    value: Any = None
    #: Class and message of the error, e.g. ``task_error``.
    error_class: str | None = None
    error_message: str = ""
    device: str | None = None
    attempt: int | None = None
    #: What is kept of the output: the first 64 KiB of each stream.
    stdout: bytes = b""
    stderr: bytes = b""
    truncated: bool = False
    #: The whole answer, as the manual describes it.
    raw: Json = field(default_factory=dict, repr=False)

    @classmethod
    def read(cls, raw: Json) -> TaskOutcome:
        error = raw.get("error") or {}
        problem = raw.get("problem") or {}
        value = raw.get("result")
        # A command's own result has its output, too.
        command = value if isinstance(value, dict) and "return_code" in value else {}
        streams = {**command, **{name: part for name, part in raw.items() if part}}
        return cls(
            task_id=raw["task_id"],
            status=raw["status"],
            value=value,
            error_class=error.get("class") or problem.get("code"),
            error_message=error.get("message") or problem.get("detail") or _detail(raw),
            device=raw.get("device"),
            attempt=raw.get("attempt"),
            stdout=_stream(streams, "stdout"),
            stderr=_stream(streams, "stderr"),
            truncated=bool(raw.get("truncated")),
            raw=raw,
        )

    @property
    def ended(self) -> bool:
        return self.status in ENDED

    @property
    def why_waiting(self) -> str:
        """Why the task does not run, in the words of the command line; ``raw["cause"]`` has the code."""
        return _detail(self.raw) or str(self.raw.get("reason") or "")

    @property
    def ok(self) -> bool:
        return self.status == "completed"

    def whole(self) -> Any:
        """Returns the value as ``check`` does, and also raises ``TaskFailed`` if a command's output is cut in it."""
        value, raw = self.check(), self.raw
        is_command = isinstance(value, dict) and "return_code" in value
        if is_command and (self.truncated or raw.get("stdout_base64") or raw.get("stderr_base64")):
            text = f"the output of task {self.task_id} is too long for its result, or not text: run() returns all of it"
            raise TaskFailed(text, code="output_incomplete", result=self)
        return value

    def check(self) -> Any:
        """Returns the value, or raises ``TaskFailed``."""
        if self.ok:
            return self.value
        how = {"timeout": "timed out", "cancelled": "was cancelled"}.get(self.status, self.status)
        why = ": ".join(part for part in (self.error_class, self.error_message) if part)
        text = f"task {self.task_id} {how}" + (f": {why}" if why else "")
        raise TaskFailed(text, code=self.error_class or self.status, result=self)


@dataclass(frozen=True)
class SubmittedBatch:
    """An accepted batch or flow."""

    batch_id: str
    task_ids: list[str]
    #: Of a flow: from a task's name to its id.
    names: dict[str, str]
    raw: Json = field(default_factory=dict, repr=False)

    @classmethod
    def read(cls, raw: Json) -> SubmittedBatch:
        ids = list(raw["task_ids"])
        return cls(raw["batch_id"], ids, dict(zip(raw.get("names") or [], ids)), raw)


@dataclass(frozen=True)
class LogLine:
    """A piece of a task's log, as it came."""

    #: ``output``, ``progress``, ``attempt``, ``over``, ``copy``, ``missing``, ``broken`` or ``ended``.
    event: str
    #: Of ``output``: ``stdout`` or ``stderr``, and the bytes.
    stream: str = ""
    data: bytes = b""
    raw: Json = field(default_factory=dict, repr=False)

    @classmethod
    def read(cls, raw: Json) -> LogLine:
        data = b""
        if raw["event"] == "output":
            data = base64.b64decode(raw["base64"]) if raw.get("base64") else str(raw.get("text") or "").encode()
        return cls(raw["event"], raw.get("stream", ""), data, raw)

    @property
    def text(self) -> str:
        """The output as text; what is not UTF-8 becomes U+FFFD."""
        return self.data.decode("utf-8", "replace")


@dataclass(frozen=True)
class CompletedCommand(Generic[Output]):
    """A command that ended by itself."""

    returncode: int
    #: Strings with ``text=True``, and ``None`` with ``capture_output=False``.
    stdout: Output
    stderr: Output
    #: The names of the files that came back.
    files: list[str]
    #: Whether the cluster kept only a part of the output.
    truncated: bool
    result: TaskOutcome = field(repr=False)

    @property
    def text(self) -> str:
        """The standard output as text; what is not UTF-8 becomes U+FFFD."""
        return self.stdout.decode("utf-8", "replace") if isinstance(self.stdout, bytes) else str(self.stdout or "")

    def check(self) -> CompletedCommand[Output]:
        """Returns itself, or raises ``TaskFailed`` if the command's exit code is not 0."""
        self.result.check()
        return self


# Other names of the same classes, which programs and their pickles use.
Result = TaskOutcome
Batch = SubmittedBatch
Completed = CompletedCommand
