"""Commands: the payload from Python values, the steps of a run, and the output from a log. Does no input or output with
the node; both clients take the steps that ``run`` yields."""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Generator, Iterable, Mapping, Sequence
from dataclasses import replace
from operator import methodcaller as step
from pathlib import Path, PurePosixPath
from typing import IO, Any, Callable, Union

from . import _calls
from ._errors import Error, NoDevice
from ._results import Completed, Json, LogLine, Result

Argv = Union[str, Sequence[Union[str, "os.PathLike[str]"]]]
Input = Union[None, str, bytes, "os.PathLike[str]"]
Files = Union[Iterable[Union[str, "os.PathLike[str]"]], Mapping[str, Union[bytes, str, "os.PathLike[str]"]]]
Source = Union[bytes, Path]
#: Yields functions of the client, and gets back what they return; for asyncio, what they return is awaited.
Steps = Generator[Callable[[Any], Any], Any, Any]

# Devices need some time to be found and to say what they can do.
_NO_DEVICE_SECONDS = 5.0
# Longer input travels as a blob.
_TEXT_BYTES_MAX = 32 * 1024
# As `rc-node exec`: who waits for a command wants its first result, so a timeout is not tried again.
_RETRY_ON = ["network_error", "resource_exhausted", "device_lost", "preempted"]


def run(
    payload: Json,
    input: Input,
    files: Files,
    out_dir: Path,
    on_log: Callable[[LogLine], object] | None,
    fields: Json,
) -> Steps:
    """Runs a command and returns a ``Completed``. If it is interrupted, it cancels the command."""
    text = text_input(input) if isinstance(input, (str, bytes)) else None
    if text is not None:
        payload["stdin"] = text
    elif input is not None:
        payload["stdin_blob"] = yield step("put_blob", bytes_input(input))
    listed = []
    for name, source, can_run in sources(files):
        listed.append({"path": name, "blob": (yield step("put_blob", source)), "executable": can_run})
    if listed:
        payload["in"] = listed
    accepted = yield step("_call", _calls.submit_to_follow(_calls.task("command", payload, **fields)))
    task_id = str(accepted["task_id"])
    gathered = Gathered(on_log)
    try:
        if accepted.get("reason"):
            yield from check_device(task_id)
        yield step("_gather", task_id, gathered)
        result = yield step("wait", task_id)
    except GeneratorExit:
        # Nobody takes further steps.
        raise
    except BaseException:
        yield step("_cancel_quietly", task_id)
        raise
    completed = gathered.completed(result)
    completed.files.extend((yield from _fetch(result, out_dir)))
    return completed


def check_device(task_id: str) -> Steps:
    """Raises ``NoDevice`` if no device can take the task for some seconds."""
    end = time.monotonic() + _NO_DEVICE_SECONDS
    while True:
        status = yield step("_call", _calls.result(task_id, 0.25), 0.25)
        # A device that is merely busy does not count.
        if status.status != "pending" or status.raw.get("reason") in (None, "WaitingDependency"):
            return
        if time.monotonic() > end:
            why = status.raw.get("detail") or status.raw.get("reason")
            raise NoDevice(f"no device can run this now: {why}", task_id)


def _fetch(result: Result, directory: Path) -> Steps:
    """Writes the files that came back; returns the names of those that were in an archive."""
    files, archive = left_files(result)
    for name, blob in files:
        yield step("get_blob", blob, target(directory, name))
    if archive is None:
        return []
    with tempfile.TemporaryFile() as packed:
        yield step("get_blob", archive, packed)
        packed.seek(0)
        return (yield step("_work", unpack, packed, directory))


def payload(argv: Argv, env: Mapping[str, str] | None, cwd: str | None, out: Iterable[str]) -> Json:
    """A command's payload without its files; a text is a line for the shell."""
    fields: Json = {"command": argv, "shell": True} if isinstance(argv, str) else {"argv": [os.fspath(a) for a in argv]}
    more = {"env": dict(env or {}), "cwd": cwd, "out": [out] if isinstance(out, str) else list(out)}
    return {**fields, **{name: value for name, value in more.items() if value}}


def fields(given: Mapping[str, Any], timeout: float | None) -> Json:
    """The fields of a command's task, besides its payload."""
    result = {"retry": {"retry_on": _RETRY_ON}, **given}
    if timeout is not None:
        result["requirements"] = {"timeout_seconds": timeout, **(given.get("requirements") or {})}
    return result


def text_input(given: str | bytes) -> str | None:
    """The input as text that can travel inside the task; ``None`` if it needs a blob."""
    if len(given) > _TEXT_BYTES_MAX:
        return None
    try:
        text = given.decode() if isinstance(given, bytes) else given
        return text if len(text.encode()) <= _TEXT_BYTES_MAX else None
    except UnicodeError:
        return None


def bytes_input(given: str | bytes | os.PathLike[str]) -> bytes | os.PathLike[str]:
    # Text from file names or `sys.argv` may hold bytes that were not UTF-8.
    return given.encode("utf-8", "surrogateescape") if isinstance(given, str) else given


def sources(files: Files) -> list[tuple[str, Source, bool]]:
    """The name on the device, the content, and whether it can be run."""
    pairs: Iterable[tuple[str, Any]]
    if isinstance(files, Mapping):
        pairs = files.items()
    else:
        listed = [files] if isinstance(files, (str, os.PathLike)) else files
        pairs = [(Path(path).name, Path(path)) for path in listed]
    result = []
    for name, content in pairs:
        source = content if isinstance(content, bytes) else Path(content)
        result.append((name, source, isinstance(source, Path) and os.access(source, os.X_OK)))
    return result


class Gathered:
    """Collects the output of the attempt that counts. After a lost connection the log comes from its beginning again,
    and what was seen is skipped."""

    def __init__(self, tell: Callable[[LogLine], object] | None) -> None:
        self._tell = tell
        self._epoch: int | None = None
        self._begin()
        self.ended = False

    def _begin(self) -> None:
        self._streams: dict[str, list[bytes]] = {"stdout": [], "stderr": []}
        self._ends = {"stdout": 0, "stderr": 0}
        self._is_whole = True
        self._is_missing = False

    def add(self, line: LogLine) -> None:
        if line.event == "attempt":
            if line.raw.get("epoch") == self._epoch:
                return
            self._epoch = line.raw.get("epoch")
            self._begin()
        elif line.event == "output":
            line = self._new(line)
            if not line.data:
                return
            self._streams[line.stream].append(line.data)
        elif line.event == "missing":
            self._is_missing = True
        elif line.event == "ended":
            self.ended = True
            self._is_whole &= not line.raw.get("truncated")
        if self._tell is not None:
            self._tell(line)

    def _new(self, line: LogLine) -> LogLine:
        """The part of some output that was not seen yet."""
        at, offset = self._ends[line.stream], int(line.raw["offset"])
        self._is_whole &= offset <= at
        self._is_missing = False
        self._ends[line.stream] = max(at, offset + len(line.data))
        return line if offset >= at else replace(line, data=line.data[at - offset :])

    def completed(self, result: Result) -> Completed:
        """The command's end; raises ``TaskFailed`` if it did not end by itself."""
        value = result.value if isinstance(result.value, dict) else {}
        code = value.get("return_code")
        if code is None or result.error_class not in (None, "task_error"):
            result.check()
        streams = {name: b"".join(parts) for name, parts in self._streams.items()}
        is_whole = self._is_whole and not self._is_missing
        if not is_whole:
            # The log may have lost its beginning, of which the result has a part.
            streams = {name: max(data, getattr(result, name), key=len) for name, data in streams.items()}
        files = [entry["path"] for entry in value.get("files") or []]
        return Completed(int(code or 0), streams["stdout"], streams["stderr"], files, not is_whole, result)


def left_files(result: Result) -> tuple[list[tuple[str, str]], str | None]:
    """The files that came back with their blobs, and the blob of an archive with further ones."""
    value = result.value if isinstance(result.value, dict) else {}
    archive = value.get("files_archive") or {}
    return [(entry["path"], entry["blob"]) for entry in value.get("files") or []], archive.get("blob")


def target(directory: Path, name: str) -> Path:
    """Where a file that came back goes; the device must not choose a place outside the directory."""
    parts = PurePosixPath(name).parts
    if not parts or name.startswith("/") or ".." in parts:
        raise Error(f"the device returned {name!r}, which is not below the directory", code="bad_file_name")
    path = directory.joinpath(*parts)
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def unpack(archive: IO[bytes], directory: Path) -> list[str]:
    """Writes the regular files of an archive below the directory; returns their names."""
    # Rarely needed, and slow to load.
    import tarfile

    names = []
    with tarfile.open(fileobj=archive, mode="r:", errors="surrogateescape") as tar:
        for member in tar:
            content = tar.extractfile(member) if member.isreg() else None
            if content is None:
                continue
            with content, open(target(directory, member.name), "wb") as out:
                while True:
                    data = content.read(1 << 18)
                    if not data:
                        break
                    out.write(data)
            names.append(member.name)
    return names
