"""Real nodes on loopback, each with a directory of its own. ``RC_NODE_PROGRAM`` or the PATH names the program."""

import importlib.util
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
import unittest
from contextlib import ExitStack, contextmanager
from pathlib import Path

import rc_node

SOURCES = Path(__file__).parents[1]
# On a busy machine everything takes long; a test that waits for something ends as soon as it has happened.
PATIENCE = 60.0
# Options of Chromium, so that nothing is asked of the Internet.
QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"]
QUIET += ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"]


def environment(home):
    """Variables for a node that neither finds others, nor looks for the Internet, nor sees this machine's load."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("RC_NODE_", "XDG_"))}
    # Without the detour over a version manager, which can take longer than Python itself.
    path = os.pathsep.join([sysconfig.get_config_var("BINDIR"), os.environ["PATH"]])
    alone = {"RC_NODE_LISTEN": "127.0.0.1:0", "RC_NODE_NO_MDNS": "true", "RC_NODE_INTERNET_PROBE": "off"}
    if not os.environ.get("RC_TEST_SOURCES"):
        # Nothing can listen on port 0, so the public package sources are out of reach.
        alone |= dict.fromkeys(["HTTPS_PROXY", "https_proxy"], "http://127.0.0.1:0")
        alone |= dict.fromkeys(["NO_PROXY", "no_proxy"], "127.0.0.1,localhost")
    hardware = {"RC_NODE_SENSORS": str(SOURCES.parents[1] / "tests/rig/sensors"), "RC_NODE_SPEED": "100"}
    return {**kept, "PATH": path, "HOME": str(home), **alone, **hardware}


def needs(*names):
    """Skips a test, or a file of tests, where a program or module is missing. In CI, nothing may be missing."""
    missing = [name for name in names if not shutil.which(name) and not importlib.util.find_spec(name)]
    if missing and not os.environ.get("CI"):
        raise unittest.SkipTest(f"not installed: {', '.join(missing)}")
    return True


def run_script(directory, code, **variables):
    """Runs a program that uses the package, and returns what it printed. It must print no error."""
    script = Path(directory, "script.py")
    script.write_text(code, "utf-8")
    package = {"PYTHONPATH": str(SOURCES), "PYTHONIOENCODING": "utf-8", "RC_NODE_PROGRAM": rc_node.program()}
    variables = {**environment(directory), **package, **variables}
    done = subprocess.run([sys.executable, str(script)], env=variables, capture_output=True, encoding="utf-8")
    if done.returncode != 0 or done.stderr:
        raise AssertionError(f"the program ended with {done.returncode}: {done.stderr}")
    return done.stdout


class Node:
    """A node that runs until ``stop``. With a ticket, it joins that cluster."""

    def __init__(self, home, *options, name="one", ticket=None):
        self.home, self.options, self.name = Path(home), options, name
        self.data = self.home / name
        if ticket:
            join = self.command("join", ticket)
            subprocess.run(join, env=environment(self.home), check=True, stdout=subprocess.DEVNULL)
        self.start()

    def command(self, *words):
        return [rc_node.program(), *words, "--data-dir", str(self.data)]

    def undo(self, folder):
        subprocess.run(self.command("undo"), cwd=folder, check=True, capture_output=True)

    def start(self, http="127.0.0.1:0"):
        command = [*self.command("run"), "--name", self.name, "--http", http, *self.options]
        log = self.home / f"{self.name}.log"
        with log.open("ab") as stderr:
            self.process = subprocess.Popen(
                command, env=environment(self.home), stdout=subprocess.PIPE, stderr=stderr, text=True
            )
        said = ""
        for line in self.process.stdout:
            said += line
            if line.startswith("Ctrl-C"):
                break
        else:
            raise AssertionError(f"the node did not start: {log.read_text()}")
        self.url = re.search(r"http://\S+", said).group()
        self.address = re.search(r"listening +(\S+)", said).group(1)

    def kill(self):
        self.process.kill()
        self._end()

    def stop(self):
        self.process.terminate()
        self._end()

    def _end(self):
        self.process.wait()
        self.process.stdout.close()

    def client(self, **options):
        return rc_node.Client(data_dir=self.data, start=False, patience=PATIENCE, **options)

    def aio(self, **options):
        return rc_node.AsyncClient(data_dir=self.data, start=False, patience=PATIENCE, **options)


@contextmanager
def cluster(count, *options):
    """Yields nodes that see each other. They join one by one: many handshakes at once would overload one machine."""
    with tempfile.TemporaryDirectory(prefix="rc-py-") as home, ExitStack() as stack:
        nodes = [Node(home, *options)]
        stack.callback(lambda: [node.kill() for node in nodes])
        client = stack.enter_context(nodes[0].client())
        ticket = client.get("/v1/invite")["ticket"]
        for number in range(1, count):
            nodes.append(Node(home, *options, name=f"node-{number}", ticket=ticket))
            with nodes[-1].client() as newest:
                while sum(bool(device["task_types"]) for device in newest.devices()) <= number:
                    time.sleep(0.1)
        yield nodes


class NodeCase(unittest.TestCase):
    """Tests that share a node."""

    #: What it is started with.
    options: tuple[str, ...] = ("--allow", "command")
    #: Its configuration file.
    config = ""

    @classmethod
    def setUpClass(cls):
        # A short path, because a socket is in it.
        cls.home = Path(tempfile.mkdtemp(prefix="rc-py-"))
        cls.addClassCleanup(shutil.rmtree, cls.home, ignore_errors=True)
        (cls.home / "config.toml").write_text(cls.config)
        cls.node = Node(cls.home, *cls.options, "--config", str(cls.home / "config.toml"))
        cls.addClassCleanup(lambda: cls.node.stop())
        cls.client = cls.node.client()
        cls.addClassCleanup(cls.client.close)
        cls.directory = cls.home / "work"
        cls.directory.mkdir()

    def script(self, code):
        return run_script(self.directory, code, RC_NODE_DATA_DIR=str(self.node.data))
