"""Decides whether a call may run again. The scheduler has the same rule, and ``tests/cases/reruns.json`` tests both."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

#: ``call_restart`` is for a call that has begun, and then needs another file, lacks a module or has a write conflict.
Cause = Literal["not_started", "lost_call", "failure_in_job", "call_restart"]


class CallTraits(NamedTuple):
    #: The call may use the network or write to paths of the device. No field grants a service or a volume.
    has_grant: bool = False
    is_idempotent: bool = False
    has_retries: bool = False

    @classmethod
    def of(cls, fields: Mapping[str, Any]) -> CallTraits:
        sandbox = fields.get("sandbox") or fields.get("sandbox_config") or {}
        permitted = {"network_access", "write_files"}.intersection(fields.get("required_permissions") or ())
        limits = [(fields.get(part) or {}).get("max_retries") for part in ("retry", "retry_policy", "requirements")]
        return cls(bool(permitted or sandbox.get("allow_network")), bool(fields.get("idempotent")), 0 not in limits)


def may_rerun(cause: Cause, traits: CallTraits, sandboxes: int = 0) -> bool:
    """``sandboxes`` counts those of the two devices that have a sandbox."""
    return {
        "not_started": True,
        "lost_call": traits.has_retries,
        "call_restart": traits.has_retries and (traits.is_idempotent or not traits.has_grant),
        # Nothing limits the effects of a call on a device without a sandbox, so only one such device runs it.
        "failure_in_job": traits.has_retries and not traits.has_grant and (traits.is_idempotent or sandboxes > 0),
    }[cause]
