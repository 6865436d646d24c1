"""The results of ``here=True``. The oracle is ``rc-node exec --here``."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import rc_node
from rc_node import _here
from support import PATIENCE, SOURCES, NodeCase, environment

RUN = "import rc_node, sys; rc_node.Client(start=False).run(sys.argv[1], here=True, capture_output=False, check=True)"
CALLERS = ['"$RC_NODE_PROGRAM" exec --here -- sh -c', f'"{sys.executable}" -c "{RUN}"']

# The package writes the results of such a client itself.
OVER_HTTP = CALLERS[1].replace("start=False", "url='$URL'")

# The `faketime` program fails if an earlier process with its id has left a semaphore behind.
WRONG_CLOCK = "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1"


class Here(NodeCase):
    def compare(self, script, expected, prefix=(), callers=(*CALLERS, OVER_HTTP)):
        """Runs a script with each caller as its function ``run``."""
        env = {**environment(self.home), "PYTHONPATH": str(SOURCES), "RC_NODE_PROGRAM": rc_node.program()}
        env["RC_NODE_DATA_DIR"] = str(self.node.data)
        env["URL"] = self.node.url
        env["WRONG_CLOCK"] = WRONG_CLOCK
        for caller in callers:
            argv = [*prefix, "sh", "-ec", f'run() {{ $clock {caller} "$1"; }}; {script}']
            folder = tempfile.mkdtemp(dir=self.directory)
            done = subprocess.run(argv, cwd=folder, env=env, capture_output=True, text=True, timeout=PATIENCE)
            self.assertEqual((done.returncode, done.stdout.split()), (0, expected.split()), f"{caller}\n{done.stderr}")

    def test_results_keep_the_dates_that_the_command_wrote(self):
        script = """there=$(run 'sleep 0.1; touch b; sleep 0.1; touch a; touch -d @5 old; stat -c %y a b')
            test "$there" = "$(stat -c %y a b)"; stat -c %Y old"""
        self.compare(script, "5")

    @unittest.skipUnless(shutil.which("faketime"), "needs faketime")
    def test_dates_are_corrected_for_the_clock(self):
        script = """export NO_FAKE_STAT=1 DONT_FAKE_MONOTONIC=1
            for hours in +1 -1; do
                clock="env $WRONG_CLOCK FAKETIME=${hours}h"; touch -d "$hours hour" before
                run 'sleep 0.1; touch b; sleep 0.1; touch a; sleep 0.1'; touch -d "$hours hour" after; ls -rt; rm *
            done"""
        self.compare(script, "before b a after " * 2)

    @unittest.skipUnless(shutil.which("faketime"), "needs faketime")
    def test_a_device_with_a_lagging_clock_gets_no_files_from_its_future(self):
        script = """export NO_FAKE_STAT=1 DONT_FAKE_MONOTONIC=1; clock="env $WRONG_CLOCK FAKETIME=+1h"
            run 'touch b'; touch -d '1 hour' a; run 'sleep 1; touch c; ls -rt'"""
        self.compare(script, "b a c", callers=CALLERS)

    def test_a_stand_in_does_not_replace_an_ignored_file(self):
        script = "echo .env > .rcignore; echo real > .env; run 'echo x > .env' || echo refused; cat .env"
        self.compare(script, "refused real", callers=CALLERS)

    def test_a_second_build_arrives_and_can_be_undone(self):
        script = """for n in 1 2; do run "mkdir -p target; touch target/CACHEDIR.TAG; echo $n > target/a"; done
            cat target/a; "$RC_NODE_PROGRAM" undo >&2; cat target/a"""
        self.compare(script, "2 1", callers=CALLERS)

    def test_an_edit_during_the_run_is_newer_than_the_results(self):
        self.compare("touch in; run 'echo; sleep 3; cp in out' | (read line; echo 2 > in; cat); ls -rt", "out in")

    @unittest.skipUnless(os.access("/dev/fuse", os.W_OK) and os.geteuid() == 0, "needs root and FUSE")
    @unittest.skipUnless(shutil.which("mkfs.exfat") and shutil.which("mount.exfat-fuse"), "needs exFAT")
    def test_names_are_compared_as_the_disk_does(self):
        # For a second, FUSE remembers each spelling as a file of its own.
        script = """truncate -s 16M img; mkfs.exfat img >&2; mkdir disk; mount -t exfat-fuse -o loop img disk >&2
            trap 'cd ..; umount -l disk' EXIT; cd disk; mkdir Docs Empty; echo 1 | tee Rows > Docs/a
            run 'mkdir docs; echo 2 | tee rows > docs/a' || echo refused; sleep 2
            cat Rows Docs/a .rc-node-backup/rows.*
            run 'mv Docs docs; mv Empty empty'; sleep 2; echo * */*
            run 'echo 1 > n; echo 2 > N' || echo refused"""
        self.compare(script, "refused 1 1 2 Rows docs empty docs/a refused", ["env", "LC_ALL=C", "unshare", "--mount"])


class Interface(NodeCase):
    """Callers see the same values and exceptions with either writer."""

    def setUp(self):
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(tempfile.mkdtemp(dir=self.directory))

    def test_files_in_an_archive_are_listed(self):
        done = self.client.run("touch $(seq 300); ln -s 1 link; exit 3", here=True)
        self.assertIn("files_archive", done.result.value)
        self.assertEqual((done.returncode, sorted(map(int, done.files))), (3, list(range(1, 301))))
        self.assertEqual(len(os.listdir()), 301)

    def test_kept_files_come_back_again(self):
        for fields in ({"keep_files": True}, {"idempotency_key": "k"}, {"idempotency_key": "k"}):
            done = self.client.run("head -c 300000 /dev/urandom > a", here=True, **fields)
            self.assertEqual(self.client.get_blob(done.result.value["files"][0]["blob"]), Path("a").read_bytes())
            os.remove("a")

    def test_a_conflict_raises(self):
        Path("a").write_text("sent")
        with self.assertRaisesRegex(rc_node.TaskFailed, "changed here") as caught:
            self.client.run("echo; echo new > a", here=True, on_log=lambda _: Path("a").write_text("edit"))
        self.assertEqual((caught.exception.code, Path("a").read_text()), ("files_missing", "edit"))

    def test_a_failure_of_the_program_has_the_code_of_its_cause(self):
        with mock.patch.object(_here, "run_program", return_value=(None, "no room")):
            with self.assertRaisesRegex(rc_node.TaskFailed, "no room"):
                self.client.run("echo 1 > a; seq 99999 > b", here=True)
            lost = rc_node.RequestRefused("lost", code="blob_missing")
            with mock.patch.object(rc_node.AsyncClient, "get_blob", side_effect=lost), self.assertRaises(type(lost)):
                self.client.run("echo 1 > a; seq 99999 > b", here=True)

    def test_nothing_is_removed_in_another_directory(self):
        Path("a").write_text("1")
        other = shutil.copytree(".", self.directory / "other")
        self.client.run("mv a b", here=True, out_dir=other)
        self.assertEqual((os.listdir(), sorted(os.listdir(other))), (["a"], ["a", "b"]))


if __name__ == "__main__":
    unittest.main()
