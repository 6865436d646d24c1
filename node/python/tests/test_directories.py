"""Directories and data of commands, and what the cluster keeps of the files of a call."""

import asyncio
import os
import subprocess
import time
import unittest
from unittest import mock

import rc_node
from support import PATIENCE, Node, NodeCase

TREE = """
mkdir -p src/empty src/build; cd src; echo build > .gitignore; echo '*.tmp' > .rcignore; touch build/o a.tmp
echo 1 > größe; echo 2 > "$(printf '\\351')"; ln -s größe link; chmod 750 größe; touch -d @1241600000.000000005 größe
"""
LIST = r"find . -type f -printf '%p %m %T@\n' -o -printf '%p %y %l\n' | sort"


class Directories(NodeCase):
    def tree(self):
        root = self.directory / self.id()
        root.mkdir()
        subprocess.run(TREE, shell=True, cwd=root, check=True)
        (root / "model").write_text("m\n")
        return root

    def clients(self):
        """Ways to run a command: over the socket and over HTTP, without and with asyncio."""
        http = {"url": self.node.url, "data_dir": self.node.data}

        def sync(options):
            def run(*words, **named):
                with rc_node.Client(**options) as client:
                    return client.run(*words, **named)

            return run

        def aio(options):
            async def run(*words, **named):
                async with rc_node.AsyncClient(**options) as client:
                    return await client.run(*words, **named)

            return lambda *words, **named: asyncio.run(run(*words, **named))

        return [way(options) for way in (sync, aio) for options in ({"data_dir": self.node.data}, http)]

    def test_here_runs_in_a_copy_of_the_current_directory(self) -> None:
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.tree() / "src")
        line = "mv build/o moved; rmdir build; echo 1 > build; rm old; mkdir old .git; touch old/a .git/b"
        for run in self.clients():
            subprocess.run("rm -rf build old moved .rc-n*; mkdir build; echo o | tee old > build/o", shell=True)
            with self.assertLogs("rc_node") as logs:
                self.assertEqual(run(line + "; test ! -e a.tmp", here=True).returncode, 0)
            check = "test ! -e .git && cat moved build old/a .rc-node-backup/old.* .rc-node-backup/build/o.*"
            self.assertEqual(subprocess.check_output(check, shell=True), b"o\n1\no\no\n")
            self.assertRegex(str(logs.output), "left out: a.tmp.*changes in .git")

    def test_data_has_the_files_that_git_ignores(self):
        root = self.tree()
        for run in self.clients():
            self.assertEqual(run("ls src/build/; test ! -e src/a.tmp", data=[root / "src"]).stdout, b"o\n")

    def test_a_file_that_another_input_has_hidden_is_kept_aside(self):
        root = self.tree()
        make = "mkdir other; echo other > other/a; echo mine > src/a; echo own > b"
        subprocess.run(make, shell=True, cwd=root, check=True)
        files = {".": root, "src": root / "other", "b": b"given\n"}
        with self.assertLogs("rc_node"):
            self.clients()[0]("echo 1 >> src/a; echo 2 >> b", files=files, out=["src/a", "b"], out_dir=root)
        self.assertEqual([(root / name).read_text() for name in ("src/a", "b")], ["other\n1\n", "given\n2\n"])
        self.assertEqual(sorted(kept.read_text() for kept in root.glob("**/.rc-node-backup/*")), ["mine\n", "own\n"])

    def test_a_link_that_the_command_replaces_is_replaced_here(self):
        root = self.tree()
        self.clients()[0]("rm src/link; echo new > src/link", files=[root / "src"], out=["src/link"], out_dir=root)
        self.assertEqual([(root / "src" / name).read_text() for name in ("link", "größe")], ["new\n", "1\n"])

    def test_a_replaced_link_without_a_target_creates_no_target(self):
        root = self.tree()
        (root / "src/lost").symlink_to("../gone")
        self.clients()[0]("rm src/lost; echo new > src/lost", files=[root / "src"], out=["src/lost"], out_dir=root)
        self.assertEqual(((root / "src/lost").read_text(), (root / "gone").exists()), ("new\n", False))

    def test_a_directory_arrives_as_with_exec(self):
        root = self.tree()
        by_exec = self.node.command("exec", "--in", str(root / "src"))
        expected = subprocess.run([*by_exec, "--", "sh", "-c", f"cd src; {LIST}"], capture_output=True, check=True)
        self.assertIn(b"750 1241600000.000000005", expected.stdout)
        self.assertNotIn(b"a.tmp", expected.stdout)
        for run in self.clients():
            self.assertEqual(run(f"cd src; {LIST}", files=[root / "src"]).stdout, expected.stdout)
            done = run(
                "! stat -Lc %A model d/link | grep w && cat model d/link b",
                data={"model": root / "model", "d": root / "src", "b": b"b"},
            )
            self.assertEqual(done.text, "m\n1\nb")

    def test_results_replace_only_what_the_command_has_seen(self):
        src = self.tree() / "src"
        with self.assertLogs("rc_node"):
            (src / "a.tmp").write_text("unseen")
            self.client.run("echo 2 >> größe; echo new > a.tmp", files={".": src}, out=["**"], out_dir=src)
        self.assertEqual((src / "größe").read_text(), "1\n2\n")
        self.assertCountEqual([path.read_text() for path in src.glob(".rc-node-backup/*")], ["unseen"])
        self.node.undo(".")
        self.assertEqual([(src / name).read_text() for name in ("größe", "a.tmp")], ["1\n", "unseen"])

        def edit(_):
            (src / "größe").write_text("saved meanwhile")

        with self.assertRaises(rc_node.TaskFailed):
            self.client.run("echo; echo 3 >> größe", files={".": src}, out=["**"], out_dir=src, on_log=edit)
        self.assertEqual((src / "größe").read_text(), "saved meanwhile")

    def test_data_is_not_a_part_of_a_directory(self):
        root = self.tree()
        (root / "model").write_bytes(b"m" * 100_000)
        for run in self.clients():
            done = run("ls -lL model | grep ^-r--", files={".": root}, data=[root / "model"]).check()
            self.assertLess(self.client.task(done.result.task_id)["payload"]["in"][0]["bytes"], 100_000)

    def test_a_home_directory_needs_a_confirmation(self):
        root = self.tree()
        before = self.client.get("/v1/blobs")["used"]
        with mock.patch.dict(os.environ, HOME=str(root)):
            for run in self.clients():
                with self.assertRaises(rc_node.Error) as caught:
                    run("ls", files=[root])
                self.assertEqual(caught.exception.code, "confirmation_needed")
            self.assertLessEqual(self.client.get("/v1/blobs")["used"], before)
            self.assertEqual(self.client.run("cat model", files={".": root}, yes=True).text, "m\n")
        with self.assertRaises(FileNotFoundError):
            self.client.run("ls", data=[root / "missing"])

    def test_an_entry_serves_other_calls_and_a_key_survives_touch(self):
        root = self.tree()
        entry = self.client.put_path(root / "src")
        self.assertEqual(self.client.call("command", {"argv": ["cat", "src/link"], "in": [entry]})["stdout"], "1\n")
        first = self.client.run("ls", files=[root / "src"], idempotency_key="k")
        (root / "src/größe").touch()
        self.assertEqual(
            self.client.run("ls", files=[root / "src"], idempotency_key="k").result.task_id, first.result.task_id
        )


class Copies(NodeCase):
    def test_small_files_need_no_blobs(self):
        def blobs():
            return {blob["blob"] for blob in self.client.get("/v1/blobs")["blobs"]}

        before, files = blobs(), {"a": bytes(range(256)), "b": b""}
        done = self.client.run("cat a b a > twice", files=files, out=["twice"], out_dir=self.directory)
        self.assertEqual((self.directory / "twice").read_bytes(), files["a"] * 2)
        self.assertEqual(blobs() - before, set())
        self.assertNotIn("files_inline", done.result.value)
        kept = self.client.run("wc a > kept", files=files, out=["kept"], out_dir=self.directory, keep_files=True)
        self.assertEqual(blobs() - before, {kept.result.value["files"][0]["blob"]})

    def test_only_calls_for_later_copy_their_files(self):
        other = Node(self.home, name="two", ticket=self.client.get("/v1/invite")["ticket"])
        self.addCleanup(other.stop)
        with other.client() as second:
            while min(sum(bool(each["task_types"]) for each in one.devices()) for one in (self.client, second)) < 2:
                time.sleep(0.1)

            def large():
                return sum(blob["bytes"] >= 100_000 for blob in second.get("/v1/blobs")["blobs"])

            done = self.client.run("cat a a > b", files={"a": b"1" * 100_000}, out=["b"], out_dir=self.directory)
            self.client.call("command", {"argv": ["wc"], "stdin_blob": self.client.put_blob(b"2" * 100_000)})
            with rc_node.Executor(self.client) as executor:
                self.assertEqual(len(executor.submit(bytes, b"3" * 100_000).result(PATIENCE)), 100_000)
            self.assertEqual(large(), 0)
            subprocess.run(self.node.command("blob", "prune"), check=True, capture_output=True)
            kept = {blob["blob"] for blob in self.client.get("/v1/blobs")["blobs"]}
            self.assertNotIn(done.result.value["files"][0]["blob"], kept)
            self.client.run("true", files={"a": b"4" * 100_000}, keep_files=True)
            self.client.run("true", files={"a": b"5" * 100_000}, idempotency_key="k")
            self.assertEqual(large(), 2)

    def test_an_executor_repeats_a_call_whose_long_result_is_lost(self):
        lost = rc_node.RequestRefused("gone", code="blob_missing")
        fetches = mock.Mock(wraps=self.client.get_blob, side_effect=[lost, mock.DEFAULT])
        with mock.patch.object(self.client, "get_blob", fetches), rc_node.Executor(self.client) as executor:
            self.assertEqual(len(executor.submit(bytes, 100_000).result(PATIENCE)), 100_000)
        self.assertEqual(fetches.call_count, 2)


if __name__ == "__main__":
    unittest.main()
