"""Turns calls into the payload of a command. ``_worker/main.py`` reads it on the device."""

from __future__ import annotations

import base64
import os
import pickle
import threading
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Callable

from .. import _reports
from .._client import Client
from .._command import listed
from .._errors import RemoteError
from .._files import umask
from .._paths import AnyPath
from .._rerun import CallTraits, may_rerun
from .._results import Json, TaskOutcome
from .._undo import RunJournal, report_lost_originals
from .._worker.main import RAW
from .._worker.output import RESULTS
from .._worker.rebuild import BYTECODE, PACKAGES
from . import _changes, _libraries, _notes, _packages, _project, _settings
from ._picklers import PickledValue, words_in
from ._project import ProjectFiles
from ._shown import ShownStream
from ._snapshot import Plan, Snapshot, SnapshotOutdated
from ._uploads import ProjectUploads, input_fields

_LOADER = f"import sys,os;sys.path[:1]=map(os.path.abspath,sys.argv[1:]);from {PACKAGES[1]}.main import serve;serve()"
# Longer input travels as a blob, which takes one more request.
_TEXT_BYTES_MAX = 32 * 1024
# A longer part that many jobs share is a blob of its own.
_PART_BYTES_MAX, _CHANGED_BYTES_MAX = 12 * 1024, 256 * 1024
# A command takes 48 files.
_PARTS_MAX, LARGE_FILES_MAX = 16, 24
# Files whose names a job merely mentions travel up to this size.
_MENTIONED_BYTES_MAX = 64 << 20
# From this length on, sending the data of some calls may take longer than running them here.
_HEAVY_BYTES = 256 * 1024
# A call that has asked for so many large files probably reads their neighbours, too.
_SINGLE_WANTS_MAX = 4
# Arguments of these types refer to nothing in the program. A string may be a path.
_PLAIN = {int, float, bool, bytes, type(None)}


@dataclass
class JobOptions:
    """The arguments of an executor that concern the process on the device."""

    python: str = "python3"
    software: Iterable[str] = ()
    packages: Iterable[str] = ()
    data: Iterable[AnyPath] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    initializer: tuple[Callable[..., object], tuple[Any, ...]] | None = None
    warm: str | None = None
    backup: bool = True
    traits: CallTraits = field(default_factory=CallTraits)
    #: The task may use files of the device, so fewer absolute paths lead into the copy.
    has_device_files: bool = False
    #: The task names its devices.
    is_pinned: bool = False
    #: The standard pool would run all calls in one process.
    is_one_process: bool = False
    #: The job is one call in a task that nobody sends again; it fails if the call raises.
    is_task: bool = False
    is_keyed: bool = False
    #: For a task in a chain: the files of its ``in`` appear in the call's directory; the files there are its ``out``.
    takes_files: bool = False
    passes_files: bool = False


@dataclass
class CallSetting:
    """The state of the program that some calls see. A process serves the calls of one."""

    snapshot: Snapshot
    project: ProjectFiles
    settings: _settings.InterpreterSettings
    initializer: tuple[PickledValue, Plan] | None = None
    #: Keeps the warm processes of other settings and programs apart.
    token: str = field(default_factory=lambda: os.urandom(8).hex())
    #: The files of earlier jobs. A warm process serves only jobs with the same ones.
    attached: dict[str, Json] = field(default_factory=dict)
    #: The fields of an earlier job of a warm process, and their pickle.
    shared: tuple[Json, bytes] | None = None


@dataclass
class PreparedCall:
    setting: CallSetting
    function: PickledValue
    function_plan: Plan
    args: PickledValue
    args_plan: Plan
    #: The length of its arguments, and of the variables that have changed for it.
    size: int
    #: The files that only this call gets, and the directories that it has asked for as a whole.
    files: list[str] = field(default_factory=list)
    trees: dict[str, int] = field(default_factory=dict)
    #: The output that earlier tries have shown, by stream.
    shown: dict[str, ShownStream] = field(default_factory=dict)


@dataclass
class PackedJob:
    payload: Json
    #: The number of calls that it holds; the others need too many files.
    count: int
    #: Its input is a blob, which no other job needs.
    has_own_blob: bool = False
    #: It has large variables, which later jobs need too; and large files, which later programs may need.
    has_large_state: bool = False
    has_large_files: bool = False
    has_packages: bool = False
    #: Its calls bring large files or arguments of their own.
    is_heavy: bool = False


class JobPacker:
    """May be used by several threads at once."""

    def __init__(self, client: Client, options: JobOptions) -> None:
        self.client, self._options = client, options
        software = listed(options.software)
        self._software, self._archives = _packages.chosen(client, software, listed(options.packages), options.is_pinned)
        self._python = _packages.interpreter(options.python, software)
        self._named = [os.path.abspath(path) for path in listed(options.data)]
        for path in self._named:
            os.stat(path)
        self._is_wide = not options.is_task and not options.has_device_files
        # A call may ask for a file before it has used its grant.
        self._can_ask = may_rerun("call_restart", options.traits._replace(has_grant=False))
        self.reset()
        self._uploads = ProjectUploads(client)
        self._data_dir = client._wire.address.data
        self._journal = RunJournal(self._data_dir, keeps_originals=options.backup)
        self._wanted: set[str] = set()
        self._has_packed = self._has_written = False

    def reset(self) -> None:
        """Also follows ``fork``: the child has its own variables from then on."""
        self._setting: CallSetting | None = None
        self._pickling, self._packing = threading.RLock(), threading.RLock()

    def close(self) -> None:
        """Lets go of the program's variables."""
        self._setting = None
        report_lost_originals(self._data_dir)

    # Pickling, in the thread that submits.

    def _renew(self) -> CallSetting:
        old, self._setting = self._setting, None
        project = ProjectFiles(self._named, self._options.is_keyed, self._is_wide, self._can_ask)
        if old and (old.project.cwd, old.project.roots) == (project.cwd, project.roots):
            project = old.project
        snapshot = Snapshot(project.roots, self._is_wide, old.snapshot if old else None)
        setting = CallSetting(snapshot, project, _settings.InterpreterSettings())
        if self._options.initializer:
            pickled = setting.snapshot.dumps(self._options.initializer)
            setting.initializer = (pickled, setting.snapshot.plan(pickled.needs))
            snapshot.fixed = {key for key, _, _ in setting.initializer[1]}
        self._setting = setting
        return setting

    def _pickled(self, setting: CallSetting, value: object) -> tuple[PickledValue, Plan]:
        pickled, assigned = setting.snapshot.dumps(value), []
        if not pickled.needs:
            return pickled, ()
        if setting.initializer:
            parts = [setting.initializer[0], *(made for _, _, made in setting.initializer[1])]
            assigned = [key for part in parts for key in part.assigns]
        return pickled, setting.snapshot.plan(pickled.needs, assigned)

    def prepare(self, function: object, calls: Sequence[Any]) -> list[PreparedCall | Exception]:
        """Pickles a function with each of some pairs of arguments and keywords, and the variables as they are now."""
        with self._pickling:
            try:
                if self._setting and self._setting.settings.mark == _settings.mark():
                    with suppress(SnapshotOutdated):
                        self._setting.snapshot.advance()
                        return self._prepared(self._setting, function, calls)
                return self._prepared(self._renew(), function, calls)
            except Exception as error:
                return [error] * len(calls)

    def _prepared(self, setting: CallSetting, function: object, calls: Sequence[Any]) -> list[PreparedCall | Exception]:
        prepared: list[PreparedCall | Exception] = []
        head = self._pickled(setting, function)
        for call in calls:
            try:
                is_plain = not call[1] and _PLAIN.issuperset(map(type, call[0]))
                args, plan = (PickledValue(pickle.dumps(call, 4)), ()) if is_plain else self._pickled(setting, call)
                changed, setting.snapshot.changed_bytes = setting.snapshot.changed_bytes, 0
                prepared.append(PreparedCall(setting, *head, args, plan, len(args.data) + changed))
            except SnapshotOutdated:
                raise
            except Exception as error:
                prepared.append(error)
        return prepared

    # Packing, in the threads that send.

    def forget_blobs(self) -> None:
        with self._packing:
            self._uploads.forget()

    def forget_processes(self, setting: CallSetting) -> None:
        """Leaves the warm processes behind, because one has files that were not written here."""
        setting.token = os.urandom(8).hex()
        with self._packing:
            self._uploads.forget(only_files=True)

    def write(self, call: PreparedCall, changes: Sequence[_project.Entry]) -> None:
        if not changes:
            return
        with _project.lock:
            paths = _changes.write(changes, self._journal, self._options.backup)
            self._has_written = True
            if self._options.warm and paths:
                call.setting.project.note_written(paths, _changes.writes)

    def grant(self, call: PreparedCall, path: str, is_shared: bool, tree_bytes: int | None) -> None:
        """Sends a path with the next try of a call, or raises. A file that two calls have needed goes with all."""
        with self._packing:
            project = call.setting.project
            if tree_bytes is not None:
                call.trees[path] = tree_bytes
                call.files += project.grant_tree(path, tree_bytes)
                return

            is_for_all = (is_shared or path in self._wanted) and len(project.large) < LARGE_FILES_MAX // 2
            self._wanted.add(path)
            if not project.grant(path, is_for_all):
                call.files.append(path)
                call.files += project.next_to(call.files) if len(call.files) >= _SINGLE_WANTS_MAX else []

    def _attach(self, job: PackedJob, files: dict[str, Json], data: bytes) -> str:
        """Returns the name under which the process finds some bytes."""
        entry = self._uploads.blob(data)
        job.has_large_state |= len(data) > 1 << 20 and data not in self._archives
        files[entry["path"]] = entry
        return str(entry["path"])

    def _choose_files(
        self, job: PackedJob, calls: Sequence[PreparedCall], words: set[str], heavy_max: int
    ) -> tuple[list[str], int]:
        """The files beyond the project's archive that some calls get, and how many of the calls that serves."""
        project = calls[0].setting.project
        chosen = dict.fromkeys(project.large)
        files_left, bytes_left = LARGE_FILES_MAX - len(chosen), _MENTIONED_BYTES_MAX
        own_bytes = 0
        # joblib and `partial` put the arguments into the function, whose files then belong to its first call.
        of_functions = {data: words_in(data) for data in {call.function.data for call in calls}}
        of_all = words.difference(*of_functions.values())

        for number, call in enumerate(calls):
            asked = set(call.files)
            sizes = dict.fromkeys(call.files, _project.SMALL_BYTES_MAX + 1)
            if project.stubs:
                new = [*of_functions.pop(call.function.data, ()), *(() if number else of_all)]
                named = [*new, *(f"{word}.py" for word in new)]
                for name in sorted({*words_in(call.args.data), *named} & project.stubs.keys()):
                    sizes.update({path: size for path, size in project.stubs[name].items() if path not in sizes})

            own_bytes += len(call.args.data) + sum(size for path, size in sizes.items() if path not in chosen)
            # A file that all calls read comes with the first one, and does not make the others heavy.
            own_bytes = min(own_bytes, _HEAVY_BYTES) if number == 0 else own_bytes
            job.is_heavy = own_bytes >= _HEAVY_BYTES * min(number + 1, 2)
            if job.is_heavy and number >= heavy_max:
                return list(chosen), number

            for path, size in sizes.items():
                is_large = size > _project.SMALL_BYTES_MAX
                if path in chosen or size > _MENTIONED_BYTES_MAX:
                    continue
                if (is_large <= files_left and size <= bytes_left) or (path in asked and not number):
                    chosen[path], files_left, bytes_left = None, files_left - is_large, bytes_left - size
                elif number:
                    return list(chosen), number
        return list(chosen), len(calls)

    def pack(self, calls: Sequence[PreparedCall], limits: Json, uses_data: bool, heavy_max: int = 1) -> PackedJob:
        """``limits`` are further fields of the job. With ``uses_data``, files are read-only data, not copies. The
        job takes at most ``heavy_max`` calls if they bring much data."""
        setting, warm = calls[0].setting, self._options.warm
        snapshot, project, settings = setting.snapshot, setting.project, setting.settings
        job = PackedJob({}, len(calls))
        plans: dict[Plan, int] = {}
        functions: dict[bytes, int] = {}
        first = setting.initializer and (plans.setdefault(setting.initializer[1], 0), setting.initializer[0].data)
        rows = [
            (
                (
                    plans.setdefault(call.function_plan, len(plans)),
                    functions.setdefault(call.function.data, len(functions)),
                ),
                plans.setdefault(call.args_plan, len(plans)),
                call.args.data,
            )
            for call in calls
        ]
        segments = {(key, made.version): made for plan in plans for key, _, made in plan}
        given = {id(call.function): call.function for call in calls}.values()
        given_too = [*given, *(setting.initializer or ())[:1]]
        words = set[str]().union(*(each.words for each in [*segments.values(), *given_too, *(c.args for c in calls)]))
        sent = set[str]().union(*(words_in(each.data) for each in given_too))
        words |= sent
        sent.update(name for (module, name), _ in segments if module == "__main__")
        sent.update(*(made.words for (key, _), made in segments.items() if key[0] == "__main__"))
        pickles = [each.data for each in [*segments.values(), *given_too, calls[0].args]]
        _libraries.warn(list(snapshot.sources.values()), words, sent, pickles)

        with self._packing, _project.lock:
            is_first, self._has_packed = not self._has_packed, True
            project.include(dict(snapshot.temporary))
            if is_first and self._is_wide:
                project.expect_use_of(words_in(calls[0].function.data) | words_in(calls[0].args.data))
            roots = project.redirected() if self._is_wide else ()
            files = setting.attached if warm and len(setting.attached) < _PARTS_MAX else {}

            def part(data: bytes, version: int = 0) -> bytes | str:
                # Another file would need another warm process.
                is_short = (
                    len(data) <= (_CHANGED_BYTES_MAX if warm and version else _PART_BYTES_MAX)
                    or len(files) >= _PARTS_MAX
                )
                return data if is_short else self._attach(job, files, data)

            libraries = [
                self._uploads.directory(f"packages-{number}", _packages.unpacked(data), None)
                for number, data in enumerate(self._archives if uses_data else [])
            ]
            runtime = _packages.runtime(self._options.is_task, self.client._wire.address.data)
            zipped = [*([] if uses_data else self._archives), runtime]
            archives = [*(entry["path"] for entry in libraries), *(self._attach(job, files, data) for data in zipped)]
            job.has_packages = bool(self._archives)
            archive, changes = project.packed(dict(snapshot.sources), (256 if warm else 16) * 1024)
            fields: Json = {
                "project": archive if len(archive) <= _PART_BYTES_MAX else self._attach(job, files, archive),
                "segments": {
                    key: (part(made.data, made.version), made.kind, made.refusal) for key, made in segments.items()
                },
                "functions": [data if warm else part(data) for data in functions],
                "initializer": first and (first[0], part(first[1])),
            }
            chosen, job.count = self._choose_files(job, calls, words, heavy_max)
            files, changes = dict(files), dict(changes)
            may_mount = uses_data and may_rerun("call_restart", self._options.traits)
            has_process = bool(warm) and not is_first
            large = self._uploads.files(project, chosen, changes, LARGE_FILES_MAX, may_mount, has_process)
            job.has_large_files = bool(large)
        words |= settings.named_in(b"".join(call.args.data[:1024] for call in calls))
        with self._pickling:
            variables = {**settings.variables(words), **self._options.env}
            fields["variables"] = snapshot.dumps(variables).data
            fields["settings"] = snapshot.dumps((settings.argv, settings.calls)).data
        trees = {path: size for call in calls[: job.count] for path, size in call.trees.items()}
        fields["trees"] = trees if self._can_ask else None
        fields.update(has_written=self._has_written, umask=umask(), filters=settings.filters)
        fields.update(version=BYTECODE, cwd=project.cwd, path=project.path, changes=changes)
        fields["plans"] = [[(key, is_required, made.version) for key, is_required, made in plan] for plan in plans]
        fields.update(calls=rows[: job.count], loggers=_settings.loggers(), is_task=self._options.is_task, **limits)
        fields.update({name: True for name in ("takes_files", "passes_files") if getattr(self._options, name)})
        fields.update(
            {"roots": roots, "notes": self._notes(words, settings), "late settings": settings.late(words, is_first)}
        )
        if self._options.is_one_process and not is_first and not warm:
            used = [made for _, is_required, made in calls[0].function_plan if is_required]
            for _, name in sorted(key for part in used for key in part.assigns):
                _notes.warn("assigned", name)
        if not is_first and not warm and not setting.initializer:
            for (_, name), is_required, made in calls[0].function_plan:
                # A pickle begins with the module of its outermost constructor.
                if is_required and b"numpy.random._pickle" in made.data[:40]:
                    _notes.warn("generator", name)
        # The payload of a task must be the same in each run.
        env = {**(settings.at_start if self._options.is_task else settings.with_seed()), **self._options.env}
        if warm:
            env.update(RCNODE_WARM=warm, RCNODE_POOL=f"{setting.token}-{project.generation}-{hash(archive):x}")
            fields = self._without_shared(setting, job, files, fields)
        job.payload = {"argv": [self._python, *settings.flags, "-c", _LOADER, *archives]}
        job.payload["out"] = ["**" if self._options.passes_files else RESULTS]
        more = {"env": env, "with": self._software, **input_fields([*files.values(), *libraries, *large], uses_data)}
        job.payload.update({name: value for name, value in more.items() if value})
        self._add_input(job, pickle.dumps(fields, 4))
        return job

    def _without_shared(self, setting: CallSetting, job: PackedJob, files: dict[str, Json], fields: Json) -> Json:
        """Leaves out what is as in the first job, which is a file: two disks store the payload of each call."""
        with self._packing:
            if setting.shared is None or setting.shared[0]["project"] != fields["project"]:
                pickled = pickle.dumps({**fields, "calls": []}, 4)
                setting.shared = pickle.loads(pickled), pickled
            first, pickled = setting.shared
            own = {name: value for name, value in fields.items() if name not in first or first[name] != value}
            own["segments"] = {
                key: made for key, made in fields["segments"].items() if first["segments"].get(key) != made
            }
            return {**own, "shared": self._attach(job, files, pickled)}

    def _notes(self, words: set[str], settings: _settings.InterpreterSettings) -> list[str]:
        """The kinds of notes that a device sends."""
        if self._options.is_task:
            return []
        has_other_seed = "hash" in words and settings.with_seed() != settings.at_start
        kinds = [
            "hidden",
            "unlisted",
            "partial",
            "polled",
            "prefix",
            "variable",
            *["hash"] * has_other_seed,
            *["pid"] * ("getpid" in words),
        ]
        return [*kinds, "outside", "stray"] if self._is_wide else kinds

    def _add_input(self, job: PackedJob, data: bytes) -> None:
        if len(data) * 4 // 3 <= _TEXT_BYTES_MAX:
            job.payload["stdin"] = base64.b64encode(data).decode()
        else:
            job.has_own_blob = True
            job.payload["stdin_blob"] = self.client.put_blob(
                base64.b64encode(data) if self._options.warm else RAW + data
            )


def single_call(
    client: Client, function: object, args: Sequence[Any], kwargs: Mapping[str, Any], **options: Any
) -> Json:
    """The payload of a command that makes one call, and fails if it raises. ``options`` are those of ``JobOptions``."""
    packer = JobPacker(client, JobOptions(is_task=True, **options))
    [call] = packer.prepare(function, [(tuple(args), dict(kwargs))])
    if isinstance(call, Exception):
        raise call
    return packer.pack([call], {"seconds": 0.0}, uses_data=False).payload


def read_call(client: Client, outcome: TaskOutcome) -> tuple[Any, BaseException | None] | None:
    """The value or the exception of a ``single_call``; ``None`` for other tasks, and without an answer."""
    reader = _reports.ReportReader(is_shown=False)
    for kind, _, *details in reader.finish(client, outcome):
        if kind == "value":
            return _reports.loads(details[1]), None
        if kind == "wants":
            text = f"the call needs {details[0]}, which was not sent to the device"
            return None, RemoteError(text, code="input_failed", hint="put it beside a module of the function")
        if kind == "unfit":
            return None, _reports.unfit_error({str(outcome.device): (details[0], details[1])}, details[-1])
        return None, _reports.raised(details[0 if kind == "broken" else 1], outcome.device)
    return None
