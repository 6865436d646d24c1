"""Answers all questions about earlier releases. ``node/shared/model/src/compat.rs`` does the same for Rust, and
lists the stored formats that exist for them."""

from __future__ import annotations

import base64
import pickle
import sys
from collections.abc import Iterable, Mapping
from typing import Any, Callable

from ._errors import RequestRefused
from ._results import Json, TaskOutcome

#: Begins the output of a handler that 0.1.0 has submitted.
FIRST_HEADER = b"rc-python 1\n"


def first_handler_result(end: TaskOutcome, get_blob: Callable[[str], bytes]) -> tuple[Any, str | None]:
    """The value of such a handler, or its error. The one report is a line of the output, or a file if it is long."""
    reports = [base64.b64decode(line) for line in end.stdout.split(b"\n")[1:-1]]
    reports += [get_blob(file["blob"]) for file in (end.value or {}).get("files") or []]
    if not reports:
        return end.value, None

    # The device knew the script under this name.
    sys.modules.setdefault("__mp_main__", sys.modules["__main__"])
    kind, *_, data = pickle.loads(reports[0])
    if kind == "value":
        return pickle.loads(data), None
    return None, data[1] if kind == "error" else f"{end.device} cannot run this: no module {data!r}"


def for_first_release(task: Mapping[str, Any], refusal: RequestRefused) -> Json | None:
    """The task without ``keep_files``, if that is why fd43b88 has refused it. Such a node keeps all files."""
    if "keep_files" not in task or "unknown field `keep_files`" not in refusal.message:
        return None
    return {name: value for name, value in task.items() if name != "keep_files"}


def first_protocol_offer(offer: Json, refusal: RequestRefused) -> Json | None:
    """A worker's offer without the fields of protocol 2, if a node up to 0.6.0 has refused it for them."""
    later = ("protocol", "fingerprint")
    if "unknown field" not in refusal.message:
        return None

    handlers = {}
    for task_type, fields in offer["handlers"].items():
        handlers[task_type] = {name: value for name, value in fields.items() if name not in later}
    return {"handlers": handlers}


def cannot_embed(message: str) -> bool:
    """Whether this is how the program of fd43b88 refuses to run a node for this package."""
    return "unrecognized subcommand" in message


def folder_hints(stored: Json) -> Json | None:
    """The hints in an answer of ``store-input``. A program that prints none lacks ``save-results``, too."""
    return stored.get("hints")


def all_take_data(devices: Iterable[Json]) -> bool:
    """Whether these devices accept read-only data and directories."""
    return not any((device.get("version") or "0.1.0").startswith("0.1.0") for device in devices)


def skipped_files(result: Json) -> list[tuple[str, str]]:
    """The entries of ``files_skipped``, each with its kind. Devices before 0.6.0 say that only in words."""

    def kind(entry: str) -> str:
        if entry.endswith("is a symbolic link"):
            return "link"
        return "special" if entry.endswith("is not a regular file") else "lost"

    entries = result.get("files_skipped", [])
    return list(zip(entries, result.get("files_skipped_kinds") or map(kind, entries)))
