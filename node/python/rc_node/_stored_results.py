"""Reads the results that earlier releases have stored."""

from __future__ import annotations

import base64
import pickle
import sys
from typing import Any, Callable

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


def skipped_files(result: Json) -> list[tuple[str, str]]:
    """The entries of ``files_skipped``, each with its kind. Results from before 0.6.0 say that only in words."""

    def kind(entry: str) -> str:
        if entry.endswith("is a symbolic link"):
            return "link"
        return "special" if entry.endswith("is not a regular file") else "lost"

    entries = result.get("files_skipped", [])
    return list(zip(entries, result.get("files_skipped_kinds") or map(kind, entries)))
