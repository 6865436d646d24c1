"""Errors, each with a stable ``code``, and a ``hint`` where something can be done."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from subprocess import CalledProcessError
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ._results import CompletedCommand, TaskOutcome


class Error(Exception):
    """An error of rc-node. ``code`` is for programs, the text for people."""

    def __init__(self, message: str, *, code: str, hint: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        self.hint = hint

    def __str__(self) -> str:
        return f"{self.message}\nhint: {self.hint}" if self.hint else self.message

    def __reduce__(self) -> tuple[Any, ...]:
        # The default would call the class with the message alone, e.g. when the error crosses a process pool.
        return _restore, (type(self), self.args, self.__dict__)


def _restore(kind: type[Error], args: tuple[Any, ...], fields: Mapping[str, Any]) -> Error:
    error = kind.__new__(kind, *args)
    error.args = args
    error.__dict__.update(fields)
    return error


class NoNode(Error, ConnectionError):
    """No node answers."""

    def __init__(self, message: str, *, hint: str = "") -> None:
        super().__init__(message, code="no_node", hint=hint)


class ConnectionLost(Error, ConnectionError):
    """The connection to the node broke; the request may have been carried out."""

    def __init__(self, message: str) -> None:
        super().__init__(message, code="connection_lost", hint="check the node with `rc-node status`, then try again")


class RequestRefused(Error):
    """The node refused a request. ``code`` is one of the HTTP API's codes, ``status`` the HTTP status."""

    def __init__(
        self, message: str, *, code: str, hint: str = "", status: int = 0, matches: Sequence[str] = ()
    ) -> None:
        super().__init__(message, code=code, hint=hint)
        self.status = status
        self.matches = list(matches)


class TaskFailed(Error):
    """A task ended without success. ``code`` is the error's class, ``result`` all that is known.

    If a worker's handler has raised an exception, ``traceback`` is the text of its traceback, which is also shown as
    the cause of this exception.
    """

    traceback: str | None = None

    def __init__(self, message: str, *, code: str, result: TaskOutcome) -> None:
        hint = f"rc-node show {result.task_id}"
        if isinstance(result.value, dict) and result.value.get("workdir_kept"):
            hint += f"; for the files that it has left: rc-node workdir ls {result.task_id}"
        super().__init__(message, code=code, hint=hint)
        self.result = result

        if isinstance(result.value, dict) and isinstance(text := result.value.get("traceback"), str):
            self.traceback = text
            self.__cause__ = RemoteTraceback(text)


class CommandFailed(CalledProcessError, TaskFailed):
    """A command that was run with ``check=True`` has failed."""

    def __init__(self, error: TaskFailed, argv: Any, done: CompletedCommand[Any]) -> None:
        TaskFailed.__init__(self, error.message, code=error.code, result=error.result)
        CalledProcessError.__init__(self, done.returncode, argv, done.stdout, done.stderr)

    __str__ = TaskFailed.__str__


class NoDevice(Error):
    """No device of the cluster can run the task now."""

    def __init__(self, message: str, task_id: str = "last") -> None:
        hint = f"`rc-node explain {task_id} -o wide` says for each device what it lacks"
        super().__init__(message, code="no_device", hint=hint)


class StillRunning(Error, TimeoutError):
    """The wait ended before the task did; the task goes on."""

    def __init__(self, message: str, *, task_id: str) -> None:
        super().__init__(message, code="still_running", hint=f"wait again, or cancel it: rc-node cancel {task_id}")
        self.task_id = task_id


class RemoteTraceback(Exception):
    """Where an exception was raised on the device; the cause of that exception here."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.text = text

    def __str__(self) -> str:
        return f"\n{self.text}"


class RemoteError(Error):
    """A call failed on a device in a way that cannot be raised here as it was."""


class InvalidPayload(ValueError):
    """Raise this in a handler to reject its payload. Another version of the handler then gets the task."""


class TaskCancelled(BaseException):
    """Raised in a handler whose task is cancelled, times out or moves. The handler has two seconds to clean up."""
