"""Handlers and chains of Retire-Cluster, in programs of their own, on two devices."""

import ast
import re
import unittest
from contextlib import ExitStack
from pathlib import Path

from support import cluster, run_script

START = """
import os, zipfile
from pathlib import Path
from retire_cluster.tasks import *

def on(device, task_type, payload=None, **fields):
    return Task(task_type, payload or {}, requirements=TaskRequirements(only_devices=[device]), **fields)

def run(*tasks, **options):
    ends = TaskChain(tasks, **options).execute(120).results
    print([end.result_data if end.success else end.error_message for end in ends])

executor.register_handler("do", lambda payload: eval(payload["code"], {"os": os, "Path": Path}))
def do(device, code, **fields):
    return on(device, "do", {"code": code}, **fields)
"""


def document(language, heading):
    text = Path(__file__).with_name("documents").joinpath(f"{language}.md").read_text("utf-8")
    return re.search(rf"{heading}\n\n```python\n(.*?)```", text, re.DOTALL).group(1)


class Chains(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        stack = ExitStack()
        cls.addClassCleanup(stack.close)
        cls.nodes = stack.enter_context(cluster(2, "--allow", "command"))

    def setUp(self):
        self.directory = self.nodes[0].home / self._testMethodName
        self.directory.mkdir()

    def results(self, code):
        # A home directory is not sent as a project.
        node = self.nodes[0]
        said = run_script(self.directory, START + code, RC_NODE_DATA_DIR=str(node.data), HOME=str(node.home))
        return ast.literal_eval(said)

    def test_the_english_handler_beside_the_documents_other_samples(self):
        # The script has a `result` of its own, like the handler.
        task = 'task_id = scheduler.submit_task(Task("my_custom_task", {"input": "cab"}))\n'
        task += "result = scheduler.wait_for_task(task_id)\n"
        code = f"process_data = sorted\n{document('en', 'Custom Task Types')}{task}{document('en', 'Get Task Result')}"
        said = run_script(self.directory, START + code, RC_NODE_DATA_DIR=str(self.nodes[0].data))
        self.assertEqual(said, "Result: {'output': ['a', 'b', 'c']}\n")

    def test_the_chinese_chain(self):
        handlers = """
def download(payload):
    with zipfile.ZipFile(payload["url"].rpartition("/")[2], "w") as archive:
        archive.writestr("data/数据.txt", "content")
executor.register_handler("download", download)
executor.register_handler("extract", lambda payload: zipfile.ZipFile(payload["archive"]).extractall())
executor.register_handler("process", lambda payload: [p.read_text() for p in Path(payload["input_dir"]).iterdir()])
"""
        printed = "print([end.error_message or end.result_data for end in chain_result.results])"
        self.assertEqual(self.results(handlers + document("zh", "并行处理") + printed), [None, None, ["content"]])
        self.assertEqual([path.name for path in self.directory.iterdir()], ["script.py"])

    def test_files_go_through_handlers_and_commands_on_different_devices(self):
        (self.directory / "kept.txt").write_text("project")
        (self.directory / "changed.txt").write_text("project")
        first = "[Path(name).write_text('first') for name in ('changed.txt', 'gone', '.hidden')], os.mkdir('empty')"
        command = "ls -A; printf '#!/bin/sh\\necho ran' > tool; chmod +x tool; rm gone"
        last = "[Path(n).read_text() for n in ('kept.txt', 'changed.txt', '.hidden')], os.popen('./tool').read()"
        last += ", os.path.exists('gone'), Path('listed').read_text().split()"
        ends = self.results(f"""os.chdir(os.path.dirname(__file__)); run(
            do("one", {first!r}, name="with.dots and spaces"),
            Task("echo"),
            on("node-1", "command", {{"command": {command!r} + " ; ls -A > listed"}}),
            do("one", "__import__('tempfile').mkstemp() and None"),
            do("node-1", {last!r}),
        )""")
        listed = [".hidden", "changed.txt", "empty", "listed", "tool"]
        self.assertEqual(ends[-1], (["project", "first", "first"], "ran\n", False, listed), ends)

    def test_many_files_and_long_results(self):
        write = "os.mkdir('a') or sum(Path(f'a/{n}').write_text('x') for n in range(200)) * 'first' * 200"
        ends = self.results(f"""run(
            do("one", {write!r}), do("node-1", "'second' * 20_000"), do("one", "len(os.listdir('a')) * 'third' * 200")
        )""")
        self.assertTrue(
            ends == ["first" * 40_000, "second" * 20_000, "third" * 40_000], [str(end)[:200] for end in ends]
        )

    def test_links_reach_the_next_step_unless_files_stay_behind(self):
        make = "os.mkdir('d') or os.symlink('x', 'd/link') or os.symlink('d', 'way')"
        steps = f"""do("one", {make!r}), do("one", "os.path.islink('way/link')")"""
        self.assertEqual(self.results(f"run({steps})"), [None, True])
        self.assertEqual(self.results(f"run({steps}, files=False)"), [None, False])

    def test_a_failed_step_ends_the_chain(self):
        ends = self.results("""run(do("one", "1 / 0"), do("one", "'ran'"))""")
        self.assertIn("ZeroDivisionError", ends[0])
        self.assertNotEqual(ends[1], "ran")


if __name__ == "__main__":
    unittest.main()
