"""A backend for joblib, and so for scikit-learn. Importing this module registers it under the name ``rc_node``."""

from __future__ import annotations

from concurrent.futures import Future
from contextlib import suppress
from contextvars import copy_context
from typing import Any, Callable

import joblib
from joblib.parallel import AutoBatchingMixin, ParallelBackendBase

from ._command import listed
from ._executor import Executor
from ._fields import BackendOptions, ParallelOptions, Unpack
from ._pool import _notes

# joblib acts on these itself, and also passes them to its backend.
_OF_JOBLIB = ("prefer", "require", "verbose")
# These share memory among the processes of one machine. Their defaults, and `None`, ask for nothing.
_OF_ONE_MACHINE = {"max_nbytes": 1 << 20, "mmap_mode": "r", "temp_folder": None}
_RENAMED = {"context": "mp_context", "maxtasksperchild": "max_tasks_per_child"}


class _JoblibExecutor(Executor):
    def _calls_left(self) -> int:
        """joblib submits only a few jobs ahead, so at least as many again are likely to follow."""
        return 2 * super()._calls_left()


class ClusterBackend(AutoBatchingMixin, ParallelBackendBase):  # type: ignore[misc]
    """Runs joblib's jobs on the cluster. ``options`` are those of ``Executor``."""

    default_n_jobs = -1
    supports_retrieve_callback = True
    supports_timeout = True
    supports_inner_max_num_threads = True

    def __init__(
        self,
        nesting_level: int | None = None,
        inner_max_num_threads: int | None = None,
        **options: Unpack[BackendOptions],
    ):
        super().__init__(nesting_level=nesting_level, inner_max_num_threads=inner_max_num_threads)
        self._given = options
        self._options = self._for_executor({})
        self._executor: Executor | None = None
        self._jobs = 1
        self._context = copy_context()

    def _for_executor(self, of_parallel: dict[str, Any]) -> dict[str, Any]:
        given = {**self._given, **of_parallel}
        options = {_RENAMED.get(name, name): value for name, value in given.items() if name not in _OF_JOBLIB}
        for name, default in _OF_ONE_MACHINE.items():
            if options.pop(name, None) not in (default, None):
                _notes.warn("joblib", name)
        if self.inner_max_num_threads is not None:
            threads = dict.fromkeys(self.MAX_NUM_THREADS_VARS, str(self.inner_max_num_threads))
            options["env"] = {**(options.get("env") or {}), **threads}

        # The jobs are objects of joblib, so the devices need it.
        where = "software" if set(listed(options.get("software"))) - {"local"} else "packages"
        options[where] = [*listed(options.get(where)), "joblib"]

        # joblib submits only a few jobs ahead, and importing scikit-learn takes longer than most of them.
        idle = options.pop("idle_worker_timeout", None)
        if idle is not None or not options.get("max_tasks_per_child"):
            options.setdefault("warm", "15s" if idle is None else idle and f"{idle}s")
        return options

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        if n_jobs is not None and n_jobs > 0:
            return n_jobs
        with Executor(**self._options) as executor:
            # With one job at a time, joblib would run them here.
            return max(executor._max_workers + 1 + (n_jobs or -1), 2)

    def configure(self, n_jobs: int | None = 1, parallel: Any = None, **options: Any) -> int:
        self._options = self._for_executor(options)
        self.parallel, self._jobs = parallel, self.effective_n_jobs(n_jobs)
        return self._jobs

    def start_call(self) -> None:
        """joblib submits later jobs from other threads, which lack the caller's context variables."""
        self._context = copy_context()

    def submit(self, func: Callable[[], Any], callback: Callable[[Future[Any]], object] | None = None) -> Future[Any]:
        self._executor = self._executor or _JoblibExecutor(**{"max_workers": self._jobs, **self._options})
        future = self._context.copy().run(self._executor.submit, func)
        if callback is not None:
            future.add_done_callback(callback)
        return future

    #: Its name before joblib 1.5.
    apply_async = submit

    def retrieve_result_callback(self, future: Future[Any]) -> Any:
        return future.result()

    def stop_call(self) -> None:
        """Ends the executor, and with it the jobs that nobody waits for."""
        executor, self._executor = self._executor, None
        if executor is not None:
            executor._fail(None)
            # joblib may call this from a callback, which must not wait for its own thread.
            with suppress(RuntimeError):
                executor.shutdown()

    def abort_everything(self, ensure_ready: bool = True) -> None:
        self.stop_call()

    def terminate(self) -> None:
        self.stop_call()
        self.reset_batch_stats()


def parallel_config(n_jobs: int = -1, **options: Unpack[ParallelOptions]) -> Any:
    """``joblib.parallel_config`` for the cluster. ``options`` are its own, and those of ``Executor``."""
    return joblib.parallel_config("rc_node", n_jobs=n_jobs, **options)


joblib.register_parallel_backend("rc_node", ClusterBackend)
