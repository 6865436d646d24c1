"""Commands: the payload from Python values, a run from its inputs to its results, and the output from a log."""

from __future__ import annotations

import codecs
import os
import sys
import tempfile
import time
from base64 import b64decode
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Callable, Union
from urllib.parse import parse_qs

from . import _calls, _here, _inputs, _shell
from ._continued import MOUNTS_NOTICE, STOP_NOTICE, ContinuingRun, RepeatedRun
from ._errors import CommandFailed, Error, NoDevice, TaskFailed
from ._fields import Argv, Files, Input
from ._files import SeenFile, SentFile, database_log, list_files, log
from ._inputs import StoreOptions
from ._naming import InputNaming
from ._progress import SoftwareProgress
from ._results import CompletedCommand, Json, LogLine, TaskOutcome
from ._saver import FileSaver
from ._undo import RunJournal, report_lost_originals

if TYPE_CHECKING:
    from ._aio import AsyncClient

#: A text is a URL.
Source = Union[bytes, Path, str]

# Devices need some time to be found and to say what they can do.
_NO_DEVICE_SECONDS = 5.0
# Longer input travels as a blob.
_TEXT_BYTES_MAX = 32 * 1024
# As `rc-node exec`: who waits for a command wants its first result, so a timeout is not tried again.
_RETRY_ON = ["network_error", "resource_exhausted", "device_lost", "preempted"]


@dataclass(frozen=True)
class CommandInputs:
    """All that goes with a command."""

    input: Input
    files: Files
    data: Files
    options: StoreOptions
    project: bool = False
    here: bool = False


@dataclass(frozen=True)
class SentInputs:
    """Tells how to write the results of a command."""

    #: The files here that the command gets a copy of.
    seen: dict[str, SeenFile]
    is_saved_by_program: bool


async def _inline_room(api: AsyncClient) -> int:
    """The bytes of files that may travel inside a task."""
    return int((await api.get("/v1/blobs/inline"))["bytes"])


def _small(source: bytes | Path, room: int) -> bytes | None:
    """The content, if it fits into the task."""
    if isinstance(source, Path):
        if not source.is_file() or source.stat().st_size > room:
            return None
        source = source.read_bytes()
    return source if room > 0 and len(source) <= room else None


async def _send(
    api: AsyncClient, payload: Json, inputs: CommandInputs, is_keyed: bool, keeps_files: bool, out_dir: Path
) -> SentInputs:
    """Stores the inputs and adds them to the payload."""
    input, options = inputs.input, replace(inputs.options, is_keyed=is_keyed)
    text = text_input(input) if isinstance(input, (str, bytes)) else None
    if text is not None:
        payload["stdin"] = text
    elif input is not None:
        payload["stdin_blob"] = await api.put_blob(bytes_input(input))
    if any(map(_inputs.is_local, payload.get("with", []))):
        payload["with"] = await api._wire.work(_inputs.with_files, payload["with"], options)
    if inputs.project:
        found = await api._wire.work(_inputs._ask_program, Path(), options, "--as-project")
        payload["with"] = [*payload.get("with", []), *found["with"]]
        payload["env"] = {**found["env"], **payload.get("env", {})}

    words = [payload.get("command", ""), *payload.get("argv", []), *payload.get("env", {}).values(), payload.get("cwd")]
    if inputs.here:
        words = []
        payload.setdefault("out", ["**"])
        inputs = replace(inputs, files={".": Path(), **_in_place(inputs.files)}, data=_in_place(inputs.data))
    naming = InputNaming(" ".join(str(word) for word in words if word), payload.get("out", []))
    sent, directories = [], []
    hints = None
    data = _placed(inputs.data, naming, sees_scripts=not inputs.files and not inputs.project)
    trees: list[tuple[str, dict[str, SeenFile]]] = []
    files = _placed(inputs.files, naming, sees_scripts=not inputs.project)
    if inputs.project and "." not in dict(files):
        files.append((".", Path()))
    moved = [(source, name) for name, source in [*files, *data] if isinstance(source, Path) and source.name == name]
    _redirect(payload, [*moved, *_shorten_outs(payload, naming)], naming)
    # With a key, the task must not depend on the room that the node has at the moment.
    room = await _inline_room(api) if not is_keyed and (files or payload.get("out")) else 0
    if room and payload.get("out") and not keeps_files:
        payload["inline_out"] = True
    room -= len(payload.get("stdin", ""))
    for name, source in files:
        if isinstance(source, str):
            raise ValueError(f"{source} is a URL; pass it in `data`")
        path = source if isinstance(source, Path) else None
        if path and path.is_dir():
            kept = filter(None, [*payload.get("cache", []), payload.get("volume")])
            others = [*dict(data), *(entry.partition(":")[2] for entry in kept)]
            left_out = tuple(Path(other).relative_to(name) for other in others if Path(other).is_relative_to(name))
            own = replace(options, left_out=left_out, is_folder=inputs.here and name == ".")
            entry, inside = await _inputs.store(api, path, name, own)
            if own.is_folder:
                payload["here"] = entry.pop("here")
                hints = entry.pop("hints")
                # The program would take another directory for the folder, and remove files there.
                if options.node is None or out_dir.resolve() != path.resolve():
                    hints = None
            directories.append(entry)
            trees.append((name, inside))
            continue
        about = path.stat() if path else None
        content = _small(source, room)
        room -= len(content or b"")
        blob = await api.put_blob(source) if content is None else ""
        sent.append(SentFile(name, blob, path, about, content))
    list_files(payload, sent, is_keyed, naming.command, hints)
    if directories:
        payload["in"] = [*payload.get("in", []), *directories]
    for name, source in data:
        if isinstance(source, Path):
            entry, _ = await _inputs.store(api, source, name, replace(options, is_data=True))
        elif isinstance(source, str):
            entry = {"path": name, "url": source}
            for secret in parse_qs(source.partition("#")[2]).get("secret", []):
                payload.setdefault("secrets", []).append(secret)
        else:
            entry = {"path": name, "blob": await api.put_blob(source)}
        payload.setdefault("data", []).append(entry)
    return SentInputs(_seen(trees, sent), is_saved_by_program=hints is not None)


def _shorten_outs(payload: Json, naming: InputNaming) -> list[tuple[Path, str]]:
    """Takes the current directory off the absolute paths of results. Returns each path with its name on the device."""
    moved = []
    for at, out in enumerate(payload.get("out", [])):
        current = os.getcwd() + "/"
        if not out.startswith(current):
            continue

        name = out.removeprefix(current).removesuffix("/**")
        path = Path(current, name)
        is_moved = naming.redirected(naming.command, path, payload.get("cwd"), name) != naming.command
        # Otherwise the command may write to that path on the device.
        if is_moved or current not in naming.command:
            payload["out"][at] = out.removeprefix(current)
            moved.append((path, name))
    return moved


def _redirect(payload: Json, moved: list[tuple[Path, str]], naming: InputNaming) -> None:
    """Gives the command the paths at which the device has its inputs and results."""

    def redirected(text: Any) -> Any:
        for path, name in moved if isinstance(text, str) else []:
            text = naming.redirected(text, path, payload.get("cwd"), name)
        return text

    if "command" in payload:
        payload["command"] = redirected(payload["command"])
    if "argv" in payload:
        payload["argv"] = [redirected(word) for word in payload["argv"]]
    if "env" in payload:
        payload["env"] = {name: redirected(value) for name, value in payload["env"].items()}


def _in_place(files: Files) -> dict[str, Source]:
    """The inputs by their names; one below the current directory has its path."""
    placed = {}
    for name, source in sources(files):
        if isinstance(source, Path) and not isinstance(files, Mapping) and not (source.anchor or ".." in source.parts):
            name = source.as_posix()
        placed[name] = source
    return placed


def _placed(files: Files, naming: InputNaming, sees_scripts: bool) -> list[tuple[str, Source]]:
    """The inputs under their final names; one may stand twice. A database brings its log along."""
    placed = sources(files)
    if not isinstance(files, Mapping):
        paths = [(source if isinstance(source, Path) else Path(name), name) for name, source in placed]
        names = naming.place(paths, sees_scripts)
        for short, long in [both for both in names if len(both) > 1][:1]:
            log.warning("the command finds %s twice, also as %s; to choose its place, pass {NAME: PATH}", long, short)
        placed = [(name, source) for at, (_, source) in enumerate(placed) for name in names[at]]

    logs = [(f"{name}-wal", database_log(source)) for name, source in placed if isinstance(source, Path)]
    return [*placed, *((name, wal) for name, wal in logs if wal and name not in dict(placed))]


def _seen(trees: list[tuple[str, dict[str, SeenFile]]], sent: list[SentFile]) -> dict[str, SeenFile]:
    """The file here that the command finds under each name: a single one, or else that of the deepest directory."""
    seen: dict[str, SeenFile] = {}
    for _, inside in sorted(trees, key=lambda tree: len(Path(tree[0]).parts)):
        seen.update(inside)
    for file in sent:
        seen.pop(Path(file.name).as_posix(), None)
        if file.source and file.about:
            size, date = file.about.st_size, file.about.st_mtime_ns
            seen[file.name] = SeenFile(file.source, size, date, file.blob, file.content)
    return seen


def awaited(payload: Any, fields: Mapping[str, Any]) -> Json:
    """The fields of a command whose caller has its inputs and fetches its files at once, so that no other device needs
    them. With an idempotency key, a later call gets the same task, and needs its files again."""
    has_files = isinstance(payload, Mapping) and any(payload.get(name) for name in ("in", "data", "stdin_blob", "out"))
    return {"keep_files": False, **fields} if has_files and not fields.get("idempotency_key") else dict(fields)


def call(task_type: str, payload: Any, fields: Mapping[str, Any]) -> Json:
    """The task of ``call``. Its result only names the files of ``out``, so the cluster keeps those for later."""
    is_over_at_once = task_type == "command" and isinstance(payload, Mapping) and not payload.get("out")
    return _calls.task(task_type, payload, **(awaited(payload, fields) if is_over_at_once else fields))


async def release(api: AsyncClient, result: TaskOutcome, inline: Iterable[str] = ()) -> None:
    """Tells the node that the files of a result have arrived."""
    value = result.value if isinstance(result.value, dict) else {}
    blobs = {file["blob"] for file in [*(value.get("files") or []), value.get("files_archive")] if file}
    for blob in blobs.difference(inline):
        # Otherwise it goes by itself, only later.
        with suppress(Error):
            await api._delete(f"/v1/blobs/{blob}")


async def run(
    api: AsyncClient,
    payload: Json,
    inputs: CommandInputs,
    out_dir: Path,
    backup: bool,
    on_log: Callable[[LogLine], object] | None,
    fields: Json,
) -> CompletedCommand:
    """Runs a command. If it is interrupted, it cancels the command."""
    keeps_files = fields.get("keep_files", False) is not False
    began_ns = time.time_ns()
    if _shell.LOCAL in payload.get("with", []):
        software = [*payload["with"], *(["the project"] if inputs.project else [])]
        paths = [source for _, source in sources(inputs.data) if isinstance(source, Path)]
        is_pinned = _shell.names_devices(fields)
        payload["with"] = await api._wire.work(_shell.offer, software, inputs.options.node, paths, is_pinned)
    elif inputs.here and inputs.options.node and not inputs.project:
        # Starts the node, if none runs.
        await api.node()
        draft = _calls.task("command", payload, **fields)
        if added := await api._wire.work(_inputs.programs_of_shell, draft, inputs.options.node):
            payload["with"] = added
    sent = await _send(api, payload, inputs, bool(fields.get("idempotency_key")), keeps_files, out_dir)
    fields = awaited(payload, fields)
    accepted = await api._submit(_calls.task("command", payload, **fields), prefer="follow")
    task_id = str(accepted["task_id"])
    gathered = OutputCollector(on_log)
    try:
        if accepted.get("reason"):
            await check_device(api, task_id)
        async for line in api._logs(task_id):
            gathered.add(line)
        # This result has the content of small files.
        call = _calls.result(task_id, _calls.WAIT_SECONDS, prefer="inline")
        while not (result := TaskOutcome.read(await api._wire.call(call))).ended:
            pass
    except GeneratorExit:
        # The coroutine was dropped, and cannot wait any more.
        raise
    except BaseException:
        await api._cancel_quietly(task_id)
        raise
    finally:
        report_lost_originals(api._wire.address.data)
    inline = result.value.pop("files_inline", {}) if isinstance(result.value, dict) else {}
    completed = gathered.completed(result)
    if sent.is_saved_by_program:
        completed.files.extend(await _here.save(api, result, inline, out_dir, backup, began_ns))
        return completed

    completed.files.extend(await _fetch(api, result, inline, out_dir, sent.seen, backup, inputs.here, began_ns))
    if fields.get("keep_files") is False:
        await release(api, result, inline)
    return completed


async def check_device(api: AsyncClient, task_id: str) -> None:
    """Raises ``NoDevice`` if no device can take the task for some seconds. Shows the software that it waits for."""
    end = time.monotonic() + _NO_DEVICE_SECONDS
    with closing(SoftwareProgress()) as progress:
        while True:
            status = TaskOutcome.read(await api._wire.call(_calls.result(task_id, 0.25)))
            if (status.raw.get("cause") or {}).get("code") == "preparing_software":
                await progress.update(api, status.raw["cause"]["device"])
                # The installation may yet fail on all devices.
                end = time.monotonic() + _NO_DEVICE_SECONDS
                continue
            # A device that is merely busy does not count.
            if status.status != "pending" or status.raw.get("reason") in (None, "WaitingDependency"):
                return
            if time.monotonic() > end:
                raise NoDevice(f"no device can run this now: {status.why_waiting}", task_id)


async def _fetch(
    api: AsyncClient,
    result: TaskOutcome,
    inline: Json,
    directory: Path,
    seen: Mapping[str, SeenFile],
    backup: bool,
    is_folder: bool,
    began_ns: int,
) -> list[str]:
    """Writes the files that came back; returns the names of those that were in an archive."""
    value = result.value if isinstance(result.value, dict) else {}
    names = []
    journal = RunJournal(api._wire.address.data, result.task_id, backup)
    with closing(FileSaver(value, directory, seen, backup, is_folder, journal, began_ns)) as saver:
        saver.remove()
        for name, blob, details in saver.singles():
            with saver.file(name, details, blob) as file:
                if blob in inline:
                    file.write(b64decode(inline[blob]))
                else:
                    await api.get_blob(blob, file)
        if value.get("files_archive"):
            with tempfile.TemporaryFile() as packed:
                await api.get_blob(value["files_archive"]["blob"], packed)
                packed.seek(0)
                names = await api._wire.work(saver.unpack, packed)
        await api._wire.work(saver.end, result)
    return names


def listed(given: Any) -> list[Any]:
    """An argument that takes one name or several."""
    return [given] if isinstance(given, (str, os.PathLike)) else list(given or ())


def excluding(fields: Json, devices: Iterable[str]) -> Json:
    """The fields of a task that does not go to some further devices."""
    wanted = fields.get("requirements") or {}
    excluded = [*wanted.get("exclude_devices", []), *devices]
    return {**fields, "requirements": {**wanted, "exclude_devices": excluded}} if excluded else fields


def _pattern(out: str) -> str:
    """A pattern as devices match it: ``d/`` stands for all files below ``d``."""
    return out.removeprefix("./") + "**" if out.endswith("/") else out.removeprefix("./")


def payload(
    argv: Argv,
    env: Mapping[str, str] | None,
    cwd: str | None,
    out: Iterable[str],
    software: Iterable[str] = (),
    secrets: Iterable[str] = (),
    cache: Iterable[str] = (),
) -> Json:
    """A command's payload without its files; a text is a line for the shell."""
    fields: Json = {"command": argv, "shell": True} if isinstance(argv, str) else {"argv": [os.fspath(a) for a in argv]}
    more = {"env": dict(env or {}), "cwd": cwd, "out": list(map(_pattern, listed(out)))}
    more.update({"with": listed(software), "secrets": listed(secrets), "cache": listed(cache)})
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


def sources(files: Files) -> list[tuple[str, Source]]:
    """The name on the device, and the content."""
    pairs = files.items() if isinstance(files, Mapping) else [(_inputs.name_of(path), path) for path in listed(files)]
    return [(name, _source(content)) for name, content in pairs]


def _source(content: bytes | str | os.PathLike[str]) -> Source:
    if isinstance(content, bytes):
        return content
    return str(content) if _inputs.is_url(content) else Path(content)


def as_asked(
    done: CompletedCommand, argv: Argv, check: bool, text: bool, capture_output: bool
) -> CompletedCommand[Any]:
    """Applies these options of ``subprocess.run`` to a command that has ended."""

    def output(data: bytes) -> Any:
        if not capture_output:
            return None
        return data.decode().replace("\r\n", "\n").replace("\r", "\n") if text else data

    done = replace(done, stdout=output(done.stdout), stderr=output(done.stderr))
    try:
        return done.check() if check else done
    except TaskFailed as error:
        raise CommandFailed(error, argv, done) from None


class OutputPrinter:
    """Writes a command's output to the streams of this program, and passes each line of the log on."""

    def __init__(self, tell: Callable[[LogLine], object] | None) -> None:
        self._tell = tell
        self._decoders = {name: codecs.getincrementaldecoder("utf-8")("replace") for name in ("stdout", "stderr")}
        self._shown = bytearray()
        self._is_stopped = False
        self._is_stopped_for_mount = False
        self._continuing: ContinuingRun | RepeatedRun | None = None

    def _unseen(self, line: LogLine) -> bytes:
        """The data of a line, without the standard output that a stopped run has printed already."""
        if line.event == "attempt":
            if self._is_stopped_for_mount:
                self._continuing = RepeatedRun(bytes(self._shown))
            elif self._is_stopped or (self._continuing is not None and not self._continuing.fits()):
                self._continuing = ContinuingRun(bytes(self._shown))
            else:
                self._continuing = None
                self._shown.clear()
            self._is_stopped = self._is_stopped_for_mount = False
        if line.stream != "stdout":
            self._is_stopped |= STOP_NOTICE in line.data
            self._is_stopped_for_mount |= MOUNTS_NOTICE in line.data
            return line.data

        data = line.data if self._continuing is None else self._continuing.unseen(line.data)
        self._shown += data
        return data

    def check(self, done: CompletedCommand[Any]) -> None:
        """Ends the output. Raises ``Error`` if a successful run could not continue that of its stopped run."""
        if isinstance(self._continuing, RepeatedRun):
            self._write("stdout", self._continuing.finish())
        if done.returncode != 0 or self._continuing is None:
            return
        if not self._continuing.fits():
            why = "the command has started again, and has not printed the same lines"
            raise Error(f"part of the output is missing: {why}", code="output_missing", hint="use capture_output=True")
        if self._continuing.has_replaced_lines():
            log.warning("the first lines are from the stopped attempt, and differ in the last one")

    def _write(self, name: str, data: bytes) -> None:
        stream = sys.stderr if name == "stderr" else sys.stdout
        if data and stream is not None:
            stream.flush()
            # The streams of a notebook take only text.
            if hasattr(stream, "buffer"):
                stream.buffer.write(data)
            else:
                stream.write(self._decoders[name].decode(data))
            stream.flush()

    def __call__(self, line: LogLine) -> None:
        self._write("stderr" if line.stream == "stderr" else "stdout", self._unseen(line))
        if self._tell is not None:
            self._tell(line)


class OutputCollector:
    """Collects the output of the attempt that counts. After a lost connection the log comes from its beginning again,
    and what was seen is skipped."""

    def __init__(self, tell: Callable[[LogLine], object] | None) -> None:
        self._tell = tell
        self._epoch: int | None = None
        self._begin()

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

    def completed(self, result: TaskOutcome) -> CompletedCommand:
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
        return CompletedCommand(int(code or 0), streams["stdout"], streams["stderr"], files, not is_whole, result)
