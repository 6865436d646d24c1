"""Answers all questions about earlier releases. ``node/model/src/compat.rs`` does the same for Rust, and lists the
stored formats that exist for them."""

from __future__ import annotations

from collections.abc import Iterable

from ._results import Json


def all_take_data(devices: Iterable[Json]) -> bool:
    """Whether these devices accept read-only data and directories."""
    return not any((device.get("version") or "0.1.0").startswith("0.1.0") for device in devices)


def is_skipped_link(entry: str) -> bool:
    """An entry of ``files_skipped`` is a string with a fixed ending, because clients up to 0.2.0 read it."""
    return entry.endswith("is a symbolic link")


def is_skipped_special(entry: str) -> bool:
    """The same for a pipe or a socket."""
    return entry.endswith("is not a regular file")
