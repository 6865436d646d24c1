"""Nodes that run only as long as this program needs them, as those of ``rc-node submit`` do.

All clients of a process share the node of a data directory, and the last one to close ends it.
"""

from __future__ import annotations

import atexit
import os
import subprocess
import tempfile
import threading
from pathlib import Path

from ._errors import NoNode
from ._paths import program

# Time for a node to write what it knows to its disk.
_END_SECONDS = 10.0


class _EmbeddedNode:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.users = 0
        self.process: subprocess.Popen[bytes] | None = None
        self.pid = os.getpid()


_nodes: dict[Path, _EmbeddedNode] = {}
_nodes_lock = threading.Lock()


def _node(data: Path) -> _EmbeddedNode:
    with _nodes_lock:
        node = _nodes.get(data)
        # A forked child has the parent's records, but only the parent may end the parent's node.
        if node is None or node.pid != os.getpid():
            node = _nodes[data] = _EmbeddedNode()
        return node


def enter(data: Path) -> None:
    """Counts one more client."""
    node = _node(data)
    with node.lock:
        node.users += 1


def leave(data: Path) -> None:
    """Counts one client less, and ends the node after the last one."""
    node = _node(data)
    with node.lock:
        node.users = max(0, node.users - 1)
        if node.users == 0:
            _end(node)


def ensure(data: Path) -> None:
    """Returns when a node runs: one that this process started, or one that another process did."""
    node = _node(data)
    with node.lock:
        if node.process is not None:
            if node.process.poll() is None:
                return
            _end(node)
        _start(node, data)


def _start(node: _EmbeddedNode, data: Path) -> None:
    name = program()
    command = [name, "--data-dir", str(data), "embedded"]
    with tempfile.TemporaryFile() as said:
        try:
            # In a session of its own, Ctrl-C reaches this program only, which can then still use the node.
            process = subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=said,
                start_new_session=True,
                # The same on Windows.
                creationflags=getattr(subprocess, "CREATE_NO_WINDOW", 0),
            )
        except OSError as error:
            raise NoNode(
                f"cannot start {name}: {error.strerror}", hint="install rc-node, or set RC_NODE_PROGRAM"
            ) from None
        assert process.stdout is not None
        with process.stdout:
            is_ready = process.stdout.readline() == b"ready\n"
        node.process = process
        if is_ready:
            return
        _end(node)
        said.seek(0)
        why = said.read(4096).decode(errors="replace").strip()
    raise NoNode(f"the node did not start: {why or 'it said nothing'}")


def _end(node: _EmbeddedNode) -> None:
    process, node.process = node.process, None
    if process is None:
        return
    assert process.stdin is not None
    process.stdin.close()
    try:
        process.wait(_END_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


@atexit.register
def _end_all() -> None:
    for node in list(_nodes.values()):
        if node.pid == os.getpid():
            _end(node)
