"""No call destroys a file without a way back. test_oracle.py compares the files themselves with the standard pool's."""

import unittest

from test_pool import PoolCase


class WayBack(PoolCase):
    def backups(self):
        return sorted(path.read_text() for path in self.project.glob(".rc-node-backup/**/*~"))

    def test_content_that_a_call_has_not_seen_is_kept(self):
        code = """
        import shutil, tempfile
        from pathlib import Path
        def scratch(): Path("scratch").write_text("1"); Path("scratch").read_text(); os.remove("scratch")
        Path("scratch").write_text("scratch")
        def replace(n): Path("replaced").write_text(str(n)); Path(".hidden").write_text(str(n))
        def program(): os.system("echo 1 > program; echo 2 >> longer"); Path("program").read_text()
        def away(): shutil.move("away", tempfile.gettempdir())
        def seen(): Path("edited").write_text(Path("edited").read_text().upper()); os.rename("moved", "there")
        os.symlink("linked", ".hidden")
        for call in ([scratch], [replace, 1], [replace, 2], [program], [away], [seen], [shutil.rmtree, "run"]):
            pool.submit(*call).result()
        rc_node.Executor(backup=False).submit(os.remove, "unwanted").result()
        print(*sorted(name for name in os.listdir() if "." not in name))
        """
        kept = ["away", "linked", "program", "replaced", "run/deep/a", "scratch"]
        lines = self.output(code, {name: name for name in [*kept, "longer", "edited", "moved", "unwanted"]})
        self.assertEqual((lines, self.backups()), (["edited linked longer program replaced there"], kept))
        self.assertEqual(self.errors.count("the old one is"), len(kept))

    def test_undo_takes_back_all_calls_of_an_executor(self):
        code = """
        from pathlib import Path
        def edit(n):
            Path("edited").write_text(Path("edited").read_text() + str(n))
            with open("log", "a") as log: log.write("more\\n")
        def others(): os.makedirs("d/e"); os.rename("moved", "d/e/f"); os.remove("removed")
        for call in ([edit, 1], [edit, 2], [others]): pool.submit(*call).result()
        print(Path("edited").read_text(), *sorted(name for name in os.listdir() if "." not in name))
        """
        files = {name: name for name in ("edited", "log", "moved", "removed")}
        self.assertEqual(self.output(code, files), ["edited12 d edited log"])
        self.node.undo(self.project)
        self.assertEqual({it.name: it.read_text() for it in self.project.iterdir() if "." not in it.name}, files)

    def test_a_scratch_file_leaves_an_older_file_of_its_name(self):
        code = """
        from pathlib import Path
        def removed(name): Path(name).write_text("1"); os.remove(name)
        def renamed(name): Path(name).write_text("2"); os.replace(name, "out")
        for pool in (pool, rc_node.Executor(warm="5s")):
            for call in (removed, renamed, removed):
                for name in ("small", "large"): pool.submit(call, name).result()
            print(pool.submit(lambda: Path("small").read_text()).result(), os.path.getsize("large"), open("out").read())
        """
        lines = self.output(code, {"small": "mine", "large": 300_000})
        self.assertEqual((lines, self.backups()), (["mine 300000 2"] * 2, []))
        self.assertEqual(self.errors.count("stays as it was"), 2)

    def test_a_warm_process_gets_back_the_files_whose_names_a_call_has_used_for_scratch(self):
        code = """
        from pathlib import Path
        def scratch(names):
            for name in names: Path(name).write_text("1"); os.remove(name)
        def present(names): return sum(os.path.getsize(name) == 12_000 for name in names), os.environ["PROCESS"]
        def name_process(): os.environ["PROCESS"] = os.urandom(8).hex()
        names = [f"f{number}" for number in range(30)]
        pool = rc_node.Executor(warm="1m", initializer=name_process)
        processes = set()
        # The executor looks again at files that have only just changed.
        time.sleep(0.2)
        # The others are too many to travel as changes.
        for some in (names[:1], names[1:]):
            pool.submit(scratch, some).result()
            count, process = pool.submit(present, some).result()
            processes.add(process)
            print(count, len(processes))
        """
        self.assertEqual(self.output(code, {f"f{number}": 12_000 for number in range(30)}), ["1 1", "29 1"])

    def test_a_warm_process_lacks_the_results_that_the_caller_has_removed(self):
        code = """
        from pathlib import Path
        def render(turn):
            earlier = len(list(Path().glob("frame*")))
            for number in range(300): Path(f"frame-{turn}-{number}-" + "x" * 200).touch()
            return earlier
        pool = rc_node.Executor(warm="5s")
        # In the end, the names are too many to travel as changes.
        for turn in range(6):
            print(pool.submit(render, turn).result())
            for frame in Path().glob("frame*"): frame.unlink()
        """
        self.assertEqual(self.output(code), ["0"] * 6)

    def test_a_file_above_64_mib_is_a_file_to_every_program(self):
        code = """
        def kind(): return os.popen("stat -c '%F %a' big").read().strip(), [e.is_symlink() for e in os.scandir()]
        def change():
            with open("big", "r+b") as file: file.write(b"new")
        os.chmod("big", 0o640)
        print(*pool.submit(kind).result())
        limited = rc_node.Executor(sandbox={"max_file_size": "1MB"})
        print(limited.submit(lambda: len(open("big", "rb").read())).result() >> 20)
        pool = rc_node.Executor(data=["big"])
        print(pool.submit(os.access, "big", os.W_OK).result(), pool.submit(change).result(), open("big").read(3))
        """
        lines = self.output(code, {"big": 65 << 20})
        self.assertEqual(lines, ["regular file 640 [False, False]", "65", "False None new"])

    def test_a_directory_with_unsent_files_is_not_lost_in_silence(self):
        code = """pool.submit(os.system, "tar cf run.tar run 2>/dev/null; rm -rf run").result()"""
        self.output(code, {".gitignore": "*.key", "run/a.key": "ignored", "run/.env": "hidden"})
        self.assertEqual((self.backups(), (self.project / "run/.env").read_text()), (["ignored"], "hidden"))
        self.assertRegex(self.errors, "(?s)run without its hidden.*run, which stays here")

    def test_a_result_that_does_not_fit_leaves_the_old_files(self):
        code = """
        import resource
        def work():
            open("a").read(); os.remove("a")
            with open("b", "r+") as file: file.write("x" * 5000)
        resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))
        print(pool.submit(work).exception().strerror, *sorted(os.listdir()), open("b").read())
        """
        self.assertEqual(self.output(code, {"a": "a", "b": "old"}), ["File too large a b main.py old"])

    def test_named_data_is_a_real_and_current_directory(self):
        code = """
        def look(): return os.path.islink("set"), os.popen("find set -type f | xargs cat").read()
        pool = rc_node.Executor(data=["set", "set/deep/a"])
        print(*pool.submit(look).result())
        with open("set/deep/a", "w") as file: file.write("newer")
        print(*pool.submit(look).result())
        """
        self.assertEqual(self.output(code, {"set/deep/a": "old"}), ["False old", "False newer"])


if __name__ == "__main__":
    unittest.main()
