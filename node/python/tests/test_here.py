"""Names and dates of the results of ``here=True``. The oracle is ``rc-node exec --here``."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest

import rc_node
from support import PATIENCE, SOURCES, NodeCase, environment

RUN = "import rc_node, sys; rc_node.Client(start=False).run(sys.argv[1], here=True, capture_output=False, check=True)"
CALLERS = ['"$RC_NODE_PROGRAM" exec --here -- sh -c', f'"{sys.executable}" -c "{RUN}"']


class Here(NodeCase):
    def compare(self, script, expected, prefix=()):
        """Runs a script with each caller as its function ``run``."""
        env = {**environment(self.home), "PYTHONPATH": str(SOURCES), "RC_NODE_PROGRAM": rc_node.program()}
        env["RC_NODE_DATA_DIR"] = str(self.node.data)
        for caller in CALLERS:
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
                clock="faketime -m -f ${hours}h"; touch -d "$hours hour" before
                run 'sleep 0.1; touch b; sleep 0.1; touch a; sleep 0.1'; touch -d "$hours hour" after; ls -rt; rm *
            done"""
        self.compare(script, "before b a after " * 2)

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


if __name__ == "__main__":
    unittest.main()
