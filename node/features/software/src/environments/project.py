"""Installs the projects among a command's files as editable (PEP 660), and then becomes the command:
`project.py DIRECTORY COMMAND...`. Their build backends are in `backends` beside this file."""

from __future__ import annotations

import configparser
import importlib
import json
import os
import shutil
import signal
import site
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
#: The backends that would ask git take the version from these.
VERSION_VARIABLES = [
    "SETUPTOOLS_SCM_PRETEND_VERSION",
    "PDM_BUILD_SCM_VERSION",
    "POETRY_DYNAMIC_VERSIONING_BYPASS",
    "UV_DYNAMIC_VERSIONING_BYPASS",
    "PBR_VERSION",
]


def call_backend(project: dict[str, Any], wheels: str) -> None:
    """Runs in a process of its own, which sees no package of the environment."""
    site.addsitedir(str(HERE / "backends"))
    sys.path[:1] = map(os.path.abspath, project["backend-path"])
    module, _, names = (project["build-backend"] or "setuptools.build_meta:__legacy__").partition(":")
    backend = importlib.import_module(module)
    for name in filter(None, names.split(".")):
        backend = getattr(backend, name)
    getattr(backend, "build_editable", backend.build_wheel)(wheels)


def build(project: dict[str, Any], directory: Path, wheels: str) -> None:
    name = project["path"] or "."
    if not any((directory / file).exists() for file in ["pyproject.toml", "setup.py"]):
        sys.exit(f"rc-node: the project in {name} has not come along; add --in {name}")

    env = dict.fromkeys(VERSION_VARIABLES, os.getenv("RCNODE_PROJECT_VERSION", "0.0.0"))
    env.update(os.environ, PYTHONPATH=str(HERE / "backends"), PATH=f"{HERE}/backends/bin:{os.environ['PATH']}")
    before = notes_of_setuptools(directory)
    argv = [sys.executable, "-SB", __file__, "--build", json.dumps(project), wheels]
    done = subprocess.run(argv, cwd=directory, env=env, input=b"", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if done.returncode:
        sys.exit(f"{done.stdout[-4000:].decode(errors='replace')}rc-node: cannot install the project in {name}")

    # They would come back as results.
    for notes in notes_of_setuptools(directory) - before:
        shutil.rmtree(notes)


def notes_of_setuptools(directory: Path) -> set[Path]:
    return {*directory.glob("*.egg-info"), *directory.glob("*/*.egg-info")}


def write_scripts(packages: Path, scripts: Path) -> None:
    texts = {script.name: script.read_bytes() for script in packages.glob("*.data/scripts/*")}
    points = configparser.ConfigParser(delimiters="=", interpolation=None)
    points.optionxform = str  # type: ignore[assignment,method-assign]
    points.read(packages.glob("*.dist-info/entry_points.txt"), "utf-8")
    for section in filter(points.has_section, ["console_scripts", "gui_scripts"]):
        for name, value in points.items(section):
            module, _, function = value.partition("[")[0].replace(" ", "").partition(":")
            lines = ["#!python", "import sys", f"from {module} import {function.partition('.')[0]}"]
            texts[name] = "\n".join([*lines, f"if __name__ == '__main__':\n    sys.exit({function}())\n"]).encode()

    scripts.mkdir()
    for name, text in texts.items():
        python = b"#!" + os.fsencode(sys.executable)
        (scripts / name).write_bytes(python + text[8:] if text[:8] == b"#!python" else text)
        (scripts / name).chmod(0o755)


def main(base: str, *command: str) -> None:
    own = Path(tempfile.mkdtemp(prefix=".rc-node-project-"))
    for project in json.loads((HERE / "projects.json").read_bytes()):
        build(project, Path(base, os.getenv("RCNODE_PROJECT_BASE", ""), project["path"]), str(own))
    for wheel in own.glob("*.whl"):
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(own / "site")
    write_scripts(own / "site", own / "bin")

    # A `.pth` file of the environment reads the first.
    os.environ.update(RCNODE_PROJECT_SITE=str(own / "site"), PATH=f"{own}/bin:{os.environ['PATH']}")
    for ignored in [signal.SIGPIPE, signal.SIGXFSZ]:
        signal.signal(ignored, signal.SIG_DFL)
    # The shell has the usual words and codes for a program that does not start.
    os.execvp("sh", ["sh", "-c", 'exec "$@"', "sh", *command])


if sys.argv[1] == "--build":
    call_backend(json.loads(sys.argv[2]), sys.argv[3])
else:
    main(*sys.argv[1:])
