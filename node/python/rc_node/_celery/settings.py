"""Gives the device the worker's ``app.conf`` and environment variables. The cluster stores its tasks for days, so
secrets stay in the worker, and a task that uses one gets an error."""

from __future__ import annotations

import hashlib
import os
import pickle
import re
import sys
import time
from contextlib import suppress
from typing import Any

from .._errors import RemoteError
from .._worker.guards import watch_variables
from .._worker.state import UnsentValue
from . import reports

_SECRET_NAME = re.compile(r"SECRET|PASSW|CREDENTIAL|(^|_|API)(TOKEN|PASS|DSN|(?<!routing_)KEY)(_|$)", re.IGNORECASE)
_PASSWORD_IN_URL = re.compile(r"(://[^/@\s]*:)[^/@\s]+@")
_HINT = 'give the task a variable with its option rc_node={{"secrets": ["{0}"]}} or rc_node={{"env": {{"{0}": …}}}}'
_WITHHELD = "withheld-by-rc-node"


def _digest(value: Any) -> str:
    return hashlib.sha256(repr(value).encode(errors="replace")).hexdigest()


def _is_secret(name: Any, value: Any) -> bool:
    if isinstance(value, dict) and any(_is_secret(*item) for item in value.items()):
        return True
    if not value or isinstance(value, (bool, int, float)):
        return False
    return bool(_SECRET_NAME.search(str(name)) or _PASSWORD_IN_URL.search(repr(value)))


def describe(app: Any) -> tuple[dict[str, bytes], dict[str, str]]:
    """Returns the pickled settings, and digests of the secret ones."""
    values, secrets = {}, {}
    for name in app.conf.table(censored=False):
        # A value that cannot travel stays as the application's source has it.
        with suppress(Exception):
            value = app.conf[name]
            if _is_secret(name, value):
                secrets[name] = _digest(value)
            # A schedule may hold the application, with all its settings.
            elif b"_unpickle_app" not in (data := pickle.dumps(value, 4)):
                values[name] = data
    return values, secrets


def apply(app: Any, values: dict[str, bytes], secrets: dict[str, str]) -> None:
    """Changes the settings of the application on the device. Reading a secret that differs here raises an error."""
    conf = app.conf.finalize()
    for name, data in values.items():
        with suppress(Exception):
            conf[name] = pickle.loads(data)
    withheld = {name: object() for name, digest in secrets.items() if _digest(conf.get(name)) != digest}
    conf.changes.update(withheld)
    plain = type(conf)

    def setting(self: Any, name: str) -> Any:
        value = plain.__getitem__(self, name)
        if any(value is marker for marker in withheld.values()):
            text = f"the setting {name!r} looks like a secret, so the worker does not send it to devices"
            raise reports.refusal(text, _HINT.format("NAME"))
        return value

    object.__setattr__(conf, "__class__", type(plain.__name__, (plain,), {"__getitem__": setting}))


def without_secrets(variables: dict[str, str]) -> dict[str, str]:
    """Replaces secrets with a mark. A URL stays one, because imports parse it."""

    def marked(name: str, value: str) -> str:
        url, count = _PASSWORD_IN_URL.subn(rf"\g<1>{_WITHHELD}@", value)
        return url if count else f"{_WITHHELD}:{name}"

    return {name: marked(name, value) if _is_secret(name, value) else value for name, value in variables.items()}


def lend_variables(variables: dict[str, str]) -> dict[str, str]:
    """Sets the worker's variables for the import of the application, and returns the marked ones among them."""
    lent = {name: value for name, value in variables.items() if name not in os.environ}
    os.environ.update(lent)
    time.tzset()
    return {name: value for name, value in lent.items() if _WITHHELD in value}


def guard_variables(marked: dict[str, str], names: list[str], modules: list[str]) -> None:
    """From now on, the application's code gets an error for a variable that only the worker has, and for a constant
    that was made from one."""

    def refusal(name: str) -> RemoteError:
        text = f"the worker does not send its environment variable {name} to devices"
        return reports.refusal(text, _HINT.format(name))

    for name, mark in marked.items():
        os.environ.pop(name, None)
        for variables in [vars(sys.modules[module]) for module in modules if module in sys.modules]:
            made = [key for key, value in variables.items() if type(value) is str and mark in value]
            variables.update(dict.fromkeys(made, UnsentValue(str(refusal(name)))))

    def on_miss(name: str, frame: Any) -> None:
        if name in names and frame.f_globals.get("__name__") in modules:
            raise refusal(name) from None

    watch_variables(on_miss)
