"""A call sees the values of the moment at which it was submitted. The oracle is the same call in the program itself."""

import os
import random
import subprocess
import sys
import unittest

from support import SOURCES, needs
from test_pool import PoolCase

STATE = """
import dataclasses, decimal, functools, os
number, items, table = 0, [0], {"deep": [[0]]}
alias = items
@dataclasses.dataclass(frozen=True)
class Box:
    content: list
    level = 0
    def method(self): return 0
class Plain: pass
box, plain = Box(table["deep"]), Plain()
def default(seen=[]): return seen
@functools.cache
def cached(): return [number]
def counter():
    count = 0
    def step(by):
        nonlocal count
        count += by
        return count
    return step
step = counter()
def helper(): return 0
def values(): return repr((number, items, alias, alias is items, table, box.content is table["deep"], vars(plain)))
def hidden(): return repr((box, box.level, box.method(), default(), cached(), step(0), helper()))
def settings(): return os.getenv("STEP"), decimal.getcontext().prec, os.path.basename(os.getcwd()), os.getlogin.__name__
def late():
    try: return later
    except NameError: return None
"""
CHANGES = [
    "{m}number = {n}",
    "{m}items[0] = {n}",
    "{m}items = [{n}]",
    "{m}alias = list({m}items)",
    "{m}alias = {m}items",
    "{m}table['deep'][0].append({n})",
    "{m}table['deep'] = [[{n}]]",
    "{m}box = {m}Box([{m}items])",
    "{m}Box.level = {n}",
    "{m}Box.method = lambda self: {n}",
    "vars({m}plain).clear(); {m}plain.a{n} = {m}alias",
    "{m}default().append({n})",
    "{m}cached().append({n})",
    "{m}cached.cache_clear()",
    "{m}step({n})",
    "{m}helper = lambda: {n}",
    "{m}later = {n}",
    "{m}later = 0; del {m}later",
    "os.environ['STEP'] = '{n}'",
    "decimal.getcontext().prec = {n}",
    "os.mkdir('d{n}'); os.chdir('d{n}')",
    "setattr(os, 'getlogin', lambda: {n})",
]


class Moments(PoolCase):
    def test_generated_changes_between_calls(self):
        for seed in range(int(os.environ.get("RC_TEST_SEEDS", "2"))):
            choose = random.Random(seed)
            module = ["", "lib."][seed % 2]
            lines = [
                STATE,
                "import lib; ends = []",
                f"pool = rc_node.Executor(1, warm={choose.choice([None, '2s'])!r})",
            ]
            for number, change in enumerate(choose.sample(CHANGES, len(CHANGES)), 1):
                lines.append(change.format(m=module, n=number))
                readers = ", ".join(
                    module + name for name in choose.sample(["values", "hidden", "settings", "late"], 3)
                )
                lines.append(f"ends += [({lines[-1]!r}, read(), pool.submit(read)) for read in ({readers})]")
            lines.append("for change, here, end in ends: assert end.result() == here, (change, here, end.result())")
            with self.subTest(seed=seed):
                self.output("\n".join(lines), {"lib.py": STATE})

    def test_a_change_costs_neither_the_process_nor_the_large_values(self):
        code = """
        LARGE, weights, sent = [os.urandom(2_000_000)], [0.0], []
        def gradient(target): return weights[0] - target * len(LARGE)
        class Counting(rc_node.Client):
            def put_blob(self, data): sent.append(len(data)); return super().put_blob(data)
        with rc_node.Executor(Counting(), initializer=print, initargs=["begun"], warm="1m") as pool:
            for _ in range(4): weights[0] -= 0.5 * pool.submit(gradient, 8).result()
        print(weights[0], sum(sent) // 2_000_000)
        """
        self.assertEqual(self.output(code), ["begun", "7.5 1"])

    def test_a_notebook_with_autoreload(self):
        needs("IPython")
        code = """
        from IPython.core.interactiveshell import InteractiveShell
        shell = InteractiveShell.instance(user_ns={"pool": rc_node.Executor(warm="5s")})
        def run(*cells): [shell.run_cell(cell, store_history=True).raise_error() for cell in cells]
        run("%load_ext autoreload", "%autoreload 2", "import work; K = [1]", "def f(): return K[0], work.g()")
        run("print(*pool.submit(f).result())", "K[0] = 2", "def new(): return K", "print(*pool.submit(new).result())")
        for number, text in enumerate(["def g(): return 'newer'", "X = 'newest'\\ndef g(): return X"], 1):
            with open("work.py", "w") as file: file.write(text)
            os.utime("work.py", (time.time() + 5 * number,) * 2)
            run("print(*pool.submit(f).result(), pool.submit(work.g).result())")
        """
        lines = self.output(code, {"work.py": "def g(): return 'old'"})
        self.assertEqual(lines, ["1 old", "2", "2 newer newer", "2 newest newest"])


class BetweenPythons(unittest.TestCase):
    def read(self, writer, reader, definitions, expression):
        head = "import sys; from rc_node._worker import rebuild, reduce\n"
        write = f"def make():\n{definitions}\nreduce.ValuePickler(sys.stdout.buffer).dump(make())"
        read = f"it = rebuild.loads(sys.stdin.buffer.read()); print({expression})"
        data = b""
        for python, code in ((writer, write), (reader, read)):
            data = subprocess.check_output([python, "-Bc", head + code], input=data, cwd=SOURCES)
        return data.decode().strip()

    def test_a_flag(self):
        # Debian 12 has 3.11.2, whose flags differ from those of later versions.
        needs("/usr/bin/python3")
        flag = " import enum\n class F(enum.Flag): A = 1; B = 2; C = 4; AB = 3\n return F"
        for pythons in ((sys.executable, "/usr/bin/python3"), ("/usr/bin/python3", sys.executable)):
            self.assertEqual(self.read(*pythons, flag, "(it.A | it.C).value, (~it.A).value, it(3).name"), "5 6 AB")

    def test_a_mock_of_the_client_is_synchronous(self) -> None:
        other = os.environ.get("RC_OTHER_PYTHON", "python3.13")
        needs(other)
        code = "import inspect, rc_node; from unittest.mock import *; C = rc_node.Client\n"
        code += "for it in (Mock(spec=C), create_autospec(C)()): assert isinstance(it.submit('echo'), Mock)\n"
        code += "assert inspect.signature(C.submit) == inspect.signature(rc_node.AsyncClient.submit)"
        subprocess.run([other, "-Bc", code], cwd=SOURCES, check=True)

    def test_a_recursive_alias(self):
        other = os.environ.get("RC_OTHER_PYTHON", "python3.13")
        needs(other)
        alias = " type Tree[T] = list[Tree[T]]\n return Tree"
        said = self.read(other, other, alias, "it[int], it.__value__.__args__[0].__origin__ is it")
        self.assertEqual(said, "Tree[int] True")


if __name__ == "__main__":
    unittest.main()
