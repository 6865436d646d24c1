"""``snakemake --executor rc-node`` against its oracle, the local executor: the same files and the same exit code.

``RC_SNAKEMAKE_SEEDS=1-50`` chooses other generated workflows.
"""

import os
import random
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import suppress
from pathlib import Path
from unittest import mock

import rc_node
from support import PATIENCE, SOURCES, Node, environment, needs

needs("snakemake", "cloudpickle", "git")
HAS_SOURCES = bool(os.environ.get("RC_TEST_SOURCES"))
WORKFLOWS = Path(__file__).with_name("snakefiles")
WORKER = ("--allow", "command,software", "--max-concurrent-tasks", "2")
CLUSTER, LOCAL = ("--executor", "rc-node", "-j", "20"), ("--cores", "4")
NAMES = ["plain", "a b", "[x]*", "-n", "it's", "ü:é", "$HOME", ".hidden"]


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not (found := condition()):
        assert time.monotonic() < deadline, "it did not happen"
        time.sleep(0.1)
    return found


def tree(top):
    """Each entry with its mode, and its content or target."""
    entries = {}
    for path in top.rglob("*"):
        name = path.relative_to(top)
        if {".snakemake", "__pycache__"}.isdisjoint(name.parts) and name.parts[0] != ".git":
            content = os.readlink(path) if path.is_symlink() else path.is_file() and path.read_bytes()
            # A benchmark has its heading, and figures that vary.
            content = content.splitlines()[0] if path.suffix == ".bench" else content
            entries[str(name)] = (stat.filemode(path.lstat().st_mode), content)
    return entries


def generated(seed):
    """A workflow whose rules read some results of earlier ones. In every other one, a rule fails."""
    choose = random.Random(seed)
    made, targets, rules = [f"in/{name}.txt" for name in NAMES], [], []
    failing = choose.randrange(4, 10) if seed % 2 else None
    for number in range(10):
        inputs = choose.sample(made, choose.randint(1, 4))
        output = f"{choose.choice(['', 'out/', 'out/a b/'])}{number}{choose.choice(NAMES)}"
        flag = choose.choice(["str", "str", "temp", "protected", "directory", "touch"])
        read = "find -L {input:q} -type f | sort | xargs -d '\\n' cat | cksum"
        line = f"mkdir {{output:q}}; {read} >{{output:q}}/sum" if flag == "directory" else f"{read} >{{output:q}}"
        line += "; echo {rule} >{log:q}" + ("; false | true" if number == failing else "")
        action = f"run: shell({line!r})" if choose.random() < 0.2 and HAS_SOURCES else f"shell: {line!r}"
        extra = choose.choice(["threads: 1", "group: 'g'", "shadow: 'full'", "localrule: True", "retries: 1"])
        parts = [f"input: {inputs!r}", f"output: {flag}({output!r})", f"log: 'logs/{number}'", extra, action]
        rules.append("\n    ".join([f"rule r{number}:", *parts]))
        made.append(output)
        targets += [output] if flag != "temp" or number == failing else []
    return "\n".join([f"rule all:\n    input: {targets!r}", *rules, ""])


class Workflows(unittest.TestCase):
    """The device that runs Snakemake only downloads software. Of the two others, one lives three years in the past."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.home = Path(tempfile.mkdtemp(prefix="rc-py-"))
        cls.addClassCleanup(shutil.rmtree, cls.home, ignore_errors=True)
        cls.laptop = cls.node("laptop", "--allow", "software")
        cls.client = cls.laptop.client()
        cls.addClassCleanup(cls.client.close)
        cls.ticket = cls.client.get("/v1/invite")["ticket"]
        cls.worker("right")

        library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        with mock.patch.dict(os.environ, LD_PRELOAD=str(library), FAKETIME="-3y", FAKETIME_DONT_FAKE_MONOTONIC="1"):
            cls.worker("late")

    @classmethod
    def node(cls, name, *options, ticket=None):
        node = Node(cls.home, *options, name=name, ticket=ticket)
        cls.addClassCleanup(node.kill)
        return node

    @classmethod
    def worker(cls, name):
        node = cls.node(name, *WORKER, ticket=cls.ticket)
        until(lambda: any(it["name"] == name and it["task_types"] for it in cls.client.devices()))
        return node

    def project(self, snakefile, files=None):
        top = Path(tempfile.mkdtemp(dir=self.home))
        inputs = {f"in/{name}.txt": f"{name}\n" for name in NAMES}
        for name, text in {"Snakefile": snakefile, **inputs, **(files or {})}.items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_text(text)
        return top

    def start(self, top, *words, **variables):
        own = {"RC_NODE_PROGRAM": rc_node.program(), "RC_NODE_DATA_DIR": str(self.laptop.data), "GREETING": "a 'b'"}
        process = subprocess.Popen(
            [sys.executable, "-m", "snakemake", "--scheduler", "greedy", "--latency-wait", "0", *words],
            cwd=top,
            env={**environment(self.home), "PYTHONPATH": str(SOURCES), **own, **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.addCleanup(self.end, process)
        return process

    def end(self, process):
        if process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.communicate()

    def finish(self, process, code):
        # The first job that needs Snakemake downloads it.
        said = process.communicate(timeout=10 * PATIENCE)[0]
        self.assertEqual(process.returncode, code, said)
        return said

    def compare(self, top, *words, code=0, meanwhile=lambda: None, **variables):
        """Runs a workflow both ways, and returns what it printed on the cluster."""
        twin = shutil.copytree(top, tempfile.mkdtemp(dir=self.home), symlinks=True, dirs_exist_ok=True)
        local, cluster = self.start(twin, *LOCAL, *words), self.start(top, *CLUSTER, *words, **variables)
        meanwhile()
        self.finish(local, code)
        said = self.finish(cluster, code)
        ours, theirs = tree(top), tree(Path(twin))
        self.assertEqual(sorted(ours.items() - theirs.items()), sorted(theirs.items() - ours.items()), said)

        if code == 0:
            self.assertIn("Nothing to be done", self.finish(self.start(top, "-n", *LOCAL, *words), 0))
        return said

    def ran(self, rule):
        """The devices of a rule's tasks."""
        return [task["device"] for task in self.client.tasks(limit=1000) if task.get("name") == rule]

    def running(self):
        return list(self.client.tasks(status="running"))

    def test_shell_rules_and_their_files(self):
        files = {".gitignore": "*.txt\nout\n", "dir/.gitignore": "*\n", "dir/.git/HEAD": "1", "dir/a/b.txt": "2"}
        files.update({"tool.sh": "#!/bin/sh\necho tool\n", "journal": "old\n", "large.txt": "large" * 60_000})
        top = self.project((WORKFLOWS / "shell.smk").read_text(), files)
        subprocess.run(["git", "init", "-q"], cwd=top, check=True)
        (top / "tool.sh").chmod(0o755)
        (top / "dir/link").symlink_to("a/b.txt")
        (top / "linked").symlink_to("in")

        said = self.compare(top)
        self.assertIn("to stdout\n", said)
        self.assertIn("to stderr\n", said)
        self.assertEqual(self.ran("dated"), ["late"])
        self.assertEqual(self.ran("here") + self.ran("writes_pipe"), [])

        (top / "in/plain.txt").write_text("edited\n")
        self.compare(top)

    def test_hundreds_of_inputs_and_outputs_and_a_checkpoint(self):
        self.compare(self.project((WORKFLOWS / "many.smk").read_text()))

    @unittest.skipUnless(HAS_SOURCES, "set RC_TEST_SOURCES=1 to install from conda-forge and PyPI")
    def test_run_and_script_have_the_values_of_this_device(self):
        needs("micromamba", "jq")
        files = {
            "flow/Snakefile": (WORKFLOWS / "python.smk").read_text(),
            "flow/own.py": "def shout(text): return text.upper()\n",
            "flow/scripts/beside.py": "MARK = '!'\n",
            "flow/scripts/mark.py": "from beside import MARK\n"
            "print(snakemake.params, snakemake.config, MARK, file=open(snakemake.output[0], 'w'))\n",
            "flow/scripts/copy.sh": 'cp "${snakemake_input[0]}" "${snakemake_output[0]}"\n',
            "flow/jq.yaml": "channels: [conda-forge]\ndependencies: [jq]\n",
            "sheet.csv": "one,two\n",
        }
        self.compare(self.project("", files), "-s", "flow/Snakefile", "--config", "word=given")
        self.assertEqual([len(self.ran(rule)) for rule in ("gather", "marked", "measured")], [1, 1, 1])
        self.assertEqual(self.client.get("/v1/tasks/queried")["payload"]["with"], ["jq"])

        # The sources lie outside of the working directory, and a rule fails.
        files = {f"work/{name}" if name == "sheet.csv" else name: text for name, text in files.items()}
        top = self.project("", {**files, "work/in/plain.txt": "1"})
        words = ["marked", "raises", "--keep-going", "-s", "flow/Snakefile", "--directory", "work"]
        said = self.compare(top, *words, "--config", "word=given", code=1)
        line = files["flow/Snakefile"].splitlines().index("        1 / 0") + 1
        self.assertRegex(said, f"ZeroDivisionError in file .*Snakefile.*, line {line}:")

    def test_failures_leave_their_logs_and_no_outputs(self):
        top = self.project((WORKFLOWS / "failing.smk").read_text(), {"journal": "old\n"})
        said = self.compare(top, "--keep-going", code=1)
        self.assertIn("rule exits: rc-node exec ended with exit code 3", said)
        tried = [attempt["device"] for attempt in self.client.get("/v1/tasks/lacks")["attempts"]]
        self.assertEqual(set(tried), {"right", "late"})

    def test_generated_workflows(self):
        first, last = map(int, os.environ.get("RC_SNAKEMAKE_SEEDS", "1-2").split("-"))
        for seed in range(first, last + 1):
            with self.subTest(seed=seed):
                self.compare(self.project(generated(seed)), "--keep-going", code=seed % 2)

    def test_a_job_outlives_its_device(self):
        doomed = self.worker("doomed")

        def kill():
            until(lambda: [task["device"] for task in self.running()] == ["doomed"])
            self.client.request("POST", "/v1/peers/right/undrain")
            doomed.kill()

        self.client.request("POST", "/v1/peers/right/drain")
        snakefile = """
rule survives:
    input: "in/plain.txt"
    output: "out"
    resources: rc_node="--exclude-device late"
    shell: "cat {input} >>{output}; [ ${{RC_DEVICE:-here}} != doomed ] || sleep 600"
"""
        self.compare(self.project(snakefile), meanwhile=kill)
        self.assertEqual(self.ran("survives"), ["right"])

    def test_no_task_stays_open_after_ctrl_c(self):
        snakefile = """
rule all:
    input: expand("{n}.out", n=range(6))
rule sleeps:
    output: "{n}.out"
    shell: "sleep 600"
"""
        # A terminal signals the whole group, `kill -INT` only Snakemake.
        for count, send in [(6, os.killpg), (12, os.kill)]:
            process = self.start(self.project(snakefile), *CLUSTER)
            until(lambda count=count: len(self.ran("sleeps")) == count and self.running())
            send(process.pid, signal.SIGINT)
            self.finish(process, 1)
            tasks = [task for task in self.client.tasks(limit=1000) if task.get("name") == "sleeps"]
            # A task is `cancelling` until its device has confirmed the stop.
            self.assertLessEqual({task["status"] for task in tasks}, {"cancelling", "cancelled"})
            ends = [self.client.wait(task["task_id"], PATIENCE).status for task in tasks]
            self.assertEqual(ends, ["cancelled"] * count)

    def test_resources_become_requirements(self):
        snakefile = """
rule all:
    input: "wide", "plain"
rule wide:
    output: "wide"
    threads: 999
    resources: mem="64MB", runtime="1h"
    shell: "echo {threads} $RC_CORES >{output}"
rule plain:
    output: "plain"
    conda: "unused.yaml"
    shell: "touch {output}"
"""
        top = self.project(snakefile, {"unused.yaml": "channels: [bioconda]\ndependencies: [samtools]\n"})
        self.finish(self.start(top, "--executor", "rc-node", "-j", "999", "--default-resources", "software=''"), 0)
        cores = max(int(device["cpu_cores"] or 0) for device in self.client.devices())
        self.assertEqual((top / "wide").read_text(), f"{cores} {cores}\n")
        wide, plain = (self.client.get(f"/v1/tasks/{rule}")["requirements"] for rule in ("wide", "plain"))
        self.assertEqual((wide["cores"], wide["timeout_seconds"]), (cores, 3600))
        self.assertAlmostEqual(wide["min_memory_gb"], 64e6 / 2**30, places=2)
        self.assertNotIn("min_memory_gb", plain)

    def test_without_a_node_this_device_does_the_work(self):
        snakefile = """
rule all:
    input: expand("{n}.out", n=range(4))
rule alone:
    output: "{n}.out"
    shell: "echo {wildcards.n} >{output}"
"""
        self.compare(self.project(snakefile), RC_NODE_DATA_DIR=str(self.home / "alone"))

    def test_refusals_name_the_rule_before_anything_runs(self):
        top = self.project((WORKFLOWS / "refused.smk").read_text())
        reasons = {
            "absolute": "/etc/passwd is not a relative path",
            "above": "../above is not a relative path",
            "piped": "it has a pipe",
            "wrapped": "`wrapper:` is not supported",
            "introspects": "in `params:`",
        }
        for rule, reason in reasons.items():
            with self.subTest(rule):
                said = self.finish(self.start(top, rule, "harmless", *CLUSTER), 1)
                self.assertRegex(said, f"rule {rule}\\w* cannot run on another device: .*{reason}")
        self.assertEqual(self.ran("harmless"), [])

    def test_what_no_device_can_do_fails_with_the_name_of_the_rule(self):
        files = {"bio.yaml": "channels: [bioconda]\ndependencies: [samtools]\n"}
        top = self.project((WORKFLOWS / "refused.smk").read_text(), files)
        said = self.finish(self.start(top, "channel", "graphics", "late", "--keep-going", *CLUSTER), 1)
        self.assertRegex(said, "(?s)bioconda.*rule channel: rc-node exec ended with exit code 2")
        self.assertRegex(said, "(?s)GPU.*rule graphics: rc-node exec ended with exit code 125")
        self.assertIn("rule behind cannot run on another device: /etc/passwd", said)


if __name__ == "__main__":
    unittest.main()
