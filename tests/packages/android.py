"""Runs a program for x86_64 Linux in a stand-in of Android with Termux: `android.py PROGRAM`. Needs no root.

It adds Android's time zone files, resolver and fatal system calls to `tests/rig/phone.py`, as bionic's sources
describe them.
"""

import fcntl
import http.server
import os
import socket
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "rig"))
import phone  # noqa: E402
from phone import HOME, PREFIX  # noqa: E402

VARIABLES = {**phone.VARIABLES, "HOME": HOME}
NODE = ["--http", "off", "--allow", "command,http_request", "--http-allow", "127.0.0.1,[::1]"]
HOSTS = {"nas.home": ["127.0.0.1"], "six.home": ["::1"], "twice.home": ["::1", "127.0.0.1"]}
# The calls that Android 9 answers with SIGSYS in a 32-bit app, by their numbers on x86_64 (bionic's SYSCALLS.TXT and
# SECCOMP_*.TXT). Left out are those that glibc's programs need: rseq, set_robust_list, clone3 and faccessat2.
OLD_CALLS = {
    "accept": 43,
    "rmdir": 84,
    "link": 86,
    "symlink": 88,
    "chmod": 90,
    "chown": 92,
    "lchown": 94,
    "getpgrp": 111,
    "mknod": 133,
}
ROOT_CALLS = {
    "setuid": 105,
    "setgid": 106,
    "setgroups": 116,
    "setresgid": 119,
    "chroot": 161,
    "mount": 165,
    "umount2": 166,
}
NEW_CALLS = [324, 332, *(call for call in range(424, 480) if call not in (435, 439))]


def enter_app():
    phone.enter_app(ROOT, HOME, [*OLD_CALLS.values(), *ROOT_CALLS.values(), *NEW_CALLS])


def put(path, content, mode=0o755):
    phone.put(ROOT + path, content, mode)


def tzdata(*zones):
    index = data = b""
    for zone in sorted(zones):
        rules = Path("/usr/share/zoneinfo", zone).read_bytes()
        index, data = index + struct.pack(">40s3i", zone.encode(), len(data), len(rules), 0), data + rules
    return struct.pack(">12s3i", b"tzdata2024a", 24, 24 + len(index), 24 + len(index + data)) + index + data


class Resolver(socketserver.BaseRequestHandler):
    """Android's DnsProxyListener, which leaves closing to the client."""

    def handle(self):
        verb, name, *rest = self.request.recv(1024).decode().split(" ")
        assert verb == "getaddrinfo" and len(rest) == 6 and rest[-1].endswith("\0")
        answer = b"222\0" if name in HOSTS else b"401\0" + struct.pack(">i", 4) + struct.pack("i", 7)
        for ip in HOSTS.get(name, []):
            family = socket.AF_INET6 if ":" in ip else socket.AF_INET
            address = struct.pack("H6x16s4x" if ":" in ip else "H2x4s8x", family, socket.inet_pton(family, ip))
            answer += struct.pack(">6i", 1, 0, family, 1, 6, len(address)) + address + struct.pack(">i", 4) + b"nas\0"
        self.request.sendall(answer + bytes(4 if name in HOSTS else 0))
        self.request.recv(1)


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(
            b"HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\nto " + self.connection.getsockname()[0].encode()
        )


class BothFamilies(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6


def serve(server):
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def add_services():
    socket.sethostname("localhost")
    os.makedirs(ROOT + "/dev/socket")
    put("/system/usr/share/zoneinfo/tzdata", tzdata("Asia/Tokyo"))
    put("/apex/com.android.tzdata/etc/tz/tzdata", tzdata("Asia/Tokyo", "Asia/Kathmandu"))
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, 0x8914, struct.pack("16sH14x", b"lo", 1))
    serve(socketserver.ThreadingUnixStreamServer(ROOT + "/dev/socket/dnsproxyd", Resolver))


def start(*args, env=VARIABLES, **options):
    command = [f"{PREFIX}/bin/rc-node", *args]
    return subprocess.Popen(command, env=env, preexec_fn=enter_app, close_fds=False, text=True, **options)


def say(*args, code=0, env=VARIABLES):
    process = start(*args, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    out, err = process.communicate(timeout=300)
    assert code in (None, process.returncode), f"{args}: exit code {process.returncode}\n{out}{err}"
    return out if code == 0 else out + err


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, say("peers", "-o", "wide", code=None)
        time.sleep(0.1)


class Phone(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        node = start(*NODE, "--listen", "0", stdout=subprocess.DEVNULL)
        until(lambda: node.poll() is not None or "84 % charging" in say("peers", code=None))
        say("status")

    def test_it_is_a_phone(self):
        self.assertRegex(say("peers"), r"\(this\) +\w+ +mobile +android")
        self.assertIn("Android does not let apps isolate programs", say("doctor", code=None))

    def test_workers_run(self):
        self.assertIn("42", say("submit", "python_eval", "-p", "expression=6*7", "--wait"))
        # (func (export "f") (result i32) i32.const 42)
        module = "module=AGFzbQEAAAABBQFgAAF/AwIBAAcFAQFmAAAKBgEEAEEqCw=="
        self.assertIn("42", say("submit", "wasm", "-p", module, "-p", "function=f", "--wait"))

    def test_commands_find_their_programs(self):
        self.assertIn("hello", say("submit", "command", "-p", "command=echo hel''lo", "--wait"))
        self.assertEqual(say("exec", "--", "/usr/bin/uname"), "Linux\n")
        for line in ["/usr/bin/env sh", " /bin/sh  -e ", f"{PREFIX}/bin/sh"]:
            put(f"{HOME}/script", f'#!{line}\necho "$0" "$@"')
            self.assertEqual(say("exec", "--in", "script", "--", "./script", "a b"), "./script a b\n")
        put(f"{PREFIX}/bin/installed", "#!/usr/bin/env sh\necho $1")
        self.assertEqual(say("exec", "--", "installed", "x"), "x\n")
        self.assertIn("/usr/bin/missing", say("exec", "--", "/usr/bin/missing", code=127))

    def test_files_keep_their_modes_and_links(self):
        put(f"{HOME}/tree/deep/tool", "text", 0o751)
        os.symlink("deep/tool", f"{ROOT}{HOME}/tree/link")
        copy = "mkdir new && cp tree/link new/copy"
        say("exec", "--in", "tree", "--out", "new", "--", "sh", "-c", copy)
        new = Path(ROOT + HOME, "new")
        self.assertEqual(((new / "copy").read_text(), os.access(new / "copy", os.X_OK)), ("text", True))
        self.assertEqual(say("map", "cat {}", "tree/deep/tool").strip(), "text")

    def test_the_resolver_of_android_finds_names(self):
        port = serve(BothFamilies(("::", 0), Page))
        submit = ["submit", "http_request", "--max-retries", "0", "--wait", "-p"]

        def get(host, code=0):
            return say(*submit, f"url=http://{host}:{port}/", code=code)

        self.assertIn("to ::ffff:127.0.0.1", get("nas.home"))
        self.assertIn("to ::1", get("six.home"))
        self.assertIn("Android's resolver has no address", get("unknown.home", code=1))

    def test_the_time_zone_is_the_setting(self):
        self.assertIn("02:00 +0545", say("schedule", "add", "night", "0 2 * * *", "--", "uname", code=None))
        tokyo = {**VARIABLES, "TZ": "Asia/Tokyo"}
        self.assertIn("02:00 JST", say("schedule", "add", "night", "0 2 * * *", "--", "uname", code=None, env=tokyo))
        say("schedule", "rm", "night")

    def test_without_variables_and_with_a_long_path_it_finds_its_peers(self):
        other = ["--data-dir", f"{HOME}/{'long' * 20}"]
        ticket = say("invite").split()[0]
        say(*other, "join", ticket)
        few = {name: VARIABLES[name] for name in ["HOME", "PATH", "TMPDIR"]}
        with socket.create_server(("127.0.0.1", 0)) as named:
            peer = ["--peer", f"twice.home:{named.getsockname()[1]}"]
            start(*other, *NODE, *peer, "--name", "other", "--listen", "0", env=few, stdout=subprocess.DEVNULL)
            named.settimeout(120)
            named.accept()[0].close()
        until(lambda: "other" in say("peers") and "other" in say(*other, "peers", code=None))
        self.assertRegex(say(*other, "peers"), r"other \(this\) +\w+ +mobile +android")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        if child := os.fork():
            sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        # New users, mounts, network, processes and host name. The end of the next child ends all that it has started.
        phone.unshare(0x40000000 | 0x20000000 | 0x4000000)
        if child := os.fork():
            os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        phone.mount("proc", "/proc", b"proc")
        ROOT = phone.make_root(directory, os.path.realpath(sys.argv.pop(1)))
        add_services()
        os._exit(not unittest.main(exit=False, warnings="ignore").result.wasSuccessful())
