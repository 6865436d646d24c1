"""Projects and files of packages, with rc-node and with uv. projects.rs gives it the program and the sources."""

import http.server
import json
import os
import random
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path

PYTHON = f"3.{sys.version_info.minor}"
PACKAGE = Path(__file__).resolve().parents[3] / "node/python"
BACKEND = '[build-system]\nrequires = ["backend"]\nbuild-backend = "backend"\n'
PROJECT = {
    "pyproject.toml": """project = { name = "own", version = "3", requires-python = ">=3.8", \
dependencies = ["pure", "part"], optional-dependencies.More = ["extra"] }
dependency-groups = { dev = [{ include-group = "math" }], math = ["arrays"], old = ["oldscience", "unbuilt"] }
tool.uv = { workspace.members = ["parts/*"], sources.part.workspace = true }
"""
    + BACKEND,
    "parts/a/pyproject.toml": 'project = { name = "part", version = "4", dependencies = ["lagging"] }\n' + BACKEND,
    "src/own.py": """import importlib.metadata as m
def main(): print(*sorted({f"{d.name}={d.version}" for d in m.distributions()}))""",
    ".python-version": PYTHON + "\r\n",
}


class Checkout(unittest.TestCase):
    def setUp(self):
        self.top = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.top)
        (self.top / "bin").mkdir()
        (self.top / "bin/rc-node").symlink_to(os.environ["PROGRAM"])
        self.env = os.environ | {
            "PATH": f"{self.top}/bin:/usr/bin:{os.environ['PATH']}",
            "HOME": str(self.top),
            "UV_PROJECT_ENVIRONMENT": f"{self.top}/venv",
            "UV_PYTHON": sys.executable,
            "RC_NODE_DATA_DIR": f"{self.top}/data",
        }
        self.write(PROJECT)

    def write(self, files):
        for name, text in files.items():
            (self.top / "own" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.top / "own" / name).write_text(text)

    def sh(self, line, code=0):
        here = self.top / "own"
        done = subprocess.run(line, shell=True, cwd=here, env=self.env, input="", text=True, capture_output=True)
        self.assertEqual(done.returncode, code, done)
        return done

    def start_node(self, *flags):
        argv = [os.environ["PROGRAM"], "run", "--http", "127.0.0.1:0", *flags]
        node = subprocess.Popen(argv, env=self.env, stdout=subprocess.DEVNULL)
        self.addCleanup(node.wait)
        self.addCleanup(node.terminate)
        while "up" not in self.sh("rc-node status >/dev/null && echo up; true").stdout:
            self.assertIsNone(node.poll())
            time.sleep(0.05)


class Projects(Checkout):
    def test_as_uv_run(self):
        self.sh("uv lock --upgrade-package pure==1.0")
        for flags in ["", "--extra more --group old"]:
            expected = self.sh(f"uv run --exact {flags} own").stdout
            self.assertIn("own=3 part=4 pure=1.0", expected)
            self.assertEqual(self.sh(f"rc-node exec --project {flags} -- own").stdout, expected)

        expected = self.sh("uv run --exact own").stdout
        self.assertEqual(self.sh("rc-node map --project 'cd src && own {}' uv.lock").stdout, expected)
        self.sh("uv export >r.txt; uv export --format pylock.toml >pylock.a.toml")
        self.assertEqual(self.sh(f"rc-node exec --with python={PYTHON} --with @r.txt -- own").stdout, expected)
        for file in ["uv.lock", "pylock.a.toml"]:
            found = self.sh(f"rc-node exec --with @{file} --in src -- python -c 'from src import own; own.main()'")
            self.assertEqual(found.stdout, expected.replace("own=3 part=4 ", ""))

        program = "import rc_node; print(rc_node.Client().run('own; echo >c/f; ls c', project=True, cache='c:c').text)"
        self.write({"c/here": "", "run.py": program})
        self.assertEqual(self.sh(f"PYTHONPATH={PACKAGE} {sys.executable} -B run.py").stdout, expected + "f\n\n")

        self.assertIn("no extra less", self.sh("rc-node exec --project --extra less -- own", 2).stderr)
        self.sh("sed -i 's/sha256:..../sha256:0000/' uv.lock")
        self.assertIn("has a hash", self.sh("rc-node exec --project -- own", 2).stderr)


class DynamicVersions(Checkout):
    def project(self, version: str, needs: str, settings: str = "") -> None:
        """The test backend takes the version from the comment, and the dependencies from metadata.txt."""
        text = f'project = {{ name = "own", dynamic = ["version"], dependencies = ["{needs}"], '
        text += f'optional-dependencies.more = ["extra"] }} # version = "{version}"\n{settings}\n{BACKEND}'
        metadata = f"Requires-Dist: {needs}\nProvides-Extra: more\nRequires-Dist: extra; extra == 'more'\n"
        self.write({"pyproject.toml": text, "metadata.txt": metadata, "about.py": f"__version__ = '{version}'"})

    def compare(self, flags: str = "") -> str:
        found = self.sh(f"rm -f uv.lock; rc-node exec --project {flags} -- own")
        self.assertEqual(found.stdout, self.sh(f"uv run --exact {flags} own").stdout)
        return found.stdout + found.stderr

    def test_as_uv_run(self) -> None:
        self.start_node("--allow", "command,software")
        cases = [self.computed, self.in_a_file, self.with_an_extra_for_a_dependency, self.in_a_tag]
        part, parts = map(int, os.getenv("RC_TEST_PART", "1/4").split("/"))
        for case in cases[(part - 1) % len(cases) :: parts]:
            case()

    def in_a_file(self) -> None:
        self.project("2.5", "plugin", 'tool.hatch.version.path = "about.py"')
        self.assertIn("plugin=2.0", self.compare())

    def computed(self) -> None:
        self.project("3.5", "plugin")
        self.assertRegex(self.compare("--extra more"), "(?s)extra=1.0 own=3.5 plugin=3.0.*only a build can tell")

    def with_an_extra_for_a_dependency(self) -> None:
        self.project("3.5", "addon")
        self.assertIn("extra=1.0", self.compare())

    def in_a_tag(self) -> None:
        self.project("3.5", "addon", 'tool.pdm.version.source = "scm"')
        self.sh("git init && git -c user.name=a -c user.email=a@b commit --allow-empty -m a && git tag v2.5")
        self.assertIn("counts as newer", self.compare())
        self.project("2.5", "plugin>=3", 'tool.pdm.version.source = "scm"')
        self.assertIn("own", self.sh("! uv lock 2>&1 && rm uv.lock && rc-node exec --project -- own", 2).stderr)


class Generated(Checkout):
    """RC_TEST_SEEDS=100 tries more projects."""

    REQUIREMENTS = (
        *["pure", "pure<2", "Pure==2.*", "app", "app[more]", "science", "oldscience", "arrays>=2", "extra", "lagging"],
        *["unbuilt", "unbuilt<2", "pure;os_name=='nt'", "armonly;python_version>='3'", "part"],
    )

    def generated(self, pick):
        """The text of a project, and the flags that choose among its parts."""

        def some(most, among=self.REQUIREMENTS):
            return json.dumps(pick.sample(among, pick.randint(0, most)))

        lines = [
            f'project = {{ name = "own", version = "3", requires-python = "=={PYTHON}.*", dependencies = {some(2)}, '
            f"optional-dependencies = {{ a_b = {some(2)}, c = {some(1, ['own[a-b]'])} }} }}",
            f'dependency-groups = {{ dev = {some(1)}, G = {some(2)}, h = [{{ include-group = "g" }}, "own[c]"] }}',
            'tool.uv.sources.part.path = "parts/a"',
            *pick.sample(
                [
                    f"tool.uv.default-groups = {some(2, ['dev', 'g', 'h'])}",
                    f"tool.uv.constraint-dependencies = {some(2, ['pure<2', 'arrays<2', 'lagging<2'])}",
                    f"tool.uv.override-dependencies = {some(2, ['pure==1.0', 'arrays==2.0'])}",
                    f"tool.uv.exclude-dependencies = {some(1, ['arrays', 'extra'])}",
                    'tool.uv.exclude-newer = "2001-06-01T00:00:00Z"',
                ],
                pick.randint(0, 3),
            ),
        ]
        flags = pick.sample(["--extra a-b", "--extra c", "--group g", "--group h"], pick.randint(0, 2))
        return "\n".join([*lines, pick.choice([BACKEND, ""])]), " ".join(flags)

    def test_as_uv_run(self):
        self.start_node("--allow", "command,software")
        command = "python -Bc 'from src import own; own.main()'"
        compared = 0
        for seed in range(int(os.getenv("RC_TEST_SEEDS", "3"))):
            pick = random.Random(seed)
            text, flags = self.generated(pick)
            self.write({"pyproject.toml": text})
            with self.subTest(seed=seed, project=text, flags=flags):
                expected = self.sh(f"rm -f uv.lock; uv run --exact {flags} {command}; true").stdout
                # uv refuses a project if any of its parts contradict each other, also those that nobody has chosen.
                if expected:
                    self.sh(pick.choice(["true", "rm uv.lock"]))
                    self.assertEqual(self.sh(f"rc-node exec --project {flags} -- {command}").stdout, expected)
                    compared += 1
        self.assertGreater(compared, 0)
        print(compared, "projects were compared")


class Versions(Checkout):
    def version(self, name, flags=""):
        line = f"python -c 'import {name} as it; print(it.VERSION, it.__file__)'"
        return self.sh(f"rc-node exec --with python={PYTHON} --with pip:{name} {flags} -- {line}")

    def test_source_packages_and_cuda(self):
        self.assertRegex(self.version("unbuilt").stdout, "^2.0")
        self.assertRegex(self.version("stuck").stderr, r"sourceonly 1.0 has no wheel.*older releases.*\(stuck 0.1\)")
        self.assertRegex(self.version("torch").stdout, "^cpu")
        self.assertRegex(self.version("torch", "--with build:gpu").stdout, "^2.0")
        pinned = self.version("torch", "--with pip:torch==1.0")
        self.assertRegex(pinned.stdout + pinned.stderr, r"(?s)^1.0.*torch 1.0 brings .* of CUDA")

        self.env["CONDA_OVERRIDE_CUDA"] = "13.0"
        for flags, build in [("", "cpu\n"), ("--with build:gpu", "cuda\n")]:
            self.assertEqual(self.sh(f"rc-node exec --with trainer {flags} -- trainer").stdout, build)

    def test_environments_share_their_files(self):
        line = "rc-node exec --with large --with {} -- sh -c 'stat -c %i $CONDA_PREFIX/share/large'"
        self.assertEqual(*(self.sh(line.format(other)).stdout for other in ["hello", "whereami"]))

    def test_without_micromamba(self):
        (self.top / "bin/uv").symlink_to(shutil.which("uv"))
        self.env["PATH"] = f"{self.top}/bin:/usr/bin"
        self.assertRegex(self.version("unbuilt").stdout, "^2.0")
        self.assertIn("setup --finish", self.sh("! rc-node exec --with hello -- hello").stderr)


class Clients(Checkout):
    def test_map_gets_the_build_for_the_gpu(self):
        card, machine = "sys/devices/0000:01:00.0", self.top / "own/machine"
        files = {f"{card}/vendor": "0x10de", f"{card}/drm/renderD128/dev": "226:128"}
        files["proc/driver/nvidia/gpus/0000:01:00.0/information"] = "Model: A\nDevice Minor: 0"
        files |= {f"dev/{name}": "" for name in ["dri/renderD128", "nvidia0", "nvidiactl", "nvidia-uvm"]}
        self.write({f"machine/{path}": text for path, text in files.items()})
        for link in ["class/drm/renderD128/device", "class/drm/card0/device", "bus/pci/devices/0000:01:00.0"]:
            (machine / "sys" / link).parent.mkdir(parents=True)
            (machine / "sys" / link).symlink_to(machine / card)
        self.sh("chmod -R a+rwX machine; chmod a+x ..")

        self.env |= {"RC_NODE_SENSORS": str(machine), "CONDA_OVERRIDE_CUDA": "13.0"}
        self.start_node("--allow", "command,software,gpu")
        line = "rc-node map --gpu --with 'trainer>1.0' 'trainer {}' pyproject.toml"
        self.assertEqual(self.sh(line).stdout, "cuda\n")

    def test_an_assistant_gets_the_notices(self):
        greeting = {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "a", "version": "1"}}
        arguments = {"command": "true", "with": [f"python={PYTHON}", "pip:torch"], "wait_seconds": 0}
        calls = {"initialize": greeting, "tools/call": {"name": "run_command", "arguments": arguments}}
        self.start_node("--allow", "command,software")
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen([os.environ["PROGRAM"], "mcp"], env=self.env, text=True, **pipes) as server:
            for method, params in calls.items():
                call = {"jsonrpc": "2.0", "id": method, "method": method, "params": params}
                print(json.dumps(call), file=server.stdin, flush=True)
                answer = server.stdout.readline()
        self.assertIn("of conda-forge replaces pip:torch", answer)


class Proxy(http.server.BaseHTTPRequestHandler):
    """Answers in place of the host that it is asked for."""

    def do_CONNECT(self):
        self.send_response(200)
        self.end_headers()
        with self.server.tls.wrap_socket(self.connection, server_side=True) as inner:
            Proxy(inner, self.client_address, self.server)

    def do_GET(self):
        self.server.seen.append(f"{self.command} {self.path} {self.headers['Authorization']}")
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ndata")

    do_POST = do_GET


class Network(Checkout):
    def test_the_proxy_and_the_authority_of_the_owner(self):
        new = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
        self.sh(f"{new} -subj /CN=home -keyout ca.key -out ca.pem")
        own = "-addext subjectAltName=IP:127.0.0.2 -addext basicConstraints=CA:FALSE"
        self.sh(f"{new} -subj /CN=nas -keyout key -out pem -CA ca.pem -CAkey ca.key {own}")
        proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
        proxy.seen, proxy.tls = [], ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        proxy.tls.load_cert_chain(self.top / "own/pem", self.top / "own/key")
        threading.Thread(target=proxy.serve_forever, daemon=True).start()

        address = f"http://127.0.0.1:{proxy.server_port}"
        self.env |= {"HTTPS_PROXY": address, "NO_PROXY": "", "SSL_CERT_FILE": f"{self.top}/own/ca.pem"}
        self.start_node("--allow", "command,network_access", "--http-allow", "127.0.0.2")
        self.sh("rc-node notify add --format ntfy https://127.0.0.2:0/topic && rc-node notify test")
        self.sh("echo hunter2 | rc-node secret set TOKEN")
        program = "import rc_node; print(rc_node.Client().run('cat f', data='https://127.0.0.2:0/f#secret=TOKEN').text)"
        self.assertEqual(self.sh(f'PYTHONPATH={PACKAGE} {sys.executable} -Bc "{program}"').stdout, "data\n")
        self.assertEqual(proxy.seen, ["POST /topic None", "GET /f Bearer hunter2"])


if __name__ == "__main__":
    unittest.main()
