"""Packs what a device needs to run a worker's tasks: Celery, the project's files, and a description of the worker."""

from __future__ import annotations

import base64
import logging
import os
import pickle
import sys
import threading
import time
from contextlib import suppress
from typing import Any

from .. import _command
from .._client import Client
from .._command import listed
from .._pool import _modules, _packages, _project
from .._pool._settings import InterpreterSettings
from .._pool._uploads import ProjectUploads, input_fields
from .._results import Json
from . import settings
from .process import ANSWER_FILE

_LOADER = "import sys,os;sys.path[:1]=map(os.path.abspath,sys.argv[2:]);import rc_node._celery.process as p;p.serve()"
# Only Celery's command line needs these, and they are half of its size.
_COMMAND_LINE = ("click-didyoumean", "click-plugins", "click-repl", "prompt-toolkit", "wcwidth")
# After this long, blobs are stored again: the node drops those that no open task needs.
_STORED_SECONDS = 60.0
# Changes of the project up to this size travel with each task, and leave warm processes in use.
_CHANGES_BYTES_MAX = 16 * 1024
# A command takes 48 files.
_LARGE_FILES_MAX = 32


class _WorkerFiles(_project.ProjectFiles):
    """The project without the content of the worker's logs, which change with each task."""

    def small(self, path: str, bytes_max: int = _project.SMALL_BYTES_MAX) -> _project.Entry | None:
        streams = [getattr(handler, "stream", None) for handler in logging.root.handlers]
        for stream in [sys.__stdout__, sys.__stderr__, *streams]:
            with suppress(OSError, AttributeError, ValueError):
                if os.path.samestat(os.stat(path), os.fstat(stream.fileno())):  # type: ignore[union-attr]
                    return None
        return super().small(path, bytes_max)


class WorkerBundle:
    """Takes the application's modules and settings as they are when the pool starts, as forking does."""

    def __init__(self, client: Client, app: Any, hostname: str) -> None:
        self._client = client
        modules = _modules.own_modules()
        is_script = any(task.__module__ == "__main__" for task in app.tasks.values())
        if is_script or not _holders(app, modules):
            main = sys.modules.setdefault("__mp_main__", sys.modules["__main__"])
            if not any(_modules.is_installed(os.path.dirname(file)) for file in _modules.locations(main)):
                modules["__main__"] = main
        files = [file for module in modules.values() for file in _modules.locations(module) if file.endswith(".py")]
        self._sources = {file: source for file in files if (source := _modules.source_file(file))}
        self._words = set[str]().union(*(source.words for source in self._sources.values()))
        interpreter = InterpreterSettings()
        self._flags, self._variables = interpreter.flags, interpreter.with_seed()
        loggers = {"": logging.root, **logging.root.manager.loggerDict}
        self._worker = {
            "hostname": hostname,
            "script": _modules.locations(modules.get("__main__")),
            "apps": _holders(app, modules),
            "task modules": sorted(app.loader.task_modules),
            "own modules": [*modules, "__mp_main__"],
            "settings": settings.describe(app),
            "levels": {name: one.level for name, one in loggers.items() if isinstance(one, logging.Logger)},
            "variables": settings.without_secrets(interpreter.variables(self._words)),
            "all variables": sorted(interpreter.variables(os.environ)),
        }
        self._lock = threading.Lock()
        self._projects: dict[tuple[str, ...], _WorkerFiles] = {}
        self._software: dict[tuple[tuple[str, ...], ...], tuple[list[str], list[bytes]]] = {}
        self._uploads = ProjectUploads(client)
        self._stored_at = -_STORED_SECONDS
        names = _packages._required(["celery"])
        self._celery = tuple(name for name in names if name.lower().replace("_", "-") not in _COMMAND_LINE)

    def forget_blobs(self) -> None:
        self._stored_at = -_STORED_SECONDS

    def _project(self, fields: Json) -> _WorkerFiles:
        named = tuple(os.path.abspath(path) for path in listed(fields.get("data")))
        if named not in self._projects:
            for path in named:
                os.stat(path)
            self._projects[named] = _WorkerFiles(named)
        return self._projects[named]

    def grant(self, fields: Json, path: str) -> None:
        """Sends a path with all further tasks, or raises an error."""
        with self._lock:
            project = self._project(fields)
            if len(project.large) >= _LARGE_FILES_MAX and path not in project.large:
                raise project.refusal(os.path.dirname(path), "tasks read too many large files")
            project.grant(path, is_for_all=True)

    def payload(self, fields: Json, call: Json) -> Json:
        """The payload of the command for a call. Takes its own options out of a task's ``fields``."""
        with self._lock, _project.lock:
            if time.monotonic() - self._stored_at >= _STORED_SECONDS:
                self._stored_at = time.monotonic()
                self._uploads.forget()
            wanted = tuple(tuple(listed(fields.pop(name, None))) for name in ("software", "packages"))
            if wanted not in self._software:
                self._software[wanted] = _packages.chosen(self._client, wanted[0], wanted[1])
            software, archives = self._software[wanted]
            archives = [_packages.runtime(True), _packages.archive(self._celery, False), *archives]
            project = self._project(fields)
            files, changes = project.packed(self._sources, _CHANGES_BYTES_MAX)
            # A task that may use files of the device means those.
            changes, roots = dict(changes), () if fields.get("sandbox") else project.redirected()
            large = self._uploads.files(project, project.large, changes, _LARGE_FILES_MAX, may_mount=True)
            worker = pickle.dumps({**self._worker, "files": files, "cwd": project.cwd, "path": project.path}, 4)
            code = [self._uploads.blob(part) for part in (worker, *archives)]
        names = [entry["path"] for entry in code]
        fields.pop("data", None)
        env, warm = {**self._variables, **(fields.pop("env", None) or {})}, fields.pop("warm", None)
        python = _packages.interpreter(fields.pop("python", "python3"), wanted[0])
        payload: Json = {"argv": [python, *self._flags, "-c", _LOADER, *names]}
        more = {"with": software, "secrets": listed(fields.pop("secrets", None)), "out": [ANSWER_FILE]}
        more.update(input_fields([*code, *large], uses_data=True))
        payload.update({name: value for name, value in more.items() if value})
        payload["env"] = {**env, "RCNODE_WARM": str(warm)} if warm and not more["secrets"] else env
        line = base64.b64encode(pickle.dumps({**call, "changes": changes, "roots": roots}, 4))
        text = _command.text_input(line)
        return {**payload, **({"stdin": text} if text else {"stdin_blob": self._client.put_blob(line)})}


def _holders(app: Any, modules: dict[str, Any]) -> dict[str, str]:
    """The modules that have the application in a variable, with its name. The one that defines it comes first."""
    return {name: key for name, module in modules.items() for key, value in [*vars(module).items()] if value is app}
