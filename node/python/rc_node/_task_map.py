"""``Client.map``: runs one task for each payload, and collects the results in order."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any, Callable

from . import _calls, _trace
from ._errors import TaskFailed
from ._results import Json, TaskOutcome

if TYPE_CHECKING:
    from ._aio import AsyncClient

# Each open task takes memory on three devices, so further payloads wait here.
_OPEN_TASKS_MAX = 1_000
_REQUEST_TASKS_MAX = 100
_REQUEST_BYTES = 1 << 20


def _requests(task_type: str, payloads: Iterable[Any], fields: Json) -> Iterator[list[Json]]:
    """The tasks, in groups that are submitted together."""
    key = fields.get("idempotency_key")
    context = _trace.context(fields.get("traceparent"))

    group: list[Json] = []
    group_bytes = 0
    for index, payload in enumerate(payloads):
        own_fields = {**fields, "idempotency_key": key and f"{key}/{index}"}
        task = _trace.labelled(_calls.task(task_type, payload, **own_fields), context)
        task_bytes = len(_calls.encode(task))
        if group and (len(group) == _REQUEST_TASKS_MAX or group_bytes + task_bytes > _REQUEST_BYTES):
            yield group
            group, group_bytes = [], 0
        group.append(task)
        group_bytes += task_bytes

    if group:
        yield group


async def run(
    api: AsyncClient,
    task_type: str,
    payloads: Iterable[Any],
    fields: Json,
    value_of: Callable[[TaskOutcome], Any],
    return_exceptions: bool,
) -> list[Any]:
    """If it raises, it cancels the tasks that are still open, unless a later call can find them by their keys."""
    open_ids: deque[str] = deque()
    results: list[Any] = []

    async def collect_down_to(count: int) -> None:
        while len(open_ids) > count:
            outcome = await api.wait(open_ids[0])
            open_ids.popleft()
            try:
                results.append(value_of(outcome))
            except TaskFailed as failure:
                if not return_exceptions:
                    raise
                results.append(failure)

    try:
        for group in _requests(task_type, payloads, fields):
            open_ids.extend(await api._submit_all(group, fields.get("traceparent")))
            await collect_down_to(_OPEN_TASKS_MAX - _REQUEST_TASKS_MAX)
        await collect_down_to(0)
    except GeneratorExit:
        # The coroutine was dropped, and cannot wait any more.
        raise
    except BaseException:
        if not fields.get("idempotency_key"):
            # The last ones first, or each would start in the slot of a cancelled one.
            for task_id in reversed(open_ids):
                await api._cancel_quietly(task_id)
        raise
    return results
