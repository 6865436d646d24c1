"""Carries the keyword ``traceparent`` to the node.

The node ignores the HTTP header for a task with an idempotency key, because that task's id must follow from the request
alone. Such a task carries its trace context in a label.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from typing import Any

from ._results import Json

LABEL = "rc-traceparent"
# Versions after 00 may append fields.
_CONTEXT = r"(?!ff|00.{54})[0-9a-f]{2}(-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})(-.*)?"


def context(header: object) -> str | None:
    """A W3C trace context in version 00. An invalid one is ignored, as the standard demands."""
    if header is None:
        return None
    text = header.decode("latin-1") if isinstance(header, bytes) else str(header)
    if found := re.fullmatch(_CONTEXT, text.strip()):
        return "00" + found[1]

    logging.getLogger("rc_node").warning(
        "the traceparent %.80r is invalid, so the task gets a trace of its own; "
        "write 00-TRACE-SPAN-FLAGS with 32, 16 and 2 digits of 0-9 and a-f",
        header,
    )
    return None


def labelled(task: Mapping[str, Any], context: str | None) -> Json:
    """The task as the node takes it."""
    request = {name: value for name, value in task.items() if name != "traceparent"}
    if context and task.get("idempotency_key"):
        request["labels"] = {**(task.get("labels") or {}), LABEL: context}
    return request


def of_stored(task: Json) -> str | None:
    """The trace context in the label of a task that the node has described."""
    return context(((task.get("extra") or {}).get("labels") or {}).get(LABEL))
