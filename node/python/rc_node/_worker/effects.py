"""Notices whether a call may have used the network or a writable path of the device, after which it must not restart.

Python's own functions raise audit events. Compiled code raises none, and neither does the use of an open connection, so
the sockets of the process are compared with those at the beginning of the call.
"""

import os
import stat
import sys

from . import content

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

_STARTING = {"os.fork", "subprocess.Popen", "os.system", "os.posix_spawn"}
_SENDING = {"socket.connect", "socket.bind", "socket.sendto", "socket.sendmsg"}
EVENTS = {"import", "ctypes.dlopen", "ctypes.dlsym", "os.symlink", *_STARTING, *_SENDING}
# Compiled modules may write without audit events. Those of the standard library and of `requests` do not, except these.
_AUDITED = ("/lib-dynload/", "/charset_normalizer/", "__mypyc.")
_UNAUDITED = ("_ctypes", "_dbm", "_gdbm")
# These modules and C functions can open and close a connection, or start a process, without leaving a trace.
_CLIENTS = {"pycurl", "curl_cffi", "grpc", "zmq", "uvloop", "confluent_kafka", "psycopg", "psycopg2", "MySQLdb"}
_CLIENTS |= {"mariadb", "_mysql_connector", "pyodbc", "pymssql"}
_CLIENTS |= {"popen_spawn_posix", "popen_forkserver", "popen_loky_posix"}
_C_FUNCTIONS = ("connect", "sendto", "system", "popen", "curl_easy_perform")
# The import of urllib3 binds this address to test for IPv6.
_IPV6_PROBE = ("::1", 0)
# Offsets of `tcpi_notsent_bytes` and `tcpi_data_segs_out` in Linux's `struct tcp_info`; each has four bytes.
_UNSENT, _SEGMENTS_SENT = 144, 156


def _traffic(descriptor: int) -> "bytes | None":
    """A value that changes when a socket sends to the network; ``None`` if the system has none."""
    import _socket

    connection = _socket.socket(fileno=os.dup(descriptor))
    try:
        if connection.family == _socket.AF_UNIX:
            return b""
        info = connection.getsockopt(_socket.IPPROTO_TCP, _socket.TCP_INFO, _SEGMENTS_SENT + 4)
        return info[_UNSENT : _UNSENT + 4] + info[_SEGMENTS_SENT:] if len(info) > _SEGMENTS_SENT else None
    except (AttributeError, OSError):
        return None
    finally:
        connection.close()


def _connections() -> "dict[int, bytes | None]":
    """The traffic of each network socket of this process, by its inode."""
    found = {}
    for descriptor in content.DESCRIPTORS:
        try:
            about = os.fstat(descriptor)
            if stat.S_ISSOCK(about.st_mode):
                # With a default timeout, a socket object would make the connection non-blocking.
                was_blocking = os.get_blocking(descriptor)
                found[about.st_ino] = _traffic(descriptor)
                os.set_blocking(descriptor, was_blocking)
        except OSError:
            continue
    return {inode: traffic for inode, traffic in found.items() if traffic != b""}


def _can_connect(library: str) -> bool:
    try:
        code = content.read(library)
    except OSError:
        return False
    return any(name.encode() + b"\0" in code for name in _C_FUNCTIONS)


class EffectWatch:
    """``prefix`` is the directory with the copy of the project."""

    def __init__(self, prefix: str) -> None:
        self._prefix = prefix
        #: The task has a grant; and that grant includes writable paths.
        self.has_grant = self.may_write = False
        #: The process has code whose effects cannot be seen.
        self._is_opaque = not hasattr(sys, "addaudithook")
        self._has_sent = False
        #: The process has started a program, opened a local socket or written outside the copy.
        self._has_reached_out = False
        self._connections: dict[int, bytes | None] = {}

    def begin_call(self, own_files: "set[tuple[int, int]]") -> None:
        if not self.has_grant or self._is_opaque:
            return
        self._has_sent = False
        self._connections = _connections()
        # Using a pipe or a file that was left open raises no audit event.
        if self._has_reached_out:
            self._has_reached_out = any(inode not in self._connections for inode, _ in content.open_files() - own_files)

    def has_effects(self) -> bool:
        if not self.has_grant:
            return False
        if self._is_opaque or self._has_sent or self._has_reached_out:
            return True
        return None in self._connections.values() or _connections() != self._connections

    def note_outside_write(self) -> None:
        self._has_reached_out |= self.may_write

    def audit(self, event: str, args: "tuple[Any, ...]") -> None:
        if event in _STARTING:
            self._has_reached_out = True
        elif event in _SENDING:
            self._has_sent |= args[1] != _IPV6_PROBE
            self._has_reached_out |= isinstance(args[1], (str, bytes))
        elif event == "os.symlink":
            self.note_outside_write()
        elif event == "ctypes.dlsym":
            self._is_opaque |= args[1] in _C_FUNCTIONS
        elif event == "ctypes.dlopen" and args[0]:
            self._loads(os.path.abspath(os.fsdecode(args[0])))
        elif event == "import":
            self._is_opaque |= not _CLIENTS.isdisjoint(args[0].split(".")) or (self.may_write and args[0] in _UNAUDITED)
            # Only the event for a compiled module has a file.
            if args[1] and not any(part in args[1] for part in _AUDITED):
                self._loads(args[1])

    def _loads(self, library: str) -> None:
        # Installed libraries such as PyArrow can connect, too, but most calls only compute with them.
        is_of_project = library.startswith(self._prefix)
        self._is_opaque |= self.may_write or (self.has_grant and is_of_project and _can_connect(library))
