"""``software=["local"]``: has ``rc-node`` offer the programs, libraries and variables of this process to commands."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from . import _inputs
from ._errors import Error

LOCAL = "local"
# Their public files are offered anyway, and their other files must stay private.
_SYSTEM_DIRS = ("/usr", "/nix/store")


def names_devices(fields: Mapping[str, Any]) -> bool:
    return bool((fields.get("requirements") or {}).get("only_devices"))


@cache
def _log_once(said: str) -> None:
    _inputs.log_notices(said)


def offer(
    software: Iterable[str], node: Path | None, paths: Iterable[object] = (), is_pinned: bool = False
) -> list[str]:
    """The ``with`` of commands with this software, which has ``local``. They may also read ``paths``. Blocks."""
    if others := [entry for entry in software if entry != LOCAL]:
        raise ValueError(f'"local" is a whole system, so {others[0]} cannot be added to it; install that here instead')
    if node is None:
        raise Error('"local" needs a node on this device', code="not_supported", hint="connect without a URL")

    words = ["store-input", f"--data-dir={node}", f"--as-entry={LOCAL}", *(f"--offer={path}" for path in paths)]
    answer, said = _inputs.run_program([*words, *(["--pinned"] if is_pinned else []), "."])
    if answer is None:
        raise Error(said, code="input_failed")
    _log_once(said)
    return list(answer["with"])


def interpreter_paths() -> list[str]:
    """This Python and its installed modules. It need not be on ``PATH``."""
    from ._pool._modules import is_installed

    installed = [path for path in sys.path if isinstance(path, str) and path and is_installed(path)]
    paths = {Path(path).resolve() for path in (sys.prefix, sys.base_prefix, sys.executable, *installed)}
    # Python may be installed right into the home directory, or into ~/.local.
    shared = Path(os.path.expanduser("~")).resolve() / ".local"
    own = [path for path in paths if not any(map(path.is_relative_to, _SYSTEM_DIRS))]
    return sorted(str(path) for path in own if not shared.is_relative_to(path))


def wants_shell(task: Any) -> bool:
    """Whether a task is a command with ``local``."""
    payload = task.get("payload") if isinstance(task, Mapping) else None
    if not isinstance(payload, Mapping) or task.get("task_type", "command") != "command":
        return False
    return isinstance(payload.get("with"), (list, tuple)) and LOCAL in payload["with"]


def with_offer(tasks: list[Any], node: Path | None) -> list[Any]:
    """Copies of the tasks, in which all commands with ``local`` have one offer. Blocks."""
    wanting = list(filter(wants_shell, tasks))
    software = [entry for task in wanting for entry in task["payload"]["with"]]
    entries = offer(software, node, is_pinned=all(map(names_devices, wanting)))
    return [{**task, "payload": {**task["payload"], "with": entries}} if wants_shell(task) else task for task in tasks]


def flow_with_offer(flow: Mapping[str, Any], node: Path | None) -> Mapping[str, Any]:
    """The same for the tasks and the defaults of a flow. Blocks."""
    tasks = flow.get("tasks")
    listed = list(tasks.values() if isinstance(tasks, Mapping) else tasks if isinstance(tasks, (list, tuple)) else ())
    if not any(map(wants_shell, [flow.get("defaults"), *listed])):
        return flow

    defaults, *listed = with_offer([flow.get("defaults"), *listed], node)
    changed = {"tasks": dict(zip(tasks, listed)) if isinstance(tasks, Mapping) else listed}
    return {**flow, **changed, **({"defaults": defaults} if defaults else {})}
