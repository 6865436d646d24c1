"""Use a cluster of rc-node from Python.

    import rc_node

    with rc_node.Client() as client:
        print(client.call("python_eval", {"expression": "sum(range(10))"}))
        print(client.run(["uname", "-a"]).text)

If no node runs on this device, one runs for as long as the program needs it. ``AsyncClient`` is the same for asyncio,
``Executor`` runs functions on other devices, and ``Worker`` offers functions to them as task types.
"""

from typing import TYPE_CHECKING, Any

from ._aio import AsyncClient
from ._client import Client
from ._errors import (
    CommandFailed,
    ConnectionLost,
    Error,
    InvalidPayload,
    NoDevice,
    NoNode,
    RemoteError,
    RemoteTraceback,
    RequestRefused,
    StillRunning,
    TaskCancelled,
    TaskFailed,
)
from ._fields import Requirements, RetryPolicy, RunOptions, SandboxOptions, TaskFields
from ._paths import program
from ._results import Batch, Completed, CompletedCommand, LogLine, Result, SubmittedBatch, TaskOutcome

if TYPE_CHECKING:
    from ._executor import Executor
    from ._handlers import Worker
    from ._in_handler.channel import report_progress
    from ._reports import MissingModule, ProcessDied
    from .joblib import parallel_config as parallel_config

__all__ = [
    "AsyncClient",
    "Batch",
    "Client",
    "CommandFailed",
    "Completed",
    "CompletedCommand",
    "ConnectionLost",
    "Error",
    "Executor",
    "InvalidPayload",
    "LogLine",
    "MissingModule",
    "NoDevice",
    "NoNode",
    "ProcessDied",
    "RemoteError",
    "RemoteTraceback",
    "RequestRefused",
    "Requirements",
    "Result",
    "RetryPolicy",
    "RunOptions",
    "SandboxOptions",
    "StillRunning",
    "SubmittedBatch",
    "TaskCancelled",
    "TaskFailed",
    "TaskFields",
    "TaskOutcome",
    "Worker",
    "program",
    "report_progress",
]


# A type checker that saw this function would accept every misspelt name.
if not TYPE_CHECKING:

    def __getattr__(name: str) -> Any:
        # Loading these takes as long as all the rest, which old devices notice.
        if name == "Executor":
            from ._executor import Executor

            return Executor
        if name == "Worker":
            from ._handlers import Worker

            return Worker
        if name == "report_progress":
            from ._in_handler.channel import report_progress

            return report_progress
        if name == "parallel_config":
            # Not in `__all__`, because it needs joblib.
            from .joblib import parallel_config

            return parallel_config
        if name in ("MissingModule", "ProcessDied"):
            from . import _reports

            return getattr(_reports, name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
