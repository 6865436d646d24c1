"""Where this user's node keeps its data, its socket and its token, and where the program is. The rules are those of the
program itself."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
from functools import cache
from pathlib import Path
from typing import Union

from ._errors import NoNode

AnyPath = Union[str, "os.PathLike[str]"]

# Longest path of a unix socket that all systems accept.
_SOCKET_PATH_BYTES_MAX = 100
PROGRAM_VARIABLE = "RC_NODE_PROGRAM"

#: Set in a handler's process and in its children. Those of ``multiprocessing`` may import the worker script once more.
HANDLER_VARIABLE = "RC_HANDLER_CHILD"


def _directory(name: str) -> Path | None:
    path = os.environ.get(name, "")
    return Path(path) if Path(path).is_absolute() else None


def data_dir(given: AnyPath | None = None) -> Path:
    """The data directory: the given one, that of ``RC_NODE_DATA_DIR``, or the default one of this user."""
    chosen = given or os.environ.get("RC_NODE_DATA_DIR")
    if chosen:
        # Unlike `Path.resolve`, keeps symbolic links, as the program does.
        return Path.cwd() / Path(chosen)
    base = _directory("XDG_DATA_HOME") or (_directory("LOCALAPPDATA") if os.name == "nt" else None)
    if base is None:
        home = _directory("HOME")
        if home is None:
            raise NoNode("there is no home directory", hint="choose a data directory: rc_node.Client(data_dir=…)")
        base = home / ".local/share"
    return base / "rc-node"


def socket_path(data: Path) -> str:
    """The socket of the node with this data directory."""
    if os.name == "nt":
        return _recorded_pipe(data) or _ask_for_socket(program(), str(data), None)
    direct = data / "node.sock"
    if len(os.fsencode(direct)) <= _SOCKET_PATH_BYTES_MAX:
        return str(direct)
    real = os.path.realpath(data)
    path = _recorded_socket(real) or _ask_for_socket(program(), real, _directory("XDG_RUNTIME_DIR"))
    base = Path(path).parent
    # Another user could have made the directory to receive our requests.
    if base.exists() and base.lstat().st_uid != os.geteuid():
        raise NoNode(f"{base} belongs to another user", hint="set XDG_RUNTIME_DIR, or choose a shorter data directory")
    return path


def _recorded_socket(data: str) -> str | None:
    """The socket that a node has noted in its data directory; ``None`` if it is gone, or the directory is a copy."""
    try:
        record = os.fsdecode(Path(data, "socket-path").read_bytes())
    except OSError:
        return None
    path = record.removesuffix(f"\n{data}\n")
    return path if path != record and os.path.exists(path) else None


def _recorded_pipe(data: Path) -> str | None:
    """The same on Windows, where a look at a pipe would connect to it."""
    try:
        pipe, directory = (data / "socket-path").read_text("utf-8").splitlines()
        return pipe if data.samefile(directory) else None
    except (OSError, ValueError):
        return None


@cache
def _ask_for_socket(name: str, data: str, _runtime_dir: Path | None) -> str:
    """Asks the program, for a node that has noted nothing: its disk is full, or it does not run yet. The
    answer depends only on the arguments."""
    try:
        said = subprocess.run([name, "--data-dir", data, "socket-path"], stdin=subprocess.DEVNULL, capture_output=True)
    except OSError as error:
        hint = f"install rc-node, or set {PROGRAM_VARIABLE}"
        raise NoNode(f"cannot start {name}: {error.strerror}", hint=hint) from None
    if said.returncode != 0:
        why = said.stderr.decode(errors="replace").strip()
        hint = "update rc-node, or choose a shorter data directory"
        raise NoNode(f"{name} cannot tell where the node's socket is: {why}", hint=hint)
    return os.fsdecode(said.stdout).removesuffix("\n")


def token(data: Path) -> str | None:
    """The token for HTTP of the node with this data directory, if it has one."""
    try:
        return (data / "http-token").read_text("ascii").strip() or None
    except (OSError, UnicodeDecodeError):
        return None


def program() -> str:
    """The ``rc-node`` program: that of ``RC_NODE_PROGRAM``, the one installed with this package, or one on the PATH."""
    chosen = os.environ.get(PROGRAM_VARIABLE)
    if chosen:
        return chosen
    own = [sysconfig.get_path("scripts"), os.path.dirname(sys.executable)]
    usual = [os.path.expanduser(path) for path in ("~/.local/bin", "~/.cargo/bin")]
    for path in (os.pathsep.join(own), None, os.pathsep.join(usual)):
        found = shutil.which("rc-node", path=path)
        if found:
            return found
    if "RC_TASK_ID" in os.environ:
        raise NoNode("a task cannot reach the cluster", hint="return the work to the caller, or use a pool of threads")
    raise NoNode(
        "no node runs here, and the program `rc-node` is not installed", hint=f"install it, or set {PROGRAM_VARIABLE}"
    )


def is_in_handler() -> bool:
    """Whether this process runs a worker's handler, and has not been told where a node is."""
    return HANDLER_VARIABLE in os.environ and "RC_NODE_DATA_DIR" not in os.environ
