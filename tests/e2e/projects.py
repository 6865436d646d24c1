"""Projects and files of packages, with rc-node and with uv. projects.rs gives it the program and the sources."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

PYTHON = f"3.{sys.version_info.minor}"
PACKAGE = Path(__file__).resolve().parents[2] / "node/python"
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
            "RC_NODE_NO_MDNS": "true",
            "RC_NODE_LISTEN": "127.0.0.1:0",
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
        self.assertIn("curl -fL", self.sh("! rc-node exec --with hello -- hello").stderr)


if __name__ == "__main__":
    unittest.main()
