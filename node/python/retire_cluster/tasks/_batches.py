"""Many tasks at once: batches, groups, chains and templates."""

from __future__ import annotations

import re
import uuid
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ._model import Task, TaskStatus
from ._results import TaskResult

if TYPE_CHECKING:
    from ._scheduler import TaskScheduler


def _default() -> TaskScheduler:
    from ._scheduler import scheduler

    return scheduler


@dataclass
class BatchProgress:
    """How many tasks of a batch are in which state."""

    total: int
    completed: int
    failed: int
    cancelled: int

    @property
    def percent(self) -> float:
        return 100 * self.completed / self.total if self.total else 0.0


class TaskBatch:
    """Tasks that are submitted together: all of them, or none."""

    def __init__(self, name: str | None = None, description: str | None = None) -> None:
        self.name, self.description = name, description
        #: The cluster's id, once the batch is submitted.
        self.id = uuid.uuid4().hex
        self.tasks: list[Task] = []

    def add_task(self, task: Task) -> None:
        self.tasks.append(task)


class ParallelTaskGroup:
    """Tasks that run side by side."""

    def __init__(self, tasks: Iterable[Task]) -> None:
        self.tasks = list(tasks)

    def wait_for_completion(self, timeout: float | None = None) -> list[TaskResult]:
        """Submits the tasks and returns their results in the same order. Raises ``TimeoutError``."""
        batch = TaskBatch()
        batch.tasks = self.tasks
        _default().submit_batch(batch)
        return _default().wait_all([task.id for task in self.tasks], timeout)


@dataclass
class ChainResult:
    """The results of tasks that ran one after the other."""

    results: list[TaskResult]

    @property
    def status(self) -> TaskStatus:
        """The first status that is not ``COMPLETED``, if there is one."""
        return next((result.status for result in self.results if not result.success), TaskStatus.COMPLETED)

    @property
    def success(self) -> bool:
        return self.status == TaskStatus.COMPLETED

    @property
    def result_data(self) -> Any:
        """The result of the last task."""
        return self.results[-1].result_data if self.results else None


class TaskChain:
    """Tasks that run one after the other; when one fails, the following ones do, too.

    Each handler and command finds the files that the steps before have left in their current directory, on whichever
    device it runs. With ``files=False``, they stay behind.
    """

    def __init__(self, tasks: Iterable[Task], *, files: bool = True) -> None:
        self.tasks, self.files = list(tasks), files

    def execute(self, timeout: float | None = None) -> ChainResult:
        """Submits the tasks and waits for all. Raises ``TimeoutError``."""
        _default().submit_workflow(Workflow(self.tasks, files=self.files))
        return ChainResult(_default().wait_all([task.id for task in self.tasks], timeout))


@dataclass
class Workflow:
    """Tasks in their order."""

    tasks: list[Task]
    name: str | None = None
    description: str | None = None
    #: Whether files go from step to step, as in a ``TaskChain``.
    files: bool = True


@dataclass
class TaskTemplate:
    """Tasks with placeholders: ``{{name}}`` stands for a value that ``instantiate`` gets."""

    name: str | None = None
    description: str | None = None
    tasks: list[Any] = field(default_factory=list)

    def instantiate(self, variables: dict[str, Any] | None = None) -> Workflow:
        """Fills in the values; a placeholder that is a whole text keeps the value's type."""
        filled = [Task.read(_fill(task, variables or {})) for task in self.tasks]
        return Workflow(filled, self.name, self.description)


_PLACEHOLDER = re.compile(r"\{\{\s*([\w-]+)\s*\}\}")


def _fill(part: Any, variables: dict[str, Any]) -> Any:
    if isinstance(part, dict):
        return {name: _fill(value, variables) for name, value in part.items()}
    if isinstance(part, list):
        return [_fill(value, variables) for value in part]
    if not isinstance(part, str):
        return part
    missing = [name for name in _PLACEHOLDER.findall(part) if name not in variables]
    if missing:
        raise ValueError(f"the template needs a value for {', '.join(missing)}")
    whole = _PLACEHOLDER.fullmatch(part)
    if whole:
        return variables[whole.group(1)]
    return _PLACEHOLDER.sub(lambda match: str(variables[match.group(1)]), part)
