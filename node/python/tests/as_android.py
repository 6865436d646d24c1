"""Runs a program under the refusals that an app gets on Android. Call it in new mount and network namespaces."""

import ctypes
import errno
import os
import socket
import struct
import subprocess
import sys

# From <seccomp.h> and <sched.h>.
ALLOW, TRAP, ERRNO, MASKED_EQUAL = 0x7FFF0000, 0x30000, 0x50000, 7
NEW_USER, NEW_MOUNTS = 0x10000000, 0x20000

# A socket cannot be opened as a file, not even by root.
closed = os.path.expanduser("~/closed")
socket.socket(socket.AF_UNIX).bind(closed)
for name in ("stat", "loadavg", "uptime"):
    subprocess.run(["mount", "--bind", closed, f"/proc/{name}"], check=True)
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
for call, action, mask, first_argument in (
    (b"socket", ERRNO | errno.EACCES, 0xFF, socket.AF_NETLINK),
    (b"unshare", ERRNO | errno.EINVAL, 0, 0),
    (b"clone", ERRNO | errno.EINVAL, NEW_USER, NEW_USER),
    (b"clone", ERRNO | errno.EPERM, NEW_USER | NEW_MOUNTS, NEW_MOUNTS),
    (b"clone3", ERRNO | errno.ENOSYS, 0, 0),
    # Android answers calls that it does not know with a signal.
    (b"landlock_create_ruleset", TRAP, 0, 0),
):
    condition = struct.pack("IIQQ", 0, MASKED_EQUAL, mask, first_argument)
    assert seccomp.seccomp_rule_add_array(rules, action, seccomp.seccomp_syscall_resolve_name(call), 1, condition) == 0
assert seccomp.seccomp_load(rules) == 0
os.execvp(sys.argv[1], sys.argv[1:])
