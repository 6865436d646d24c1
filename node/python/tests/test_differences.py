"""Where a call cannot do what it would in the standard pool, it runs again, warns or fails."""

import textwrap
import unittest

from test_pool import PoolCase


class Conflicts(PoolCase):
    #: The handler of a call's log record runs here before the call's files are written.
    MEANWHILE = """
        import logging, pathlib
        def meanwhile(*steps):
            steps, handler = list(steps), logging.Handler()
            handler.emit = lambda record: steps and steps.pop(0)()
            logging.getLogger("call").handlers = [handler]
        def tell(): logging.getLogger("call").warning("")
        COUNT = pathlib.Path("count.txt")
        def count():
            tell(); COUNT.write_text(COUNT.read_text() + "c")
            with open("log.txt", "a") as log: log.write("l")
        """

    def test_a_call_whose_file_has_changed_runs_again(self):
        code = """
        def other(): COUNT.write_text(COUNT.read_text() + "o")
        def claim(): tell(); open("claim", "x").close()
        def replace(): tell(); COUNT.write_text("r"); return COUNT.read_text()
        for pool in (pool, rc_node.Executor(warm="1m")):
            COUNT.write_text(""); open("log.txt", "w").close()
            meanwhile(other, other, other); pool.submit(count).result()
            print(COUNT.read_text(), open("log.txt").read())
        meanwhile(pathlib.Path("claim").touch); print(type(pool.submit(claim).exception()).__name__)
        meanwhile(other); print(rc_node.Executor(requirements={"max_retries": 0}).submit(replace).result())
        meanwhile(other); print(rc_node.Executor(requirements={"max_retries": 0}).submit(count).exception().code)
        meanwhile(*[other] * 99); print(pool.submit(count).exception().code, "c" in COUNT.read_text())
        """
        expected = ["oooc l", "oooc l", "FileExistsError", "r", "conflict", "conflict False"]
        self.assertEqual(self.output(self.MEANWHILE + code), expected)
        self.assertIn("count.txt has changed during a call", self.errors)

    def test_a_database_may_stay_open_on_both_sides(self):
        code = """
        import sqlite3
        def connect():
            global db
            db = sqlite3.connect("a.db", isolation_level=None, check_same_thread=False)
        def add(n): db.execute("insert into t values(?, zeroblob(100000))", [n])
        def remote(n): tell(); add(n)
        connect(); db.execute("pragma journal_mode=wal"); db.execute("create table t(n, b)")
        meanwhile(lambda: add(-1))
        pool = rc_node.Executor(initializer=connect, warm="1m")
        for n in range(3): pool.submit(remote, n).result(); add(10 + n)
        print([n for n, in db.execute("select n from t")], *db.execute("pragma integrity_check"))
        """
        self.assertEqual(self.output(self.MEANWHILE + code), ["[-1, 0, 10, 1, 11, 2, 12] ('ok',)"])

    def test_a_file_that_each_process_would_empty_is_refused(self):
        code = """
        import lib
        lib.out.write("heading")
        print(pool.submit(lib.row).exception()); print(open("a.txt").read())
        def start():
            global out
            out = open("b.txt", "w", buffering=1)
        def row(text): print(text, file=out)
        pool = rc_node.Executor(initializer=start)
        pool.submit(row, "first").result()
        print(pool.submit(row, "second").exception()); print(open("b.txt").read(), end="")
        """
        lib = (
            "import io\nout = io.TextIOWrapper(open('a.txt', 'wb', 0), write_through=True)\ndef row(): out.write('row')"
        )
        lines = self.output(code, {"lib.py": lib})
        self.assertEqual(lines[1::2], ["heading", "first"])
        for line in lines[::2]:
            self.assertRegex(line, r'^cannot write .*/[ab].txt: .* the mode "a"')


class Differences(PoolCase):
    def test_warnings(self):
        code = """
        import lib, tempfile
        N, lib.service.db = 0, __import__("sqlite3").connect(":memory:")
        def harmless():
            with tempfile.NamedTemporaryFile(delete=False): pass
            return os.path.exists(".none"), os.path.exists("/none"), os.getenv("no" + "ne".upper()), hash(1)
        def hidden(): os.path.exists(".env")
        def outside(): os.path.exists(os.path.expanduser("~/main.py"))
        def stray(): open(os.path.expanduser("~/out.txt"), "w").close()
        def polls():
            for _ in range(7): os.path.exists("stop"); time.sleep(0.2)
        def prefix(): return os.getcwd().replace("/", "_")
        def variable(): os.getenv("spare".upper())
        def hashes(): hash("a")
        def process(): open(f"{os.getpid()}.txt", "w").close()
        def part(): lib.service
        def counts():
            global N
            N += 1
        pool.submit(harmless).result()
        pool = rc_node.Executor(1)
        for call in (hidden, outside, stray, polls, prefix, variable, hashes, process, part, counts):
            pool.submit(call).result()
        """
        lib = "class Service:\n    def __init__(self): self.db = None\nservice = Service()"
        self.output(code, {".env": "", "lib.py": lib}, is_home=True)
        expected = [
            r"/\.env, which is hidden",
            "for ~/main.py, which is outside",
            "written ~/out.txt",
            "looking for /.*/stop",
        ]
        expected += ["a result holds a path", "variable SPARE", "PYTHONHASHSEED", "named after a process"]
        expected += ["lib.service as the import", "assigns N"]
        self.assertRegex(self.errors, "^" + "".join(f".*{text}.*\n" for text in expected) + "$")

    def test_compiled_code_gets_the_file_that_its_error_names(self):
        code = """
        import ctypes, tempfile
        def load(directory):
            path, libc = f"{directory}/deep/model.bin", ctypes.CDLL(None, use_errno=True)
            if (file := libc.open(path.encode(), 0)) < 0:
                raise RuntimeError(f"cannot load {path}: {os.strerror(ctypes.get_errno())}")
            return len(os.read(file, 1 << 20))
        with tempfile.TemporaryDirectory() as directory:
            os.mkdir(f"{directory}/deep")
            with open(f"{directory}/deep/model.bin", "wb") as file: file.write(bytes(500_000))
            print(pool.submit(load, directory).result())
        """
        self.assertEqual(self.output(code), ["500000"])

    def test_a_copy_of_read_only_data_can_be_written(self):
        code = """
        import shutil
        rc_node.Executor(data=["given"]).submit(shutil.copytree, "given", "copy").result()
        print([os.stat(path).st_mode & 0o600 == 0o600 for path in ("copy", "copy/a")])
        """
        self.assertEqual(self.output(code, {"given/a": "a"}), ["[True, True]"])

    def test_errors(self):
        code = """
        import json, lib, multiprocessing
        from lib import DB
        class Newer:
            def __reduce__(self): return getattr, (json, "only_in_a_newer_version")
        class Faulty:
            def __reduce__(self): return getattr, (Faulty, "nothing")
        def shared(): return COUNTER.value
        def alias(): return DB.execute("select * from t").fetchall()
        def nested(): return rc_node.Executor().submit(abs, 1).result()
        COUNTER = multiprocessing.Value("i")
        DB.execute("insert into t values(1)")
        for call in ([shared], [id, multiprocessing.Pipe()], [lib.count], [lib.rows], [alias], [id, Newer()], [nested]):
            print(str(pool.submit(*call).exception()).replace("\\n", " "))
        print(pool.submit(id, Faulty()).exception())
        """
        lib = """
        import multiprocessing, sqlite3
        COUNTER, DB = multiprocessing.RawValue("i"), sqlite3.connect(":memory:")
        DB.execute("create table t(n)")
        def count(): COUNTER.value += 1
        def rows(): return DB.execute("select * from t").fetchall()
        """
        expected = [
            *["only among the processes of one machine"] * 3,
            "lib.DB is not on this device",
            "lib.DB cannot be",
        ]
        expected += [
            r"another version.*software=",
            "a task cannot reach the cluster",
            "cannot be unpickled.*'nothing'$",
        ]
        lines = self.output(code, {"lib.py": textwrap.dedent(lib)})
        self.assertRegex("\n".join(lines), "^" + "\n".join(f".*{text}.*" for text in expected) + "$")


if __name__ == "__main__":
    unittest.main()
