"""Imports the application on a device, and does for it what a worker does before its first task."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from celery import Celery, _state, signals
from celery.app import trace
from celery.loaders.base import BaseLoader
from celery.utils import imports

from . import relay, settings


class DeviceApplication:
    """The worker's application in this process. ``worker`` is the description from ``WorkerBundle``."""

    def __init__(self, worker: dict[str, Any], way: relay.WorkerRelay, prefix: str) -> None:
        self._worker, self._relay, self._prefix = worker, way, prefix
        self.app: Any = None
        self._script: Any = None
        #: The steps of the preparation that have failed, with their errors. One task must not need the packages of all
        #: others, so none of them fails a task.
        self.failures: dict[str, str] = {}
        configure = BaseLoader.config_from_object

        def configure_if_possible(*args: Any, **options: Any) -> Any:
            # The worker's settings take the place of those that need a package, such as Django's.
            try:
                return configure(*args, **options)
            except ImportError:
                return False

        BaseLoader.config_from_object = configure_if_possible
        # Messages are signed in the worker.
        Celery.setup_security = lambda *_, **__: None

    @contextmanager
    def optional(self, what: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            self.failures[what] = repr(error)

    def repeat(self, signal: Any, **named: Any) -> None:
        """Sends a signal that the worker has sent, too, for what its receivers set in the process."""
        with self._relay.contained():
            answers = signal.send(**named)
        for receiver, answer in answers:
            if isinstance(answer, Exception):
                self.failures[f"{getattr(receiver, '__name__', 'a receiver')} ({signal.name})"] = repr(answer)

    def task(self, name: str, module: str, kinds: list[str]) -> Any:
        if self.app is None:
            self._start()
        self._import(module)
        task = self.app.tasks.get(name)
        why = "".join(f"; {what} has failed: {error}" for what, error in self.failures.items() if "import" in what)
        if task is None:
            raise LookupError(f"importing {module} does not define this task{why}")
        if ancestors(task) != kinds:
            raise LookupError(f"its classes are {ancestors(task)} there, and {kinds} in the worker{why}")
        self._relay.connect_task(task)
        return task

    def _import(self, name: str) -> Any:
        if name != "__main__":
            return importlib.import_module(name)
        if self._script is None:
            # As in a spawned process, Celery then gives the script's tasks the names that they have in the worker.
            path = imports.MP_MAIN_FILE = self._prefix + self._worker["script"][0]
            spec: Any = importlib.util.spec_from_file_location("__mp_main__", path)
            module = sys.modules["__mp_main__"] = sys.modules["__main__"] = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(module)
            self._script = module
        return self._script

    def _start(self) -> None:
        worker, app = self._worker, None
        placeholders = settings.lend_variables(worker["variables"])
        for name, variable in worker["apps"].items():
            with self.optional(f"importing {name}"):
                app = app or getattr(self._import(name), variable)
        app = app or _state.get_current_app()
        app.set_current()
        app.set_default()
        settings.apply(app, *worker["settings"])
        self.repeat(signals.celeryd_init, sender=worker["hostname"], instance=None, conf=app.conf, options={})
        self.repeat(signals.import_modules, sender=app)
        for name in worker["task modules"]:
            with self.optional(f"importing {name}"):
                self._import(name)
        self.repeat(signals.worker_init, sender=None)
        trace.setup_worker_optimizations(app, worker["hostname"])
        _state._set_task_join_will_block(True)
        relay.drop_handlers()
        settings.guard_variables(placeholders, worker["all variables"], worker["own modules"])
        self.app = self._relay.app = app


def ancestors(task: Any) -> list[str]:
    """The application's own classes of a task. Celery adds one where Django is installed."""
    return [kind.__name__ for kind in type(task).__mro__ if not kind.__module__.startswith("celery.")]
