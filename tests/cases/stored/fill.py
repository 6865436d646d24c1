#!/usr/bin/env python3
"""Lets a release fill the data directories of a household, and records the answers that it gives on them.

    sudo tests/cases/stored/fill.py 0.8.0 target/release/rc-node

This writes `0.8.0.tar.gz` and `0.8.0.txt` beside the script; add the release to tests/e2e/stored_data.rs. scenes.txt
says what is stored and asked.

It needs Linux on x86_64, curl, a C compiler, and the programs that tests/rig/channel.rs needs. The nodes run as
`nobody`, in a network that has only loopback, so the files do not name the machine. Their keys serve only this test.
"""

import argparse
import contextlib
import fcntl
import filecmp
import gzip
import http.server
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
RIG = HERE.parent.parent / "rig"
NOBODY = 65534
#: Two releases call themselves 0.1.0.
FIRST, SECOND = "0.1.0+fd43b88", "0.1.0+b447ad51"
#: Each device has its tag.
DEVICES = {"attic": "dust", "barn": "hay"}
#: The ports lie below those that Linux hands out.
NODE_PORT, WEBHOOK_PORT = 28401, 28402
#: tests/rig/receiver.rs accepts only this token.
WEBHOOK_PATH = "/hook/t0ken-3f9c1a"
#: The fields of JSON answers that depend neither on the time of the question nor on the wording of a release.
LASTING_FIELDS = {
    *("id", "name", "membership", "tags", "max_concurrent_tasks"),
    *("task_id", "task_type", "status", "priority", "submitter", "idempotency_key", "device", "attempts", "outcome"),
    *("requirements", "required_tags", "error", "class", "batch_id", "tasks", "total", "completed", "failed"),
    *("when", "zone", "paused"),
}
#: These fields are the user's data, and count as a whole.
USER_FIELDS = {"payload", "result", "labels", "metadata", "extra"}

DEVICE_SCRIPT = """#!/bin/sh
export RC_NODE_DATA_DIR={root}/{name} RC_NODE_CONFIG={root}/{name}.toml RC_NODE_SENSORS={root}/sensors RC_NODE_SPEED=100
exec {root}/bin/rc-node "$@"
"""
SOON_SCRIPT = """#!/bin/sh
end=$(($(date +%s) + ${SOON_SECONDS:-120}))
until said=$(sh -ec "$1"); do
    [ "$(date +%s)" -lt $end ] || { echo "never succeeded: $1" >&2; exit 1; }
    sleep 0.2
done
[ -z "$said" ] || echo "$said"
"""


@dataclass(frozen=True)
class Scene:
    name: str
    since: str
    needs: str
    title: str
    fill: str
    questions: list[str]


def read_scenes() -> Iterator[Scene]:
    for text in (HERE / "scenes.txt").read_text().split("\n## ")[1:]:
        script, *questions = text.strip().split("\n$ ")
        heading, _, fill = script.partition("\n")
        parts = re.fullmatch(r"(\S+) \(since (\S+)(?:, needs (\w+))?\): (.*)", heading)
        assert parts, heading
        name, since, needs, title = parts.groups("")
        yield Scene(name, since, needs, title, fill, questions)


def order(release: str) -> tuple[int, ...]:
    """Sorts releases by their age."""
    return (*map(int, release.partition("+")[0].split(".")), release != FIRST)


class WebhookHandler(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200 if self.path == WEBHOOK_PATH else 404)
        self.send_header("Content-Length", "0")
        self.end_headers()


class Household:
    """Two devices and their user's files. Journals know files by their absolute paths, so the place is fixed."""

    def __init__(self, release: str, program: Path) -> None:
        self.release = release
        self.program = program
        self.root = Path(f"/tmp/rc-node-stored-{release.replace('+', '-')}")
        self.scenes = [scene for scene in read_scenes() if self.has(scene.since)]
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}

        # The devices remember these addresses, so each release has its own.
        _, minor, patch, is_later = order(release)
        self.network = f"127.{100 + minor}.{2 * patch + is_later}"
        self.variables = {
            "PATH": f"{self.root}/bin:/usr/bin:/bin",
            "HOME": f"{self.root}/home",
            "LC_ALL": "C",
            "TZ": "UTC",
            # A mistake in a scene shows sooner than the test would give up.
            "SOON_SECONDS": "40",
            "RC_NO_FUSE": "true",
            "WEBHOOK": f"http://{self.network}.3:{WEBHOOK_PORT}{WEBHOOK_PATH}",
        }

    def has(self, release: str) -> bool:
        return order(self.release) >= order(release)

    def create(self) -> None:
        shutil.rmtree(self.root, ignore_errors=True)
        self.root.mkdir(mode=0o700)
        shutil.copytree(RIG / "sensors", self.root / "sensors")
        for directory in ["bin", *(f"home/{scene.name}" for scene in self.scenes)]:
            (self.root / directory).mkdir(parents=True)

        scripts = {name: DEVICE_SCRIPT.format(root=self.root, name=name) for name in DEVICES} | {"soon": SOON_SCRIPT}
        for name, text in scripts.items():
            (self.root / "bin" / name).write_text(text)
            (self.root / "bin" / name).chmod(0o755)
        for name in DEVICES:
            (self.root / f"{name}.toml").write_text(self.configuration(name))
        (self.root / "webhook-address").write_text(f"{self.network}.3:{WEBHOOK_PORT}\n")
        self.hand_over()

    def configuration(self, name: str) -> str:
        allowed = ["command", "read_files", "write_files", *(["serve", "software"] if self.has("0.2.0") else [])]
        settings = {
            "name": name,
            "tags": [DEVICES[name]],
            "listen": [f"{self.network}.{1 + list(DEVICES).index(name)}:{NODE_PORT}"],
            "peers": [f"{self.network}.1:{NODE_PORT}"] if name == "barn" else [],
            "no_mdns": True,
            "http": "off",
            "internet_probe": ["off"],
            "allow": allowed,
            "allowed_paths": [f"{self.root}/home/agents"] if self.has("0.3.0") else [],
            "max_concurrent_tasks": 12,
            "retention": "48h",
        }
        lines = [f"{key} = {json.dumps(value)}" for key, value in settings.items()]
        lines += ["", "[policy]", "battery.min = 30", "", "[handlers.shout]", 'command = ["tr", "a-z", "A-Z"]']
        return "\n".join(lines) + "\n"

    def hand_over(self) -> None:
        """Gives the files to the user of the nodes, and installs the program."""
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", self.root], check=True)
        shutil.copy(self.program, self.root / "bin/rc-node")

    def run(self, script: str, scene: str = "") -> str:
        """Runs a script that must succeed, and returns its output."""
        with tempfile.TemporaryFile("w+") as output:
            subprocess.run(
                ["sh", "-ec", script],
                cwd=self.root / "home" / scene,
                env=self.variables,
                user=NOBODY,
                group=NOBODY,
                extra_groups=[],
                stdin=subprocess.DEVNULL,
                stdout=output,
                timeout=180,
                check=True,
            )
            output.seek(0)
            return output.read()

    def start(self, name: str, variables: dict[str, str]) -> None:
        with open(self.root / f"{name}.log", "a") as log:
            self.nodes[name] = subprocess.Popen(
                [self.root / "bin" / name, "run"],
                cwd=self.root,
                env=self.variables | variables,
                user=NOBODY,
                group=NOBODY,
                extra_groups=[],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self.run(f"soon '{name} status 2> /dev/null'")

    def meet(self) -> None:
        for name in DEVICES:
            self.run(f"""soon 'test $({name} peers | grep -cwE "idle|working|paused") = 2'""")

    def stop(self, name: str, how: signal.Signals) -> None:
        node = self.nodes.pop(name)
        node.send_signal(how)
        node.wait()

    def fill(self) -> None:
        with package_sources(self) as sources:
            self.start("attic", sources)
            self.run("barn join $(attic invite)")
            self.start("barn", {})
            self.meet()
            # Both kinds of cluster stay in use, so the releases take turns.
            if self.has(SECOND) and order(self.release)[1] % 2 == 1:
                self.run("attic peers certify")
                self.meet()

            for scene in self.scenes:
                print(f"filling {scene.name}", file=sys.stderr)
                self.run(scene.fill, scene.name)

        # A cache outlasts a reboot once its node has synced it, which takes a minute.
        self.run("SOON_SECONDS=120 soon '! grep -sE \"unsynced_in.:.[0-9a-f]\" ../attic/work/caches/*/note'")
        self.stop("attic", signal.SIGTERM)
        self.stop("barn", signal.SIGKILL)

    def pack(self, archive: Path) -> None:
        for leftover in ["bin/rc-node", "attic.log", "barn.log", "attic/software-cache"]:
            subprocess.run(["rm", "-rf", self.root / leftover], check=True)
        # The pack of the software has a copy of micromamba, which is large and not ours. The environment stays.
        for blob in self.root.glob("*/blobs/objects/*/*"):
            if filecmp.cmp(blob, micromamba(), shallow=False):
                blob.unlink()

        self.simulate_reboot()
        (self.root / "packed").touch()

        # Python's `tarfile` would round the dates of files, by which journals notice changes.
        tar = ["tar", "-C", str(self.root), "--format=pax", "--pax-option=delete=atime,delete=ctime", "--sort=name"]
        packed = subprocess.run([*tar, "--owner=:0", "--group=:0", "-c", "."], stdout=subprocess.PIPE, check=True)
        archive.write_bytes(gzip.compress(packed.stdout, mtime=0))

    def simulate_reboot(self) -> None:
        """Replaces the id of this boot, so that the test finds the same files today as on any later day."""
        boot = Path("/proc/sys/kernel/random/boot_id").read_bytes().strip()
        earlier = str(uuid.uuid4()).encode()
        for path in self.root.rglob("*"):
            if path.is_file() and not path.is_symlink() and boot in (content := path.read_bytes()):
                before = path.stat()
                path.write_bytes(content.replace(boot, earlier))
                os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def unpack(self, archive: Path) -> None:
        shutil.rmtree(self.root)
        self.root.mkdir(mode=0o700)
        subprocess.run(["tar", "-C", self.root, "-xpf", archive], check=True)
        self.hand_over()

    def answers(self) -> str:
        self.variables["STARTED"] = str(int(time.time()))
        del self.variables["RC_NO_FUSE"]
        for name in DEVICES:
            self.start(name, {})
        self.meet()

        heading = f"# The answers of rc-node {self.release} on the data that it has stored, recorded by fill.py.\n"
        return "\n".join([heading, *map(self.answers_in, self.scenes)])

    def answers_in(self, scene: Scene) -> str:
        needs = f" (needs {scene.needs})" if scene.needs else ""
        text = f"## {scene.name}{needs}: {scene.title}\n"
        for question in scene.questions:
            print(f"$ {question}", file=sys.stderr)
            answer = self.run(question, scene.name)
            if question.endswith("-o json"):
                answer = json.dumps(lasting(json.loads(answer))) + "\n"
            text += f"$ {question}\n{answer}"
        return text


def lasting(answer: object) -> object:
    if isinstance(answer, list):
        return list(map(lasting, answer))
    if not isinstance(answer, dict):
        return answer

    kept = {key: value for key, value in answer.items() if key in LASTING_FIELDS | USER_FIELDS and value is not None}
    return {key: value if key in USER_FIELDS else lasting(value) for key, value in kept.items()}


def micromamba() -> Path:
    return Path(shutil.which("micromamba") or sys.exit("micromamba is not installed"))


@contextlib.contextmanager
def package_sources(household: Household) -> Iterator[dict[str, str]]:
    """Serves the channel of the tests, and yields the variables that make it the source of a node."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "control").touch()
        command: list[str | Path] = [sys.executable, RIG / "channel.py", directory]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
            assert server.stdout
            url = f"http://127.0.0.1:{server.stdout.readline().split()[0]}"
            path = f"{household.variables['PATH']}:{micromamba().parent}"
            yield {"PATH": path, "CONDARC": "/dev/null", "MAMBA_CHANNEL_ALIAS": url}


def isolate() -> None:
    """Gives this process a network, a host name and a /dev/fuse of its own."""
    if "RC_STORED_ISOLATED" not in os.environ:
        os.environ["RC_STORED_ISOLATED"] = "true"
        os.execvp("unshare", ["unshare", "--net", "--uts", "--mount", sys.executable, "-B", *sys.argv])

    socket.sethostname("household")
    fuse = "mount -t tmpfs none /dev/shm; mknod -m 666 /dev/shm/fuse c 10 229; mount --bind /dev/shm/fuse /dev/fuse"
    subprocess.run(["sh", "-ec", f"ip link set lo up; {fuse}"], check=True)
    os.umask(0o022)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("release", help="its version, such as 0.8.0")
    parser.add_argument("program", type=Path, help="its rc-node")
    args = parser.parse_args()
    isolate()

    household = Household(args.release, args.program)
    archive = HERE / f"{args.release}.tar.gz"
    webhook = http.server.ThreadingHTTPServer((f"{household.network}.3", WEBHOOK_PORT), WebhookHandler)
    threading.Thread(target=webhook.serve_forever, daemon=True).start()

    # The test takes the same lock.
    lock = os.open(f"{household.root}.lock", os.O_RDONLY | os.O_CREAT, 0o644)
    fcntl.flock(lock, fcntl.LOCK_EX)
    try:
        household.create()
        household.fill()
        household.pack(archive)

        household.unpack(archive)
        (HERE / f"{args.release}.txt").write_text(household.answers())
    finally:
        for name in list(household.nodes):
            household.stop(name, signal.SIGKILL)
    shutil.rmtree(household.root)


if __name__ == "__main__":
    main()
