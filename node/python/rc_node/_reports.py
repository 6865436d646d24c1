"""Reads what the process on a device writes: shows its output and its log records, and yields its reports."""

from __future__ import annotations

import base64
import codecs
import io
import logging
import os
import pickle
import re
import sys
from collections import deque
from collections.abc import Mapping, Sequence
from concurrent.futures import BrokenExecutor
from contextlib import suppress
from functools import partial
from typing import Any

from ._client import Client
from ._errors import Error, RemoteError, RemoteTraceback, TaskFailed
from ._files import log
from ._pool import _notes, _packages
from ._pool._shown import Printer, ShownStream, StreamRun
from ._results import LogLine, TaskOutcome
from ._worker import output, rebuild

Report = tuple[Any, ...]

_FRAME = re.compile(b"%s(.)([^\x1e\x1f]*)%s" % (output.FRAME_START, output.FRAME_END), re.DOTALL)
_FRAME_BYTES_MAX = 4096

try:
    from concurrent.futures.process import BrokenProcessPool as BrokenProcessPool
except ImportError:
    # Android may lack `multiprocessing`.
    BrokenProcessPool = BrokenExecutor  # type: ignore[misc,assignment]


class ProcessDied(TaskFailed, BrokenProcessPool):
    """The process on a device ended during a call. Unlike the standard pool, the executor goes on."""


class MissingModule(RemoteError, ModuleNotFoundError):
    """No device has a module that a call needs."""


class _ResultUnpickler(rebuild.ValueUnpickler):
    def persistent_load(self, path: bytes | tuple[bytearray]) -> str | bytes:
        return bytes(path[0]) if isinstance(path, tuple) else path.decode("utf-8", "surrogatepass")


def loads(data: bytes) -> Any:
    return _ResultUnpickler(io.BytesIO(data)).load()


def raised(described: tuple[bytes | None, str, str], device: str | None) -> BaseException:
    """The exception that a report describes."""
    pickled, short, text = described
    error: Any = None
    with suppress(Exception):
        error = loads(pickled) if pickled is not None else None
    ready: BaseException = error if isinstance(error, BaseException) else RemoteError(short, code="task_error")
    # A frozen dataclass refuses `setattr`.
    BaseException.__setattr__(ready, "__cause__", RemoteTraceback(f"on {device}:\n{text}"))
    return ready


def unfit_error(devices: Mapping[str, tuple[str, str]], described: Any = None) -> Error:
    """The error of a call that no device can run; ``devices`` has what each one lacks."""
    texts = {"version": "has {}", "program": "has no program {!r}", "fault": "fails where this device succeeds"}
    lacks = [
        f"{device} {texts.get(kind, 'has no module {!r}').format(what)}" for device, (kind, what) in devices.items()
    ]
    text, code = "no device can run this: " + "; ".join(lacks), "unsupported_operation"
    module = next((what for kind, what in devices.values() if kind not in texts), None)
    error: Error
    if module is None:
        hint = f'Executor(software=["python"]) brings {rebuild.BYTECODE} to devices that allow software'
        error = RemoteError(text, code=code, hint=hint)
    else:
        remedy = _packages.remedy(module) or 'Executor(software=["pip:NAME"]), with the name of its package,'
        error = MissingModule(text, code=code, hint=f"{remedy} installs it on devices that allow software")
        error.name = module
    error.__cause__ = described and RemoteTraceback(described[2])
    return error


def _long_reports(client: Client, result: Mapping[str, Any], has_some: bool) -> io.BytesIO | None:
    """The reports that did not fit into the output. A step of a chain leaves other files, too."""
    for file in result.get("files") or []:
        if file["path"] == output.RESULTS:
            return io.BytesIO(client.get_blob(file["blob"]))
    if has_some or not result.get("files_archive"):
        return None
    # Slow to load, and rarely needed.
    import tarfile
    import tempfile

    with tempfile.TemporaryFile() as packed:
        client.get_blob(result["files_archive"]["blob"], packed)
        packed.seek(0)
        with tarfile.open(fileobj=packed) as archive:
            found = output.RESULTS in archive.getnames() and archive.extractfile(output.RESULTS)
            return io.BytesIO(found.read()) if found else None


class ReportReader:
    """Reads one task. A report is held back until the output that came before it is shown.

    ``shown`` has the output that the user has of each call, by stream.
    """

    def __init__(self, is_shown: bool = True, shown: Sequence[dict[str, ShownStream]] = ()) -> None:
        self._is_shown = is_shown
        self._shown = dict(enumerate(shown))
        self._shown_unframed = ShownStream()
        #: The run that has first answered each call. The output of later runs does not belong to that answer.
        self._answered_in: dict[int, int] = {}
        #: The first call that has gone to another task.
        self.returned_from = sys.maxsize
        #: Grows with each run of the task.
        self.runs = 0
        self._begin(None)

    def _begin(self, epoch: int | None) -> None:
        self._epoch, self._frames = epoch, 0
        self._ends, self._rest = {"stdout": 0, "stderr": 0}, {"stdout": b"", "stderr": b""}
        self._decoders = {name: codecs.getincrementaldecoder("utf-8")("surrogateescape") for name in self._ends}
        self._reports: deque[Report] = deque()
        self._record = b""
        self.runs += 1
        self._call = 0
        self._streams: dict[int, dict[str, StreamRun]] = {}
        self._unframed_stream = StreamRun(self._shown_unframed)
        self.device: str | None = None
        #: The end of what was written to standard error without a frame, such as the message of a crash.
        self.last_words = b""

    def add(self, line: LogLine) -> list[Report]:
        """Takes a line of the task's log, which begins again after a lost connection."""
        if line.event == "attempt":
            if line.raw.get("epoch") != self._epoch:
                self._begin(line.raw.get("epoch"))
            self.device = line.raw.get("device")
        elif line.event == "output":
            self._take(line.stream, int(line.raw["offset"]), line.data)
        ready = []
        while self._reports and self._reports[0][0] <= self._frames:
            ready.append(self._next_report())
        return ready

    def _next_report(self) -> Report:
        report = self._reports.popleft()[1:]
        kind, number = report[:2]
        if kind in ("value", "error"):
            self._answered_in.setdefault(number, self.runs)
            for stream in self._streams.get(number, {}).values():
                stream.release()
        return report

    def finish(self, client: Client, outcome: TaskOutcome) -> list[Report]:
        """The reports that ``add`` has not returned."""
        if outcome.raw.get("epoch") not in (self._epoch, None):
            self._begin(outcome.raw["epoch"])
        self.device = outcome.device
        if not outcome.stdout.startswith(output.HEADER) and self._ends["stdout"] == 0:
            self.last_words = outcome.stderr
            return []
        self._take("stderr", 0, outcome.stderr)
        self._take("stdout", 0, outcome.stdout)
        self._unframed_stream.release()
        self._show("stderr", self._rest["stderr"])
        self._rest["stderr"] = b""
        if left := _long_reports(client, outcome.value or {}, has_some=bool(self._reports)):
            # A process that was ended may have left half a report.
            with suppress(EOFError, pickle.UnpicklingError):
                while True:
                    self._reports.append(pickle.load(left))
        return [self._next_report() for _ in range(len(self._reports))]

    def _take(self, stream: str, offset: int, data: bytes) -> None:
        end = self._ends[stream]
        if offset > end:
            if stream == "stdout":
                # The result has all of it.
                return
            log.warning("%d bytes of a function's output on %s were lost", offset - end, self.device)
            self._rest[stream], self._frames = b"", sys.maxsize
        self._ends[stream] = max(end, offset + len(data))
        data = self._rest[stream] + data[max(end - offset, 0) :]
        if stream == "stdout":
            *words, self._rest[stream] = data.split(b" ")
            self._reports += [pickle.loads(base64.b64decode(word)) for word in words if word != output.HEADER[:-1]]
            return
        start = 0
        for frame in _FRAME.finditer(data):
            self._unframed(data[start : frame.start()])
            self._frame(frame[1], frame[2])
            start = frame.end()
        begun = data.rfind(output.FRAME_START[:1], max(start, len(data) - _FRAME_BYTES_MAX))
        begun = len(data) if begun < 0 else begun
        self._unframed(data[start:begun])
        self._rest[stream] = data[begun:]

    def _unframed(self, data: bytes) -> None:
        self.last_words = (self.last_words + data)[-2000:]
        if data:
            self._unframed_stream.add(data, partial(self._show, "stderr"))

    def _add_output(self, name: str, data: bytes, printer: Printer | None = None) -> None:
        printer = printer or partial(self._show, name)
        number = self._call
        if number == output.INITIALIZER:
            number, name = 0, f"{name} of the initializer"
        if number >= self.returned_from or self._answered_in.get(number, self.runs) != self.runs:
            return

        streams = self._streams.setdefault(number, {})
        if name not in streams:
            streams[name] = StreamRun(self._shown.get(number, {}).setdefault(name, ShownStream()))
        streams[name].add(data, printer)

    def _add_record(self, logger: str, fields: dict[str, Any], *originals: Any) -> None:
        # The time and the process of a record differ in each run.
        compared = f"{logger} {fields['levelno']} {fields['msg']!a}\n".encode(errors="replace")
        self._add_output("log", compared, lambda _: _log(self.device, logger, fields, *originals))

    def _frame(self, kind: bytes, data: bytes) -> None:
        self._frames += 1
        if kind == output.CALL:
            with suppress(ValueError):
                self._call = int(data)
        elif kind in (output.STDOUT, output.STDERR):
            self._add_output("stdout" if kind == output.STDOUT else "stderr", data)
        elif kind in (output.STDOUT_ENCODED, output.STDERR_ENCODED):
            self._add_output("stdout" if kind == output.STDOUT_ENCODED else "stderr", base64.b64decode(data))
        elif self._is_shown and kind == output.NOTE:
            _notes.warn(*os.fsdecode(base64.b64decode(data)).split(" ", 1))
        elif self._is_shown:
            self._record += base64.b64decode(data)
            if kind == output.RECORD:
                record, self._record = self._record, b""
                # Its beginning may be among lost output.
                with suppress(pickle.UnpicklingError):
                    self._add_record(*pickle.loads(record))

    def _show(self, name: str, data: bytes) -> None:
        stream, text = getattr(sys, name), self._decoders[name].decode(data)
        if not text or not self._is_shown or stream is None:
            return
        # A closed stream is no fault of the call.
        with suppress(OSError, ValueError):
            try:
                text.encode(getattr(stream, "encoding", None) or "utf-8")
            except UnicodeEncodeError:
                if hasattr(stream, "buffer"):
                    stream.flush()
                    stream, text = stream.buffer, text.encode("utf-8", "surrogateescape")  # type: ignore[assignment]
            stream.write(text)
            stream.flush()


def _log(device: str | None, logger: str, fields: dict[str, Any], parts: bytes = b"", described: Any = None) -> None:
    """Gives a record to the handlers of one logger; the device has done the propagation."""
    for name, value in fields.items():
        if isinstance(value, tuple):
            fields[name] = value[0]
            with suppress(Exception):
                fields[name] = loads(value[1])
    with suppress(Exception):
        original = dict(zip(("msg", "args"), loads(parts)))
        # A copy of an argument may print otherwise.
        if logging.makeLogRecord(original).getMessage() == fields["msg"]:
            fields.update(original)
    if described:
        error = raised(described, device)
        fields["exc_info"] = type(error), error, None
    record = logging.makeLogRecord(fields)
    if logging.root.manager.disable < record.levelno and logging.getLogger(record.name).filter(record):
        for handler in list(logging.getLogger(logger).handlers):
            if record.levelno >= handler.level:
                handler.handle(record)
