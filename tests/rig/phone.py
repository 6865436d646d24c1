"""Runs a program in a stand-in of Android with Termux: `phone.py DIRECTORY PROGRAM ARG...`. Needs mksh, and no root.

There is no /usr or /sys, /tmp cannot be written, / cannot be listed, and /bin/sh is mksh. /proc hides the system's
counters. Hard links, netlink, namespaces and the calls that Android 9 lacks fail. The programs are this machine's, with
glibc. DIRECTORY stays at its place, and keeps Termux's files from one call to the next.
"""

import ctypes
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
PREFIX, HOME = "/data/data/com.termux/files/usr", "/data/data/com.termux/files/home"
VARIABLES = {"ANDROID_ROOT": "/system", "PREFIX": PREFIX, "PATH": f"{PREFIX}/bin", "TMPDIR": f"{PREFIX}/tmp"}
#: The machine's /usr.
MACHINE = f"{PREFIX}/machine"
NEW_USERS, NEW_MOUNTS = 0x10000000, 0x20000
#: By their numbers on x86_64: System V IPC, and the calls since Linux 4.3.
UNKNOWN_CALLS = [29, 30, 31, *range(64, 72), 273, 324, 326, 332, 334, *range(424, 480)]

TOOLS = {
    "termux-wake-lock": ":",
    "termux-wake-unlock": ":",
    "termux-battery-status": """echo '{"percentage": 84, "plugged": "PLUGGED_AC", "temperature": 25.0}'""",
    "getprop": "case $1 in *timezone) echo Asia/Kathmandu ;; *model) echo Pixel ;; *release) echo 9 ;; esac",
    "apt-cache": r"printf '%s\n' ffmpeg hello imagemagick python python-binary python-numpy",
    "pkg": r"""shift; cd "$PREFIX/bin"
for name; do
    case $name in
        python) cp -P ../packaged/python3* . ;;
        ffmpeg) cp -P ../packaged/ff* . ;;
        imagemagick) cp -P ../packaged/magick ../packaged/mogrify . ;;
    esac
    printf 'Package: %s\nStatus: install ok installed\nVersion: 1:7.1.2-3\n\n' "$name" >>../var/lib/dpkg/status
done""",
    "../packaged/magick": f"""export MAGICK_CODER_MODULE_PATH=$(echo {MACHINE}/lib/*/ImageMagick*/modules*/coders)
export MAGICK_CONFIGURE_PATH=$PREFIX
exec bash -c 'exec -a magick "$PREFIX/packaged/convert" "$@"' bash "$@" """,
}


def call(function: str, *args: object) -> None:
    if getattr(LIBC, function)(*args) != 0:
        raise OSError(ctypes.get_errno(), f"{function}{args}")


def unshare(more: int = 0) -> None:
    uid, gid = os.getuid(), os.getgid()
    call("unshare", NEW_USERS | NEW_MOUNTS | more)
    for name, text in [("setgroups", "deny"), ("uid_map", f"10123 {uid} 1"), ("gid_map", f"10123 {gid} 1")]:
        Path("/proc/self", name).write_text(text)


def put(path: str, content: "str | bytes" = "", mode: int = 0o755) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    Path(path).write_bytes(content.encode() if isinstance(content, str) else content)
    os.chmod(path, mode)


def mount(source: str, path: str, kind: "bytes | None" = None) -> None:
    if kind or os.path.isdir(source):
        os.makedirs(path, exist_ok=True)
    elif not os.path.exists(path):
        put(path)
    call("mount", source.encode(), path.encode(), kind, 0 if kind else 0x5000, None)


def install_termux(prefix: str) -> None:
    for name in ["bin", "packaged", "site-packages", "tmp", "var/lib/dpkg"]:
        os.makedirs(f"{prefix}/{name}")
    for name in set(os.listdir("/usr/bin")) - {"systemctl", "loginctl", "magick", "rc-node", *TOOLS}:
        place = "packaged" if re.match("python|ff[mp]|mogrify|convert", name) else "bin"
        os.symlink(os.path.realpath(f"/usr/bin/{name}").replace("/usr", MACHINE, 1), f"{prefix}/{place}/{name}")
    os.symlink("machine/lib", f"{prefix}/lib")
    put(f"{prefix}/colors.xml", "<colormap/>")
    for name, line in TOOLS.items():
        put(f"{prefix}/bin/{name}", f"#!{PREFIX}/bin/sh\n{line}\n")


def make_root(directory: str, program: str) -> str:
    """Mounts the phone's files, and returns their place."""
    root, prefix = f"{directory}/android", f"{directory}/termux"
    if not os.path.exists(prefix):
        install_termux(prefix)
    mount("tmpfs", root, b"tmpfs")
    for source, path in [(directory, directory), (prefix, PREFIX), ("/usr", MACHINE), ("/proc", "/proc")]:
        mount(source, root + path)
    for path in ["/dev/null", "/dev/zero", "/dev/urandom", "/dev/tty", "/lib64/ld-linux-x86-64.so.2"]:
        mount(path, root + path)
    mount(f"{prefix}/site-packages", f"{root}{MACHINE}/lib/python3/dist-packages")
    mount(program, f"{root}{PREFIX}/bin/rc-node")
    mount("/usr/bin/mksh", f"{root}/system/bin/sh")

    put(f"{root}/system/build.prop", mode=0)
    for hidden in ["stat", "loadavg", "uptime", "version", "vmstat", "sys/kernel/osrelease", "sys/kernel/hostname"]:
        mount(f"{root}/system/build.prop", f"{root}/proc/{hidden}")
    libraries = [f"{MACHINE}/lib/x86_64-linux-gnu/{below}" for below in ["blas", "lapack", "pulseaudio", ""]]
    put(f"{root}/etc/ld.so.conf", "\n".join(libraries))
    if not os.path.exists(f"{prefix}/libraries"):
        subprocess.run(["/sbin/ldconfig", "-XC", f"{PREFIX}/libraries", "-r", root], check=True, capture_output=True)
    links = {"bin": "system/bin", "dev/fd": "/proc/self/fd", "etc/ld.so.cache": f"{PREFIX}/libraries"}
    # FFmpeg asks for a name that is not in the cache. The C library must not be in this place.
    os.makedirs(f"{root}/lib")
    links["lib/libsndio.so.7.0"] = f"{libraries[-1]}libsndio.so.7"
    for link, target in {**links, "system/bin/getprop": f"{PREFIX}/bin/getprop"}.items():
        os.symlink(target, f"{root}/{link}")

    os.makedirs(root + HOME)
    for closed in [*Path(directory).parents, "/data", "/data/data", "/dev"]:
        os.chmod(f"{root}{closed}", 0o111)
    return root


def enter_app(root: str, home: str, fatal_calls: Sequence[int] = ()) -> None:
    """Comes right before `exec`. The `fatal_calls` get SIGSYS."""
    os.chroot(root)
    os.chdir(home)
    os.umask(0o077)
    load, if_equal, if_bit, give = 0x20, 0x15, 0x45, 0x06
    trap, denied, invalid, unknown, allow = 0x30000, 0x5000D, 0x50016, 0x50026, 0x7FFF0000
    link, linkat, unshare_call, clone, socket, netlink = 86, 265, 272, 56, 41, 16

    answers = {**dict.fromkeys(UNKNOWN_CALLS, unknown), link: denied, linkat: denied, unshare_call: invalid}
    steps = [(load, 0, 0, 0)]
    for number, answer in {**answers, **dict.fromkeys(fatal_calls, trap)}.items():
        steps += [(if_equal, 0, 1, number), (give, 0, 0, answer)]
    for number, test, value, answer in [(clone, if_bit, NEW_USERS, invalid), (socket, if_equal, netlink, denied)]:
        steps += [(load, 0, 0, 0), (if_equal, 0, 3, number), (load, 0, 0, 16), (test, 0, 1, value)]
        steps.append((give, 0, 0, answer))
    steps.append((give, 0, 0, allow))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    call("prctl", 22, 2, struct.pack("HP", len(steps), ctypes.addressof(code)), 0, 0)


def main(directory: str, program: str, *args: str) -> None:
    # Root becomes the directory's owner. Only that way can it hide other users, and reach the node's socket itself.
    owner = os.stat(directory).st_uid
    is_other = owner != os.getuid()
    if is_other:
        call("unshare", NEW_MOUNTS)
        subprocess.run("mount --make-rprivate / && mount -t proc -o hidepid=2 proc /proc", shell=True, check=True)
    else:
        unshare()

    node = program if "/" in program else shutil.which("rc-node")
    root = make_root(directory, node or "/dev/null")
    if is_other:
        subprocess.run(["chown", "-hR", f"{owner}:{owner}", f"{directory}/termux"], check=True)
    enter_app(root, directory)
    if is_other:
        os.setgroups([])
        os.setgid(owner)
        os.setuid(owner)

    for ignored in [signal.SIGPIPE, signal.SIGXFSZ]:
        signal.signal(ignored, signal.SIG_DFL)
    started = f"{PREFIX}/bin/{'rc-node' if '/' in program else program}"
    # The phone has sensors of its own.
    os.environ.pop("RC_NODE_SENSORS", None)
    os.execve(started, [started, *args], {**os.environ, **VARIABLES, "HOME": directory})


if __name__ == "__main__":
    main(*sys.argv[1:])
