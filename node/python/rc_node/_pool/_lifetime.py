"""What happens to executors when the program ends, gets a signal, or forks."""

from __future__ import annotations

import atexit
import os
import signal
import sys
import threading
import time
import weakref
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .._executor import Executor

# Time to cancel tasks before a signal ends the program.
_CANCEL_SECONDS = 5.0
_SIGNALS = [getattr(signal, name) for name in ("SIGTERM", "SIGHUP") if hasattr(signal, name)]

_executors: set[weakref.ref[Executor]] = set()
is_exiting = False


def _all() -> list[Executor]:
    # Unlike a `WeakSet`, a set can be copied while another thread adds to it.
    return [executor for reference in list(_executors) if (executor := reference()) is not None]


def watch(executor: Executor) -> None:
    _executors.add(weakref.ref(executor, _executors.discard))
    # Only the main thread may set handlers. The program's own ones stay.
    with suppress(ValueError):
        for number in _SIGNALS:
            if signal.getsignal(number) == signal.SIG_DFL:
                signal.signal(number, _terminate)


def unwatch() -> None:
    """Restores the default after the last executor, because a handler in Python waits for compiled code."""
    is_main = threading.current_thread() is threading.main_thread()
    if is_main and all(executor._is_shut and not executor._lanes for executor in _all()):
        with suppress(ValueError):
            for number in _SIGNALS:
                if signal.getsignal(number) is _terminate:
                    signal.signal(number, signal.SIG_DFL)


def _abandon() -> None:
    for executor in _all():
        executor._abandon()
    end = time.monotonic() + _CANCEL_SECONDS
    # A task that is being submitted is cancelled as soon as it has its id.
    while any(executor._batches for executor in _all()) and time.monotonic() < end:
        time.sleep(0.01)


def _terminate(number: int, _frame: object) -> None:
    """Ends the program as the signal would, but leaves no tasks behind."""
    signal.signal(number, signal.SIG_DFL)
    # The interrupted code may hold a lock that cancelling needs.
    with suppress(RuntimeError):
        thread = threading.Thread(target=_abandon, daemon=True)
        thread.start()
        thread.join(_CANCEL_SECONDS)
    os.kill(os.getpid(), number)


def _exit() -> None:
    """Waits for all calls, as the standard pools do, unless Ctrl-C has ended the program."""
    global is_exiting
    is_exiting = True
    try:
        if isinstance(getattr(sys, "last_value", None), KeyboardInterrupt) and not hasattr(sys, "ps1"):
            _abandon()
        for executor in _all():
            executor.shutdown()
    except KeyboardInterrupt:
        _abandon()
        raise


def _forked() -> None:
    for executor in _all():
        executor._forget_calls()


# The standard pools use this hook, which runs while threads can still be started.
with suppress(RuntimeError):
    getattr(threading, "_register_atexit", atexit.register)(_exit)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forked)
