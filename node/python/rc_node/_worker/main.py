"""Reads one job from each line of standard input, and runs its calls.

A report is a kind, the number of a call and details:

- ``value``, ``error``: the seconds, the pickle or the description of the exception, and the effects: the
  changed files, the amount of output, whether earlier calls may have made some of the changes, and whether the call
  may also have changed something outside its directory
- ``interrupted``: an ``error`` after a suspension; the process then fails, so that its node may run the task again
- ``unfit``: this device cannot run the call; why, and whether that holds for all calls of the function
- ``wants``: the call has touched a path that was not sent, and was stopped
- ``broken``: the initializer has failed
- ``returns``: this call and all later ones will not begin here
"""

import _signal  # type: ignore[import-not-found]
import _thread
import binascii
import io
import os
import sys
import time
import types

from . import pickle, rebuild
from .content import open_files, without_prefix
from .files import PREFIX, ProjectCopy
from .guards import is_users, watch_hashes, watch_variables
from .output import INITIALIZER, RESULTS, CallerChannel
from .state import ModuleState

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

#: Begins a job that is not base64; all further input belongs to it.
RAW = b"raw\n"
# After a call of this length, a look for files that compiled code has written costs next to nothing. Shorter calls get
# one if they are the first or the last of a job, or if the process has written before.
LOOK_SECONDS = 0.25
_LOG_ARGS_BYTES_MAX = 16 * 1024
_THREAD_VARIABLES = [f"{name}_NUM_THREADS" for name in ("OMP", "OPENBLAS", "MKL", "BLIS", "NUMEXPR")]
_NEVER = float("inf")
_CAN_REDUCE = sys.version_info >= (3, 8)


def dumps(value: object, prefix: str) -> bytes:
    """Pickles a result, with the caller's paths in place of those of the copy."""
    try:
        data = pickle.dumps(value, 4)
        if not _CAN_REDUCE or (PREFIX.encode() not in data and b"pathlib" not in data):
            return data
    except Exception:
        if not _CAN_REDUCE:
            raise
    from .reduce import ValuePickler

    class ResultPickler(ValuePickler):
        def persistent_id(self, thing: object) -> object:
            if type(thing) is str and prefix in thing:
                return (thing.replace(prefix, "") or "/").encode("utf-8", "surrogatepass")
            if type(thing) is bytes and without_prefix(thing, prefix) is not thing:
                return (bytearray(without_prefix(thing, prefix)),)
            return None

    file = io.BytesIO()
    ResultPickler(file).dump(value)
    return file.getvalue()


class CallRunner:
    def __init__(self) -> None:
        self.files = ProjectCopy(self.stop_for, self._note)
        self.channel = CallerChannel(self.files.prefix)
        self.state = ModuleState(self.files.prefix, self.channel.note)
        self._own_files = open_files()
        self.job: dict[str, Any] = {}
        self.has_failed = self.is_initialized = self._was_suspended = False
        # The module `signal` takes milliseconds to import.
        _signal.signal(_signal.SIGCONT, self._note_suspension)
        _signal.siginterrupt(_signal.SIGCONT, False)
        self._lock = _thread.allocate_lock()
        #: The call that runs, since when, and the first one that must not begin.
        self._number, self._since, self._limit = 0, 0.0, 0
        self._is_shared = self._has_looked = True
        self._late: list[Any] = []
        self._forwarder: Any = None
        self._variables: set[str] = set()
        #: The fields that the jobs of a warm process share.
        self._first: dict[str, Any] = {}
        sys.modules["__main__"] = types.ModuleType("__main__")
        sys.dont_write_bytecode = True

    def _note_suspension(self, *_: object) -> None:
        self._was_suspended = True

    def _note(self, kind: str, subject: str) -> None:
        # The caller's variables replace what an import has found.
        if not self.channel.is_muted and kind in self.job.get("notes", ()):
            self.channel.note(kind, subject)

    def _missed_variable(self, name: str, frame: "Any") -> None:
        if is_users(frame, self.files.prefix):
            self._note("variable", name)

    def part(self, part: "bytes | str") -> bytes:
        """Long parts of a job are files."""
        if isinstance(part, bytes):
            return part
        with open(os.path.join(self.files.home, part), "rb") as file:
            return file.read()

    def run(self, job: "dict[str, Any]") -> None:
        self.channel.begin()
        if "shared" in job:
            self._first = self._first or pickle.loads(self.part(job["shared"]))
            job = {**self._first, **job, "segments": {**self._first["segments"], **job["segments"]}}
        self._number, self._is_shared = 0, True
        self.files.guard.roots = job["roots"]
        self.files.effects.has_grant = job.get("has_grant", False)
        self.files.effects.may_write = job.get("may_write", False)
        self.files.trees = job["trees"]
        base = {} if self.job else pickle.loads(self.part(job["project"]))
        self.files.restore_scratch()
        self.files.update({**base, **job["changes"]}, can_ask=not job["is_task"])
        sys.path[:0] = [path for path in (self.files.prefix + path for path in job["path"]) if path not in sys.path]
        variables = self.state.loads(job["variables"])
        # The initializer may have changed those of earlier jobs.
        os.environ.update({name: variables[name] for name in set(variables) - self._variables})
        self._variables.update(variables)
        if "hash" in job["notes"] and isinstance(hash, types.BuiltinFunctionType):
            watch_hashes(self.files.prefix, self._note)
        if job["umask"] != self.job.get("umask"):
            self.files.umask = job["umask"]
            os.umask(self.files.umask)
        if not self.job:
            self._adopt(job)
        self.job, self._number, self._limit = job, 0, len(job["calls"])
        self._since = end = _NEVER
        functions: dict[tuple[int, int], Any] = {}
        done = _thread.allocate_lock()
        done.acquire()
        if self._limit > 1:
            _thread.start_new_thread(self._watch, (done,))
        for number, call in enumerate(job["calls"]):
            with self._lock:
                if number >= self._limit:
                    break
                self._number = number
            # Other versions may read a single task, which has only the call 0.
            self.channel.new_call = number or None
            report = self._call(functions, *call)
            with self._lock:
                # Imports and the initializer do not count: another process would have to repeat them.
                end, self._since = min(end, self._since + job["seconds"]), _NEVER
                if time.monotonic() > end:
                    self._limit = number + 1
                is_last = number + 1 >= self._limit
            self._report(report, is_last)
        with self._lock:
            self._limit = 0
        done.release()
        self.channel.end()

    def _adopt(self, job: "dict[str, Any]") -> None:
        """Takes over the settings of the caller's interpreter."""
        if job["is_task"]:
            # Nobody sends a task again with more files, and a handler expects a directory of its own.
            self.files.regard_as_complete(job["cwd"])
        if job.get("takes_files"):
            # The step before may have had a long result.
            if os.path.exists(RESULTS):
                os.remove(RESULTS)
            self.files.take_over(job["cwd"])
        os.chdir(self.files.prefix + job["cwd"])
        _limit_threads(job.get("processes", 1))
        watch_variables(self._missed_variable)
        self._late = job["late settings"]
        if job["filters"] is not None:
            rebuild.set_filters(job["filters"])
        sys.argv, settings = self.state.loads(job["settings"])
        for module, name, args in settings:
            try:
                rebuild.imported(module, name)(*args)
            except AttributeError:
                # An older Python lacks some.
                continue

    def _adopt_late(self) -> None:
        """Takes over the settings of libraries, which are too slow to import for calls that do not use them."""
        late, self._late = self._late, []
        for is_named, module, *call in late:
            if not is_named and module.partition(".")[0] not in sys.modules:
                self._late.append((is_named, module, *call))
                continue
            try:
                rebuild.call(module, *call)
            except (ImportError, TypeError):
                # The function's own import reports a missing library.
                continue

    def _watch(self, done: "Any") -> None:
        """Returns the waiting calls when one takes much longer than expected."""
        first, later = self.job["patience"]
        while not done.acquire(timeout=later / 2):
            with self._lock:
                patience = later if self._number else first
                if self._number + 1 < self._limit and time.monotonic() - self._since > patience:
                    self._limit = self._number + 1
                    self.channel.report("returns", self._limit)

    def _load(self, plan: int, data: "bytes | str") -> "Any":
        # The caller has imported its modules before, so their output and their files must not reach it again.
        self.channel.is_muted, was_changed = True, self.files.is_changed
        filters = None if self.job["filters"] is None else list(sys.modules["warnings"].filters)
        try:
            self.state.restore(self.job["plans"][plan], self.job["segments"], self.part)
            self._forward_logs()
            loaded = self.state.loads(self.part(data))
            self._adopt_late()
            return loaded
        finally:
            self.channel.flush()
            self.channel.is_muted = False
            if filters is not None:
                # The caller's filters include those of its imports, and may override them.
                sys.modules["warnings"].filters[:] = filters
            if self.files.is_changed and not was_changed:
                self.files.undo()

    def _call(self, functions: "Any", function: "Any", plan: int, args: bytes) -> "tuple[Any, ...]":
        self.channel.printed = 0
        stage, start = "load", time.monotonic()
        self._is_shared = True
        try:
            if function not in functions:
                # Its variables may replace those of the function before it.
                functions.clear()
                functions[function] = self._load(function[0], self.job["functions"][function[1]])
            if not self.is_initialized and self.job["initializer"]:
                initializer, initargs = self._load(*self.job["initializer"])
                stage = "initializer"
                self.channel.new_call = INITIALIZER
                initializer(*initargs)
                self.channel.flush()
                self.channel.new_call = self._number
                self.files.stale.update(self.files.emptied() if self.job["has_written"] else ())
                stage = "load"
            self.is_initialized, self._is_shared = True, False
            self.files.effects.begin_call(self._own_files)
            words, named = self._load(plan, args) if self.job["plans"][plan] else self.state.loads(args)
            self._adopt_late()
            stage, start = "call", time.monotonic()
            self._since = start
            value = functions[function](*words, **named)
            return "value", time.monotonic() - start, dumps(value, self.files.prefix)
        except BaseException as error:
            return self._failure(error, stage, time.monotonic() - start)

    def _failure(self, error: BaseException, stage: str, seconds: float) -> "tuple[Any, ...]":
        if isinstance(error, Exception) and _has_text(error):
            self.files.ask_for_named(str(error))
            if rebuild.has_map_copies and type(error) is ValueError and "read-only" in str(error):
                error.args = (f"{error}: a call cannot write into a memory map of the caller",)
        self.has_failed = True
        described = self._described(error)
        missing = _missing_module(error)
        if missing and self.job["is_task"]:
            # The node moves a command that ends with Python's own words for this.
            self.channel.flush()
            os.write(2, f"\nModuleNotFoundError: No module named {missing!r}\n".encode())
        if stage == "load" and not missing and isinstance(error, Exception) and self.job["version"] != rebuild.BYTECODE:
            return "unfit", "version", f"{rebuild.BYTECODE}, and {error}", self._is_shared, False, described
        if stage == "load" and missing:
            return "unfit", "module", missing, self._is_shared, False, described
        if stage == "load" and isinstance(error, (AttributeError, ImportError)):
            advice = "; if the device has another version of a package, name that in Executor(software=[…])"
            is_own = any(mark in str(error) for mark in ("'__main__'", self.files.prefix))
            is_package = not is_own and (isinstance(error, ImportError) or "module '" in str(error))
            described = None, f"the call cannot be unpickled: {described[1]}{advice * is_package}", described[2]
        if missing:
            return "unfit", "import", missing, self._is_shared, self.files.effects.has_effects(), described
        return ("broken", described) if stage == "initializer" else ("error", seconds, described)

    def _described(self, error: BaseException) -> "tuple[bytes | None, str, str]":
        """An exception's pickle if it has one, its last line, and its traceback."""
        # Importing these takes as long as starting Python.
        import linecache
        import traceback

        for key in rebuild.sources:
            file = key.partition("#")[2]
            lines = rebuild.source_text(key).splitlines(True)
            linecache.cache.update({name: (0, None, lines, name) for name in (file, self.files.prefix + file)})
        trace = error.__traceback__ and error.__traceback__.tb_next
        text = "".join(traceback.format_exception(type(error), error, trace)).replace(self.files.prefix, "")
        short = f"{type(error).__name__}: {error if _has_text(error) else '?'}".replace(self.files.prefix, "")
        try:
            return dumps(error, self.files.prefix), short, text
        except Exception:
            return None, short, text

    def _report(self, report: "tuple[Any, ...]", is_last: bool) -> None:
        self.channel.flush()
        kind, details = report[0], report[1:]
        if kind in ("value", "error"):
            try:
                is_due = is_last or self._number == 0 or self.files.was_changed or details[0] > LOOK_SECONDS
                # Nobody writes the files of a task back to the caller.
                changes = self.files.changes() if is_due and not self.job["is_task"] else []
                is_mixed = self.files.has_unexplained and not self._has_looked
                details += ((changes, self.channel.printed, is_mixed, self.files.effects.has_effects()),)
                self._has_looked = is_due
            except OSError as error:
                kind, details = "error", (details[0], self._described(error), ([], 0, False, True))
                self.has_failed = True
            self.files.guard.end_call(details[1] if kind == "value" else b"")
            if kind == "value" and PREFIX.encode() in details[1]:
                self._note("prefix", "a result")
        if kind == "error" and self._was_suspended and not self.job["is_task"]:
            self.channel.report("interrupted", self._number, *details)
            os._exit(1)
        self.channel.report(kind, self._number, *details)
        if kind == "broken" or (kind == "unfit" and details[0] == "import" and not self.is_initialized):
            self.exit()

    def stop_for(self, path: str, tree_bytes: "int | None" = None) -> None:
        """Ends the process, because a function could catch an exception. ``tree_bytes`` asks for all below a path."""
        self.channel.flush()
        progress = self._is_shared, self.files.effects.has_effects()
        self.channel.report("wants", self._number, path, tree_bytes, *progress)
        self.has_failed = True
        self.exit()

    def exit(self) -> None:
        if self.job.get("passes_files") and not self.has_failed:
            try:
                self.files.hand_over(self.job["cwd"])
            except OSError as error:
                os.write(2, f"{error}\n".encode(errors="replace"))
                self.has_failed = True
        # Threads that a function has left must not hold the result back.
        os._exit(1 if self.has_failed and self.job.get("is_task") else 0)

    def _forward_logs(self) -> None:
        """Gives the loggers the caller's levels, and sends records to the caller's handlers."""
        if not self.job["loggers"]:
            return
        import logging

        runner = self

        class RecordForwarder(logging.Handler):
            def __init__(self, logger: str) -> None:
                super().__init__()
                self.logger = logger

            def emit(self, record: logging.LogRecord) -> None:
                try:
                    originals = runner._originals(record)
                    runner.channel.log(pickle.dumps((self.logger, runner.plain_record(record), *originals), 4))
                except Exception:
                    self.handleError(record)

        if self._forwarder == (self.job["loggers"], len(sys.modules)):
            return
        self._forwarder = (self.job["loggers"], len(sys.modules))
        for name, level, propagates, has_handlers in self.job["loggers"]:
            logger = logging.getLogger(name)
            logger.setLevel(level)
            logger.propagate = propagates
            if has_handlers:
                logger.handlers = [RecordForwarder(name)]

    def plain_record(self, record: "Any") -> "dict[str, Any]":
        """The fields of a log record. Each has a pickle of its own, because the caller may be unable to read one."""
        fields = {**vars(record), "msg": record.getMessage(), "args": None, "exc_info": None}
        if record.exc_info and not record.exc_text:
            fields["exc_text"] = sys.modules["logging"].Formatter().formatException(record.exc_info)
        for name, value in fields.items():
            if isinstance(value, str):
                fields[name] = value.replace(self.files.prefix, "")
            elif not isinstance(value, (int, float, type(None))):
                try:
                    fields[name] = (str(value), dumps(value, self.files.prefix))
                except Exception:
                    fields[name] = str(value)
        return fields

    def _originals(self, record: "Any") -> "tuple[bytes, Any]":
        """The pickle of a log record's message and arguments, unless it is long; and its exception."""
        try:
            parts = dumps((record.msg, record.args), self.files.prefix)
        except Exception:
            parts = b""
        error = record.exc_info[1] if isinstance(record.exc_info, tuple) else None
        return parts if len(parts) <= _LOG_ARGS_BYTES_MAX else b"", None if error is None else self._described(error)


def _limit_threads(processes: int) -> None:
    """Shares the cores among the processes. ``RC_CORES`` alone would give all of them to the first one."""
    share = max((os.cpu_count() or 1) // processes, 1)
    threads = os.environ.get("OMP_NUM_THREADS") or str(min(share, int(os.environ.get("RC_CORES", share))))
    for name in [*_THREAD_VARIABLES, "VECLIB_MAXIMUM_THREADS"]:
        os.environ.setdefault(name, threads.partition(",")[0])


def _missing_module(error: BaseException) -> "str | None":
    """Libraries report an optional dependency with an ``ImportError`` of their own."""
    causes = [error, error.__cause__ or error.__context__] if isinstance(error, ImportError) else []
    return next((cause.name for cause in causes if isinstance(cause, ModuleNotFoundError) and cause.name), None)


def _has_text(error: BaseException) -> bool:
    try:
        str(error)
    except Exception:
        return False
    return True


def serve() -> None:
    if os.name == "nt":
        sys.stderr.write("functions do not run on Windows\n")
        # The code for a missing program, after which another device gets the task.
        sys.exit(9009)
    jobs = os.fdopen(os.dup(0), "rb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    runner = CallRunner()
    for line in jobs:
        if line.strip():
            runner.run(pickle.loads(jobs.read() if line == RAW else binascii.a2b_base64(line)))
    runner.exit()
