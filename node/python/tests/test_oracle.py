"""Runs programs with `Executor` and with `ProcessPoolExecutor`, and compares output, exit code and files.

`RC_OTHER_PYTHON` names a Python of another version than that of the devices; the programs then run in it, too.
`RC_TEST_PART=K/N` chooses every Nth of them for that. `RC_TEST_SEEDS` is the number of generated programs.
"""

import os
import random
import re
import shlex
import shutil
import subprocess
import sys
import unittest
import zlib
from pathlib import Path

import file_programs
from support import PATIENCE, SOURCES, NodeCase, environment, needs

POOLS = {
    "standard": "from concurrent.futures import ProcessPoolExecutor as Pool\n"
    "import multiprocessing; multiprocessing.set_start_method('fork')",
    # test_user_files.py checks the backups, which the standard pool lacks.
    "cluster": "import rc_node\nclass Executor(rc_node.Executor):\n"
    "    def __init__(self, *args, **named): super().__init__(*args, backup=False, **named)\nPool = Executor",
}
SHOW = """
def show(*calls):
    with Pool(1) as pool:
        for call in calls:
            future = pool.submit(*call) if isinstance(call, tuple) else pool.submit(call)
            error = future.exception()
            print(repr(future.result()) if error is None else f"raised {type(error).__name__}{error.args}", flush=True)
"""


def table():
    """Yields the name, the arguments of Python and the files of each program."""
    for program in re.split("^== ", Path(__file__).with_name("scripts.txt").read_text("utf-8"), flags=re.M)[1:]:
        head, *files = re.split("^-- ", program, flags=re.M)
        name, arguments = head.strip().split(": ", 1)
        yield name, shlex.split(arguments), dict(file.split("\n", 1) for file in files)


def generated(seed):
    """A script and a module that build state in random ways, and functions that read a random part of it."""
    choice = random.Random(seed).choice
    files, names, readers = {"main.py": ["POOL", "import functools, lib"], "lib.py": ["import functools"]}, [], []
    for number in range(40):
        file = "lib.py" if number < 12 else "main.py"
        new, old, other = f"v{number}", choice(names or ["[0]"]), choice(names or ["[1]"])
        if number == 12:
            names = [f"lib.{name}" for name in names]
            files[file].append(f"from lib import {choice(names)[4:]} as {new}")
        else:
            # Each variable is a list; its first item may be any older one.
            makers = [
                "{new} = [{n}]",
                "{new} = {old}",
                "{new} = [{old}, {n}]",
                "{new} = list({old})",
                "{new} = []\nfor i in range(3): {new}.append(i * {n})",
                "def g{n}(x={old}): return x\n{new} = g{n}()",
                "{new} = [0]\ndef d{n}(f): {new}.append(f.__name__); return f\n@d{n}\ndef h{n}(): pass",
                "class C{n}:\n    a = {old}\n{new} = [{n}]\nC{n}.a = {new}",
                "@functools.lru_cache(None)\ndef c{n}(): return {n}\n{new} = [c{n}()]",
                "if len({old}) % 2:\n    {new} = [1]\nelse:\n    {new} = {other}",
            ]
            changes = ["", "{old}.append({n})", "{old} += [{n}]", "{old}[0] = {n}", "{old} = [{n}, {n}]"]
            statements = choice(makers) + "\n" + (choice(changes) if names else "")
            files[file].append(statements.format(new=new, old=old, other=other, n=number))
        names.append(new)
        made = "\n".join(files[file])
        extras = re.findall(r"def (g\d+)", made), re.findall(r"class (C\d+)", made)
        terms = [*names, *(f"{name}()" for name in extras[0]), *(f"{name}.a" for name in extras[1])]
        if number % 4 == 3:
            one, two, three = (choice(terms) for _ in range(3))
            files[file].append(f"def r{number}(): return {one}, {two}, {one} is {three}, {two}[0] is {three}")
            readers.append(f"{'lib.' * (file == 'lib.py')}r{number}")
    late = f"{choice(names)}.append('late')"
    files["main.py"].append(f"if __name__ == '__main__':\n    {late}\n    show({', '.join(readers)})")
    return {name: "\n".join(lines) + "\n" for name, lines in files.items()}


def described(path):
    if path.is_symlink():
        return os.readlink(path)
    content = b"" if path.is_dir() else path.read_bytes()
    return oct(path.stat().st_mode), content[:200], zlib.crc32(content)


class SameAsTheStandardPool(NodeCase):
    def outcome(self, pool, python, arguments, files):
        project, helpers = self.directory / "project", self.directory / pool
        shutil.rmtree(project, ignore_errors=True)
        helpers.mkdir(exist_ok=True)
        (helpers / "pools.py").write_text(POOLS[pool] + SHOW)
        for name, text in files.items():
            (project / name).parent.mkdir(parents=True, exist_ok=True)
            (project / name).write_text(text.replace("POOL", "from pools import Pool, show"), "utf-8")
        variables = {**environment(self.home), "RC_NODE_DATA_DIR": str(self.node.data), "GIVEN": "outside"}
        variables["APP_LEVEL"] = "9"
        variables.update(PYTHONPATH=f"{SOURCES}{os.pathsep}{helpers}", PYTHONIOENCODING="utf-8")
        # The cache of bytecode would confuse programs that have the same path, length and second.
        command = [python, "-B", *arguments]
        done = subprocess.run(command, cwd=project, env=variables, capture_output=True, timeout=5 * PATIENCE)
        left = {str(path.relative_to(project)): described(path) for path in project.rglob("*")}
        return done.returncode, done.stdout.decode().split("\n"), done.stderr.decode().split("\n"), left

    def compare(self, python, arguments, files):
        self.maxDiff = None
        expected, got = (self.outcome(pool, python, arguments, files) for pool in POOLS)
        self.assertEqual(expected[0], 0, expected[2])
        for part in (2, 1, 0, 3):
            self.assertEqual(got[part], expected[part])

    def test_the_table(self):
        needs("IPython")
        for name, arguments, files in table():
            with self.subTest(name):
                self.compare(sys.executable, arguments, files)

    def test_the_table_from_another_version_of_python(self):
        other = os.environ.get("RC_OTHER_PYTHON", "python3.13")
        needs(other)
        part, parts = map(int, os.environ.get("RC_TEST_PART", "1/3").split("/"))
        for name, arguments, files in list(table())[part - 1 :: parts]:
            if "the same Python" not in name and name != "notebook":
                with self.subTest(name):
                    self.compare(other, arguments, files)

    def test_generated_programs(self):
        for seed in range(int(os.environ.get("RC_TEST_SEEDS", "4"))):
            with self.subTest(seed=seed):
                self.compare(sys.executable, ["main.py"], generated(seed))

    def test_generated_file_operations(self):
        is_full = os.environ.get("RC_TEST_PART") == "1/1"
        for seed in range(int(os.environ.get("RC_TEST_SEEDS", "12" if is_full else "3"))):
            with self.subTest(seed=seed):
                files = file_programs.generated(seed, file_programs.THRESHOLDS[: None if seed % 12 == 11 else -1])
                self.compare(sys.executable, list(files), files)


if __name__ == "__main__":
    unittest.main()
