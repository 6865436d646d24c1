"""`Executor` as a pool: its slots, its end, what it sends and what it keeps. test_oracle.py compares its values."""

import concurrent.futures
import gc
import os
import random
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
import unittest
import weakref
from importlib.util import cache_from_source
from pathlib import Path

import calls
import everyday
import rc_node
from rc_node import _inputs
from rc_node._pool import _ignore, _packages
from support import PATIENCE, SOURCES, Node, NodeCase, environment, needs


def until(condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, "it did not happen"
        time.sleep(0.02)


class PoolCase(NodeCase):
    #: The longest run of a script.
    seconds = 5 * PATIENCE

    def executor(self, **options):
        executor = rc_node.Executor(self.client, name=self.id(), **options)
        self.addCleanup(executor.__exit__, KeyboardInterrupt, KeyboardInterrupt(), None)
        return executor

    def statuses(self):
        return sorted(task["status"] for task in self.client.tasks(limit=1000) if task["name"] == self.id())

    def start(self, code, files=(), is_home=False, python=sys.executable):
        """Starts a script in a new directory, where `pool` is an executor."""
        self.project = Path(tempfile.mkdtemp(dir=self.directory))
        head = f"import os, time, rc_node\npool = rc_node.Executor(name={self.id()!r})\n"
        for name, content in {"main.py": head + textwrap.dedent(code), **dict(files)}.items():
            (self.project / name).parent.mkdir(parents=True, exist_ok=True)
            with open(self.project / name, "wb") as file:
                file.truncate(content) if isinstance(content, int) else file.write(content.encode())
        variables = {**environment(self.project if is_home else self.home), "PYTHONPATH": str(SOURCES)}
        variables.update(RC_NODE_DATA_DIR=str(self.node.data), RC_NODE_PROGRAM=rc_node.program(), SPARE="no-spare")
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        process = subprocess.Popen([python, "main.py"], cwd=self.project, env=variables, **options)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def output(self, *script, **options):
        process = self.start(*script, **options)
        out, self.errors = process.communicate(timeout=self.seconds)
        self.assertEqual(process.returncode, 0, self.errors)
        return out.splitlines()


class Slots(PoolCase):
    def test_arguments_are_checked_at_once(self):
        for args, options in (([0], {}), (["4"], {}), ([2], {"max_workers": 2}), ([], {"initializer": 1})):
            with self.assertRaises((TypeError, ValueError)):
                rc_node.Executor(*args, **options)
        with self.assertRaisesRegex(ValueError, "not installed here"):
            self.executor(packages=["installed-nowhere"])
        with self.assertRaises(ValueError):
            self.executor().map(abs, [1], chunksize=0)

    def test_a_quick_call_ends_beside_a_slow_one(self):
        executor = self.executor(max_workers=2)
        slow = executor.submit(calls.nap, 600)
        until(slow.running)
        self.assertEqual(executor.submit(calls.nap, 0).result(PATIENCE), 0)
        slow.cancel()
        # Now the executor expects quick calls, and gives a process several.
        before, _, *behind = executor._enqueue(calls.nap, [((seconds,), {}) for seconds in (0, 600, *[0] * 30)])
        self.assertEqual(concurrent.futures.wait([before, *behind], PATIENCE).not_done, set())

    def test_a_slow_initializer_does_not_split_the_calls(self):
        executor = self.executor(max_workers=2, initializer=calls.nap, initargs=[1])
        self.assertEqual(list(executor.map(abs, range(200))), list(range(200)))
        self.assertLess(len(self.statuses()), 20)

    def test_max_workers_is_a_limit_and_waiting_calls_can_be_cancelled(self):
        executor = self.executor(max_workers=2)
        ends = [executor.submit(calls.nap, 600) for _ in range(4)]
        until(lambda: ends[0].running() and ends[1].running() and self.statuses() == ["running"] * 2)
        self.assertEqual([end.running() for end in ends], [True, True, False, False])
        executor.shutdown(wait=False, cancel_futures=True)
        self.assertEqual([end.cancelled() for end in ends], [False, False, True, True])
        self.assertEqual(len(self.statuses()), 2)

    def test_processes_share_the_cores(self):
        for env, threads in (({}, max(os.cpu_count() // 2, 1)), ({"OMP_NUM_THREADS": "77"}, 77)):
            told = self.executor(max_workers=2, env=env).submit(os.getenv, "OPENBLAS_NUM_THREADS").result(PATIENCE)
            self.assertIn(int(told), [threads] if env else range(1, threads + 1))

    def test_map_reads_ahead_no_further_than_its_buffer(self):
        numbers = iter(range(100))
        results = self.executor().map(abs, numbers, buffersize=3)
        self.assertEqual((next(results), next(numbers)), (0, 4))

    def test_output_appears_while_the_call_runs(self):
        process = self.start("pool.submit(lambda: print('begun') or time.sleep(600)).result()")
        self.assertEqual(process.stdout.readline(), "begun\n")
        process.terminate()
        process.wait(PATIENCE)

    def test_finished_calls_keep_no_memory_and_no_blobs(self):
        executor, given = self.executor(), calls.Box(os.urandom(3_000_000))
        results = executor.map(calls.same, [given] * 2)
        references = [weakref.ref(given), weakref.ref(next(results))]
        last = executor.submit(calls.same, given)
        self.assertEqual(last.result(PATIENCE).content, given.content)
        self.assertIsNone(last.prepared)
        del given
        until(lambda: (gc.collect(), not any(reference() for reference in references))[1])
        self.assertEqual(len(executor.submit(bytes, 3_000_000).result(PATIENCE)), 3_000_000)
        until(lambda: all(blob["bytes"] < 1_000_000 for blob in self.client.get("/v1/blobs")["blobs"]))
        self.output("BIG = os.urandom(3_000_000)\ndef f(): return len(BIG)\nassert pool.submit(f).result()")
        until(lambda: all(blob["bytes"] < 1_000_000 for blob in self.client.get("/v1/blobs")["blobs"]))


class Processes(PoolCase):
    def test_a_signal_ends_the_program_and_its_tasks(self):
        waits = ("pool.submit(nap).result()", "with pool: pool.submit(nap)", "pool.submit(nap)")
        for number, wait in [*((signal.SIGINT, wait) for wait in waits), (signal.SIGTERM, waits[0])]:
            with self.subTest(number=number, wait=wait):
                handler = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)"
                process = self.start(f"{handler}\ndef nap(): print('begun'); time.sleep(600)\n{wait}")
                self.assertEqual(process.stdout.readline(), "begun\n")
                process.send_signal(number)
                process.wait(PATIENCE)
                until(lambda: set(self.statuses()) == {"cancelled"})
        self.assertEqual(process.returncode, -signal.SIGTERM)

    def test_the_end_of_the_program_waits_for_calls_and_takes_no_more(self):
        code = """
        import atexit
        atexit.register(lambda: print(*pool.submit(abs, 1)))
        other = rc_node.Executor(3)
        other.submit(print, "done"); other.shutdown(wait=False)
        """
        self.assertEqual(self.output(code), ["done"])
        self.assertIn("RuntimeError: cannot schedule new futures", self.errors)

    def test_forked_children_get_their_own_results(self):
        code = """
        client = rc_node.Client()
        assert client.devices() and pool.submit(abs, -9).result() == 9
        slow, children = pool.submit(time.sleep, 600), []
        inherited = {connection.sock for connection in client._wire._idle}
        for k in range(3):
            children.append(os.fork())
            if children[-1] == 0:
                is_right = client.call("echo", {"k": k}) == {"k": k} and pool.submit(abs, -k).result() == k
                pool.shutdown()
                os._exit(not is_right or any(connection.sock in inherited for connection in client._wire._idle))
        print([os.waitpid(child, 0)[1] for child in children], slow.cancel(), client.call("echo", [1]))
        """
        self.assertEqual(self.output(code), ["[0, 0, 0] True [1]"])

    @unittest.skipUnless(resource.getrlimit(resource.RLIMIT_NOFILE)[1] > 2000, "needs 2,000 open files")
    def test_many_open_files(self):
        code = """
        import resource
        resource.setrlimit(resource.RLIMIT_NOFILE, (2000, 2000))
        files = [os.open(os.devnull, os.O_RDONLY) for _ in range(1100)]
        print([pool.submit(abs, -n).result() for n in (1, 2)])
        """
        self.assertEqual(self.output(code), ["[1, 2]"])


class Variables(PoolCase):
    def test_a_variable_that_cannot_travel_is_refused_before_anything_runs(self):
        code = """
        if __name__ == "__main__": DB = (row for row in "ab")
        def query(): return next(DB)
        def other(): return 1
        print(pool.submit(query).exception())
        print(rc_node.Client().tasks(limit=1000).__repr__().count(pool._fields["name"]), pool.submit(other).result())
        """
        refusal, after = self.output(code)
        self.assertRegex(refusal, "variable DB cannot be sent.*generator.*initializer")
        self.assertEqual(after, "0 1")

    def test_lambdas_and_new_definitions_see_current_values(self):
        code = """
        import job
        from random import random
        def make():
            class Local:
                made = 1
            return Local
        Local, L, ends = make(), [], []
        for i in range(2):
            L.append(i)
            ends.append(pool.submit(lambda: (i, L)))
        print([end.result() for end in ends], type(pool.submit(Local).result()) is Local)
        print(pool.submit(lambda n: lambda: n + 1, 1).result()())
        def f(): return "first", i
        print(pool.submit(f).result())
        i = 5
        print(pool.submit(f).result())
        def f(): return "second", i
        print(pool.submit(f).result())
        def draw(): return random()
        print(pool.submit(draw).result() != pool.submit(draw).result(), rc_node.Executor().submit(job.f).result())
        """
        job = "import rc_node\ndef f(): return 7\nprint(rc_node.Executor().submit(f).result())"
        expected = ["7", "[(0, [0]), (1, [0, 1])] True", "2", "('first', 1)", "('first', 5)", "('second', 5)", "True 7"]
        self.assertEqual(self.output(code, {"job.py": job}), expected)
        self.assertEqual(self.errors, "")


class Files(PoolCase):
    FILES = (
        (".env", "concealed"),
        (".gitignore", "token.txt\nbuilt/\n"),
        ("token.txt", "ignored"),
        ("notes.txt", "notes"),
        ("built/a.txt", "built"),
        ("huge.bin", 20 << 30),
        *((f"films/{n}.mkv", 2_000_000 + n) for n in range(40)),
    )
    READ = """
        def read(*parts):
            print("begun", flush=True)
            try:
                with open("".join(parts), "rb") as file: return len(file.read())
            except OSError: return "caught"
        def show(pool, *parts):
            end = pool.submit(read, *parts)
            print(getattr(end.exception(), "message", "").replace(os.getcwd(), "") or end.result())
        """

    def test_only_needed_files_travel(self):
        code = """
        show(pool, "notes.txt"); show(pool, "films/3.mkv"); show(pool, "films/", "4", ".", "mkv")
        print(pool.submit(os.path.getsize, "huge.bin").result() >> 30, len(pool.submit(os.listdir, "films").result()))
        for name in (".env", "token.txt", "built/a.txt", "huge.bin"): show(pool, name)
        """
        for is_home in (False, True):
            with self.subTest(is_home=is_home):
                lines = self.output(self.READ + code, self.FILES, is_home=is_home)
                self.assertEqual(lines[::2][:3] + lines[7::2], ["begun"] * 7)
                self.assertEqual([*lines[1:6:2], lines[6]], ["5", "2000003", "2000004", "20 40"])
                for line, why in zip(lines[8::2], ("hidden", "gitignore", "gitignore", "1 GiB")):
                    self.assertRegex(line, f"^the call needs /.*{why}")
                large = {blob["bytes"] for blob in self.client.get("/v1/blobs")["blobs"] if blob["bytes"] > 1_000_000}
                self.assertEqual(large, {2_000_003, 2_000_004})

    def test_secrets_stay_here_unless_they_are_named(self):
        code = """
        os.environ["API_TOKEN"] = "set by " + "the script".lower()
        import base64
        from rc_node._pool import _job
        packer = _job.JobPacker(rc_node.Client(), _job.JobOptions())
        _job._PART_BYTES_MAX = _job._TEXT_BYTES_MAX = 1 << 30
        job = base64.b64decode(packer.pack(packer.prepare(abs, [((1,), {})]), {}, True).payload["stdin"])
        print([text.encode()[::-1] in job for text in ("delaecnoc", "derongi", "eraps-on", "tpircs eht yb tes")])
        with rc_node.Executor(data=[".env", "built"], env={"GIVEN": "1"}) as named:
            show(named, ".env"); show(named, "built/a.txt")
            print(named.submit(lambda: os.environ["API_TOKEN"] + os.environ["GIVEN"]).result())
        """
        lines = self.output(self.READ + code, self.FILES[:5])
        self.assertEqual(lines, [str([False] * 4), "begun", "9", "begun", "5", "set by the script1"])

    def test_ignore_files_are_read_as_for_in(self):
        names, parts = ("a", "b.txt", "ab", "c d"), ("a", "b.txt", "*", "**", "*.txt", "a?", "[a-b]*", "[!a]*", "c\\ d")
        needs("git")
        for seed in range(int(os.environ.get("RC_TEST_SEEDS", "24"))):
            choose = random.Random(seed)
            top = Path(tempfile.mkdtemp(dir=self.directory))
            for first in names[::2]:
                for second in names[::2]:
                    (top / first / second).mkdir(parents=True)
            for directory in [top, *top.rglob("*")]:
                for name in names[1::2]:
                    (directory / name).touch()
                for file in (".gitignore", ".rcignore")[: choose.choice([0, 0, 1, 1, 2])]:
                    paths = ["/".join(choose.choices(parts, k=choose.choice([1, 1, 2, 3]))) for _ in range(3)]
                    lines = [choose.choice(["", "", "!", "/"]) + path + choose.choice(["", "", "/"]) for path in paths]
                    (directory / file).write_text("\n".join(lines))
            paths = sorted(top.rglob("*"))
            if seed % 3:
                subprocess.run(["git", "init", "-q", "--template="], cwd=top, check=True)
                subprocess.run(["git", "add", "-f", *choose.sample(paths, 5)], cwd=top, check=True)
            listed = _inputs._ask_program(top, _inputs.StoreOptions(None, True))["listed"]
            listed = [entry for entry in listed if entry[0].partition("/")[0] != ".git"]
            rules = _ignore.IgnoreRules()
            kept = [path for path in paths if not rules.is_ignored(str(path), path.is_dir(), {str(top)})]
            self.assertEqual({str(path.relative_to(top)) for path in kept}, {entry[0] for entry in listed}, seed)

    def test_rcignore_is_read_as_any_editor_saves_it(self) -> None:
        def ignored(file: str, data: bytes) -> str:
            top = tempfile.mkdtemp(dir=self.directory)
            Path(top, file).write_bytes(data)
            return "".join(name for name in "aüc" if _ignore.IgnoreRules().is_ignored(f"{top}/{name}", False, {top}))

        for end in ("\n", "\r\n", "\r"):
            text = f"a{end}#c{end}ü{end}"
            marked = [f"\ufeff{text}".encode(encoding) for encoding in ("utf-8", "utf-16-le", "utf-16-be")]
            self.assertEqual([ignored(".rcignore", data) for data in (text.encode(), *marked)], ["aü"] * 4)
            self.assertEqual(ignored(".gitignore", marked[0]), "" if end == "\r" else "aü")
        self.assertEqual(ignored(".rcignore", b"a\n" + "c\r\n".encode("utf-16-le")), "ac")

    def test_tracked_files_travel_although_they_are_ignored_or_hidden(self) -> None:
        needs("git")
        code = """
        import shutil, zipfile
        show(pool, "token.txt")
        os.system("git init -q && git add -f token.txt built/a.txt site .rcignore")
        for name in ("token.txt", "built/a.txt", "built/b.txt", ".env", ".rcignore"): show(pool, name)
        print(*sorted(zipfile.ZipFile(pool.submit(shutil.make_archive, "site", "zip", "site").result()).namelist()))
        """
        files = {"built/b.txt": "", "site/.htaccess": "a", "site/.known/b": "b", ".rcignore": ".rcignore"}
        lines = self.output(self.READ + code, dict(self.FILES[:5]) | files)
        ends = [line.rpartition(": ")[2] for line in lines if line != "begun"]
        ignored, hidden = ".gitignore or .rcignore names it", "it is hidden"
        self.assertEqual(ends, [ignored, "7", "5", ignored, hidden, hidden, ".htaccess .known/ .known/b"])
        self.assertEqual(self.errors, "")

    def test_a_listing_warns_if_it_lacks_a_hidden_file(self) -> None:
        listings = ["os.listdir(d)", "os.walk(d)", "Path(d).iterdir()", "glob(d + '/**', recursive=True)"]
        for pattern in ("*", ".*", "*.txt"):
            listings += [f"glob(d + '/{pattern}')", f"Path(d).glob('{pattern}')", f"Path(d).rglob('{pattern}')"]
        code = "from glob import glob\nfrom pathlib import Path\n"
        for number, listing in enumerate(listings):
            code += f"def look(d='d{number}'): return list({listing})\nprint(pool.submit(look).result() != look())\n"
        numbers = range(len(listings))
        differs = self.output(code, {f"d{number}/{name}": "" for number in numbers for name in (".env", "a.txt")})
        self.assertEqual([str(f"/d{number}/.env;" in self.errors) for number in numbers], differs)

    def test_a_hidden_directory_above_the_package_or_the_project_gives_no_warning(self) -> None:
        code = """
        import shutil, subprocess, sys
        shutil.copytree(rc_node.__path__[0], ".work/.venv/site-packages/rc_node")
        variables = {**os.environ, "PYTHONPATH": os.path.abspath(".work/.venv/site-packages")}
        subprocess.run([sys.executable, "job.py"], cwd=".work", env=variables, check=True)
        """
        job = "import os, rc_node, traceback\n"
        job += "def work(): traceback.format_stack(); os.rename('a', 'b'); return os.path.exists('a')\n"
        job += "print(rc_node.Executor().submit(work).result())"
        self.assertEqual((self.output(code, {".work/job.py": job, ".work/a": "a"}), self.errors), (["False"], ""))


class WithLibraries(PoolCase):
    """The device lets commands use the packages of these tests."""

    # Commands have a low priority, so on a busy machine these imports wait for all other tests.
    seconds = 9 * PATIENCE

    @classmethod
    def setUpClass(cls):
        needs("sklearn", "pydantic", "pandas")
        # Commands cannot look into the home directory of root.
        cls.packages = tempfile.mkdtemp(prefix="rc-py-")
        cls.addClassCleanup(shutil.rmtree, cls.packages)
        os.chmod(cls.packages, 0o755)
        for distribution in _packages._required(["scikit-learn", "pydantic", "pandas"]).values():
            for file in (file for file in distribution.files if not {"..", "tests", "__pycache__"} & set(file.parts)):
                copy, compiled = Path(cls.packages, file), cache_from_source(file.locate())
                (copy.parent / "__pycache__").mkdir(parents=True, exist_ok=True)
                shutil.copy2(file.locate(), copy)
                # Compiling would take longer than the rest of the test.
                if file.suffix == ".py" and os.path.exists(compiled):
                    shutil.copy(compiled, copy.parent / "__pycache__")
        cls.options = (*cls.options, "--software", cls.packages)
        super().setUpClass()

    def test_numpy_pydantic_and_a_grid_search(self):
        code = """
        import numpy as np, pydantic
        class User(pydantic.BaseModel):
            n: int
            @pydantic.field_validator("n")
            @classmethod
            def more(cls, n): return n + 1
        @pydantic.validate_call
        def checked(user: User): return user
        def draw(): return np.random.rand(), np.geterr()["divide"], checked({"n": "1"})
        np.random.seed(0); np.seterr(divide="raise")
        pool = rc_node.Executor(env=ENV)
        first, second = pool.submit(draw).result(), pool.submit(draw).result()
        print(first == draw(), first != second)
        rng = np.random.default_rng(0)
        pool.submit(lambda: rng.random()).result()
        from sklearn import datasets, model_selection, svm
        def scores():
            search = model_selection.GridSearchCV(svm.SVC(), {"C": [0.1, 10]}, cv=2)
            return search.fit(*datasets.load_iris(return_X_y=True)).cv_results_["mean_test_score"].tolist()
        here = scores()
        with rc_node.parallel_config(2, env=ENV, name="search"): print(scores() == here)
        """
        self.assertEqual(self.output(code.replace("ENV", repr({"PYTHONPATH": self.packages}))), ["True True", "True"])
        self.assertIn("only the first process continues from numpy.random.seed()", self.errors)
        self.assertIn("draws the same numbers from rng", self.errors)
        self.assertTrue(any(task["name"] == "search" for task in self.client.tasks()))

    def test_everyday_objects_as_in_the_standard_pool(self) -> None:
        definitions = everyday.definitions()
        # OpenMP's threads do not survive the fork of the standard pool.
        head = f"os.environ['OMP_NUM_THREADS'] = '1'\nENV = {{'PYTHONPATH': {self.packages!r}}}"
        *differences, count = self.output(head + definitions + everyday.COMPARE, {"lib.py": definitions})
        self.assertEqual((differences, self.errors), ([], ""))
        self.assertGreater(int(count), 400)

    def test_the_state_of_libraries_follows_or_warns(self):
        code = """
        import numpy as np, pandas as pd
        @pd.api.extensions.register_series_accessor("mine")
        class Mine:
            def __init__(self, series): self.total = int(series.sum())
        def total(): return pd.Series(NUMBERS).mine.total
        def fill(table): table[0] = 1
        def start(): pd.options.display.width = 50
        NUMBERS = np.zeros(3)
        start(); pd.set_option("display.precision", 2); pd.options.display.max_rows = 3
        pool = rc_node.Executor(env=ENV, warm="20s", initializer=start)
        for NUMBERS[1] in (1, 2): print(pool.submit(total).result())
        print(pool.submit(fill, np.asarray(np.memmap("table", int, "w+", shape=2))[1:]).exception())
        """
        lines = self.output(code.replace("ENV", repr({"PYTHONPATH": self.packages})))
        self.assertRegex(" ".join(lines), "^1 2 .*read-only: a call cannot write into a memory map")
        self.assertRegex(self.errors, "^.*display.max_rows.*\n.*pandas.set_option.*\n.*memory map.*\n$")


class Packages(PoolCase):
    """The devices have none of the packages of these tests."""

    def test_a_missing_module_names_its_remedy_and_spoils_no_other_call(self):
        needs("sklearn")
        code = """
        import tqdm
        def top(): return tqdm.__version__
        def inside():
            import sklearn
        pool = rc_node.Executor(requirements={"only_devices": ["one"]})
        for function in (top, inside):
            error = pool.submit(function).exception()
            after = pool.submit(abs, -1).result()
            print(isinstance(error, ModuleNotFoundError), error.name, error.hint.split()[0], after)
        print(rc_node.Executor(packages=["tqdm"]).submit(top).result() == tqdm.__version__)
        """
        expected = ['True tqdm Executor(software=["tqdm"]) 1', 'True sklearn Executor(software=["scikit-learn"]) 1']
        self.assertEqual(self.output(code), [*expected, "True"])

    def test_what_a_library_makes_during_its_import_is_the_device_s_own(self):
        needs("mpmath")
        code = """
        from mpmath import iv, mp, mpf, pi, quad, sin
        def work(): return mpf(1) / 3, +pi, quad(sin, [0, 1]), str(iv.mpf(1)), mp.dps
        def start(): mp.dps = 40
        start()
        print(rc_node.Executor(packages=["mpmath"], initializer=start).submit(work).result() == work())
        """
        self.assertEqual((self.output(code), self.errors), (["True"], ""))

    def test_software_has_the_versions_of_the_caller(self):
        needs("sklearn")
        from importlib.metadata import version

        words, _ = _packages.pinned(["sklearn", "ffmpeg", "pip:pillow>=10"])
        python = "python={}.{}".format(*sys.version_info)
        pins = {f"pip:scikit-learn=={version('scikit-learn')}", f"pip-constraint:numpy=={version('numpy')}"}
        self.assertLessEqual({python, "ffmpeg", "pip:pillow>=10", *pins}, set(words))

    def test_dask_uses_all_slots(self):
        needs("dask")
        code = """
        import dask
        def nap(n):
            print("begun"); time.sleep(600)
        with rc_node.Executor(packages=["dask"]) as pool:
            total = dask.delayed(sum)([dask.delayed(abs)(-n) for n in range(3)])
            print(dask.compute(total, scheduler=pool), flush=True)
            dask.compute(*map(dask.delayed(nap), range(5)), scheduler=pool)
        """
        process = self.start(code)
        self.assertEqual([process.stdout.readline() for _ in range(6)], ["(3,)\n", *["begun\n"] * 5])
        process.terminate()
        process.wait(PATIENCE)

    def test_joblib(self):
        needs("joblib")
        code = """
        from joblib import Parallel, delayed
        def where(n): return n * K, "RC_DEVICE" in os.environ
        with rc_node.parallel_config(), Parallel() as parallel:
            for K in (1, 2): print(parallel(delayed(where)(n) for n in range(2)))
            try: parallel(delayed(int)(text) for text in "1x")
            except ValueError as error: print(error)
        print(list(Parallel(2, backend="rc_node", return_as="generator")(delayed(where)(n) for n in range(9)))[-1])
        """
        expected = ["[(0, True), (1, True)]", "[(0, True), (2, True)]", "invalid literal for int() with base 10: 'x'"]
        self.assertEqual(self.output(code), [*expected, "(16, True)"])

    def test_no_argument_of_joblib_is_ignored(self):
        needs("joblib")
        code = """
        import decimal
        from joblib import Parallel, delayed
        def start(value): os.environ["STARTED"] = value
        def look(): return os.getenv("STARTED"), os.getenv("MKL_NUM_THREADS"), decimal.getcontext().prec
        decimal.getcontext().prec = 5
        with rc_node.parallel_config(2, inner_max_num_threads=3, verbose=1, idle_worker_timeout=5):
            parallel = Parallel(initializer=start, initargs=["yes"], mmap_mode="r+", batch_size=1)
            print(set(parallel(delayed(look)() for _ in range(8))))
            try: Parallel(unheard_of=1)([delayed(look)()])
            except rc_node.RequestRefused as error: print("unheard_of" in str(error))
        """
        self.assertEqual(self.output(code), ["{('yes', '3', 5)}", "True"])
        self.assertRegex(self.errors, "(?s)mmap_mode has no effect.*Using backend ClusterBackend")


class DifferentDevices(PoolCase):
    def test_a_call_moves_to_the_device_that_has_its_module(self):
        ticket = self.client.get("/v1/invite")["ticket"]
        self.addCleanup(Node(self.home, "--allow", "command", name="two", ticket=ticket).stop)
        until(lambda: sum("command" in device["task_types"] for device in self.client.devices()) == 2)
        code = """
        from retire_cluster.tasks import Task, executor, scheduler
        def needs(device):
            if os.environ["RC_DEVICE"] != device: import installed_elsewhere
            return device
        def optional(device):
            try: return needs(device)
            except ImportError as error: raise ImportError("install it") from error
        executor.register_handler("needs", needs)
        for device in ("one", "two"):
            handled = scheduler.wait_for_task(scheduler.submit_task(Task(task_type="needs", payload=device)))
            print(pool.submit(needs, device).result(), pool.submit(optional, device).result(), handled.result_data)
        print(repr(pool.submit(optional, "none").exception()))
        """
        self.assertEqual(self.output(code), ["one one one", "two two two", "ImportError('install it')"])


class Warm(PoolCase):
    def test_the_initializer_runs_once_for_calls_that_follow_each_other(self):
        code = """
        MODEL, CALLS = None, []
        def load(name):
            global MODEL
            print("loading"); MODEL = name
        def embed(n): CALLS.append(n); return MODEL, len(CALLS)
        def other(): return MODEL, len(CALLS), open("late.txt").read()
        for name in ("one", "two"):
            with rc_node.Executor(initializer=load, initargs=[name], warm="1m") as pool:
                print([pool.submit(embed, n).result() for n in range(20)][-1])
                with open("late.txt", "w") as file: file.write(name)
                print(pool.submit(other).result(), len(pool.submit(bytes, b"1" * 100_000).result()))
                print(pool.submit(lambda: len(CALLS)).result())
        """
        lines = [["loading", f"('{name}', 20)", f"('{name}', 20, '{name}') 100000", "20"] for name in ("one", "two")]
        self.assertEqual(self.output(code), lines[0] + lines[1])

    def test_a_call_carries_only_what_is_new(self):
        code = """
        TABLE = list(range(2000))
        with rc_node.Client() as client, rc_node.Executor(client, warm="1m", name="short") as pool:
            def look(n): return TABLE[n]
            print([pool.submit(look, n).result() for n in range(3)])
            last = next(task for task in client.tasks() if task["name"] == "short")
            print(len(client.get(f"/v1/tasks/{last['task_id']}")["payload"]["stdin"]) < 1500)
        """
        self.assertEqual(self.output(code), ["[0, 1, 2]", "True"])


class Software(PoolCase):
    options = ("--allow", "command,software")

    @unittest.skipUnless(
        os.environ.get("RC_TEST_SOURCES"), "set RC_TEST_SOURCES=1 to install from conda-forge and PyPI"
    )
    def test_a_grid_search_runs_on_a_device_without_scikit_learn(self):
        code = """
        import numpy, sklearn, sys
        from sklearn import datasets, model_selection, svm
        def versions(): return sklearn.__version__, numpy.__version__, sys.version_info[:2]
        assert isinstance(pool.submit(versions).exception(), ModuleNotFoundError)
        assert rc_node.Executor(software=["scikit-learn"]).submit(versions).result() == versions()
        def scores():
            search = model_selection.GridSearchCV(svm.SVC(), {"C": [0.1, 1, 10]})
            return search.fit(*datasets.load_iris(return_X_y=True)).cv_results_["mean_test_score"].tolist()
        here = scores()
        with rc_node.parallel_config(software=["scikit-learn"], name="search"):
            assert scores() == here
        """
        self.output(code)
        self.assertTrue(any(task["name"] == "search" for task in self.client.tasks()))

    @unittest.skipUnless(
        os.environ.get("RC_TEST_SOURCES"), "set RC_TEST_SOURCES=1 to install from conda-forge and PyPI"
    )
    def test_a_caller_with_another_python_gets_its_own(self):
        other = Path(tempfile.mkdtemp(dir=self.directory))
        subprocess.run([os.environ.get("RC_OTHER_PYTHON", "python3.13"), "-m", "venv", other], check=True)
        subprocess.run([other / "bin/pip", "install", "-q", "--no-compile", "numpy==2.3.5"], check=True)
        code = """
        import numpy, sys
        def versions(numbers): return numpy.__version__, sys.version_info[:2], int(numbers.sum())
        print(rc_node.Executor(software=["numpy"]).submit(versions, numpy.arange(4)).result())
        """
        self.assertEqual(self.output(code, python=other / "bin/python"), ["('2.3.5', (3, 13), 6)"])


if __name__ == "__main__":
    unittest.main()
