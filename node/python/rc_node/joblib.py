"""A backend for joblib, and so for scikit-learn. Importing this module registers it under the name ``rc_node``."""

from __future__ import annotations

from concurrent.futures import Future
from contextlib import suppress
from typing import Any, Callable

import joblib
from joblib.parallel import AutoBatchingMixin, ParallelBackendBase

from ._executor import Executor


class ClusterBackend(AutoBatchingMixin, ParallelBackendBase):  # type: ignore[misc]
    """Runs joblib's jobs on the cluster. ``options`` are those of ``Executor``."""

    default_n_jobs = -1
    supports_retrieve_callback = True
    supports_timeout = True

    def __init__(self, nesting_level: int | None = None, inner_max_num_threads: int | None = None, **options: Any):
        super().__init__(nesting_level=nesting_level, inner_max_num_threads=inner_max_num_threads)
        # The jobs are objects of joblib, so the devices need it.
        where = "software" if options.get("software") else "packages"
        given = options.get(where) or []
        options[where] = [*([given] if isinstance(given, str) else given), "joblib"]
        # joblib submits only a few jobs ahead, and importing scikit-learn takes longer than most of them.
        self._options = options if options.get("max_tasks_per_child") else {"warm": "15s", **options}
        self._executor: Executor | None = None
        self._jobs = 1

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        if n_jobs is not None and n_jobs > 0:
            return n_jobs
        with Executor(**self._options) as executor:
            # With one job at a time, joblib would run them here.
            return max(executor._max_workers + 1 + (n_jobs or -1), 2)

    def configure(self, n_jobs: int | None = 1, parallel: Any = None, **_: Any) -> int:
        self.parallel, self._jobs = parallel, self.effective_n_jobs(n_jobs)
        return self._jobs

    def submit(self, func: Callable[[], Any], callback: Callable[[Future[Any]], object] | None = None) -> Future[Any]:
        self._executor = self._executor or Executor(**{"max_workers": self._jobs, **self._options})
        future = self._executor.submit(func)
        if callback is not None:
            future.add_done_callback(callback)
        return future

    #: Its name before joblib 1.5.
    apply_async = submit

    def retrieve_result_callback(self, future: Future[Any]) -> Any:
        return future.result()

    def stop_call(self) -> None:
        """Ends the executor, so that the next call sees the program's variables as they are then."""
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


def parallel_config(n_jobs: int = -1, **options: Any) -> Any:
    """``joblib.parallel_config`` for the cluster. ``options`` are those of ``Executor``."""
    return joblib.parallel_config(ClusterBackend(**options), n_jobs=n_jobs)


joblib.register_parallel_backend("rc_node", ClusterBackend)
