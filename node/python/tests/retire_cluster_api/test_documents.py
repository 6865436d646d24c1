"""Runs every code block of Retire-Cluster's two documents as it is printed.

Each block starts with the names of `retire_cluster.tasks`. What the documents use without defining it is supplied here:
a function below adds it before its `yield`, and checks afterwards what the block has done.
"""

import ast
import asyncio
import inspect
import io
import json
import re
import sys
import threading
import time
import types
import unittest
import urllib.request
from contextlib import redirect_stdout
from pathlib import Path
from unittest import mock

import rc_node
import retire_cluster
from retire_cluster import tasks
from retire_cluster.tasks._hooks import HookDispatcher
from support import PATIENCE, NodeCase

DOCUMENTS = Path(__file__).with_name("documents")
# Task types that the documents use and do not define.
TYPES = [
    "process_file",
    "download",
    "extract",
    "process",
    "data_preprocessing",
    "model_training",
    "data_analysis",
    "file_processing",
]
SPECIAL = {}


def block(language, *headings):
    """Marks what is special about the blocks below these headings."""

    def mark(special):
        SPECIAL.update({(language, heading): special for heading in headings})
        return special

    return mark


def blocks():
    for path in sorted(DOCUMENTS.glob("*.md")):
        heading = ""
        for part in re.finditer(
            r"^#+ ([^\n]*)$|^```python\n(.*?)^```$", path.read_text("utf-8"), re.MULTILINE | re.DOTALL
        ):
            if part.group(1):
                heading = part.group(1)
            else:
                yield path.stem, heading, part.group(2)


def run(code, names):
    """Runs a block, which may `await`, and returns the value of its last line if that is an expression."""
    tree = ast.parse(code)
    if isinstance(tree.body[-1], ast.Expr):
        tree.body[-1] = ast.Assign([ast.Name("_last", ast.Store())], tree.body[-1].value)
    program = compile(ast.fix_missing_locations(tree), "<block>", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    waiting = eval(program, names)
    if inspect.iscoroutine(waiting):

        async def main():
            await waiting
            # The calls that were begun in the background.
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})

        asyncio.run(main())
    return names.get("_last")


class Documents(NodeCase):
    config = "".join(f'[handlers.{name}]\ncommand = ["cat"]\n' for name in TYPES)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        retire_cluster.scheduler.connect(cls.client)

    def check(self, language, heading, code):
        names = {name: getattr(tasks, name) for name in tasks.__all__}
        names["cluster_client"] = self.client
        special = SPECIAL.get((language, heading), lambda case, names: iter([None]))(self, names)
        next(special)
        said = io.StringIO()
        with redirect_stdout(said):
            value = run(names.pop("code", code), names)
        names["said"] = said.getvalue()
        self.assertIsNone(next(special, None))
        if isinstance(value, tasks.Task) and value.task_type not in ("http_request", "file_operation"):
            # The others need an owner's permission, and a server or a file.
            end = retire_cluster.scheduler.wait_for_task(retire_cluster.scheduler.submit_task(value), PATIENCE)
            self.assertEqual(end.status, "completed", end.error_message)

    def result(self, heading, task, before=""):
        """Runs a block as a program of its own, because it defines a class or function that other devices run. Returns
        the result of a task for it."""
        code = next(code for _, title, code in blocks() if title == heading)
        end = f"end = scheduler.wait_for_task(scheduler.submit_task({task}))"
        lines = ["from retire_cluster.tasks import *", before, code, end, "print(end.result_data or end.error_message)"]
        return ast.literal_eval(self.script("\n".join(lines)))


@block("zh", "1. 基本任务提交")
@block("en", "1. Basic Task Submission")
def submitted(case, names):
    yield
    case.assertEqual(names["scheduler"].wait_for_task(names["task_id"]).result_data, {"message": "Hello World!"})


@block("zh", "2. 有要求的任务")
@block("en", "2. Task with Requirements")
def with_requirements(case, names):
    yield
    requirements = names["compute_task"].request()["requirements"]
    case.assertEqual(requirements["min_memory_gb"], 8)
    # No device of the test may have so much; the node understands it, though.
    case.client.plan("python_eval", {"expression": "1"}, requirements=requirements)


@block("zh", "3. 移动设备专用任务")
@block("en", "3. Mobile-Specific Task")
def for_phones(case, names):
    yield
    plan = case.client.plan("system_info", requirements=names["mobile_task"].request()["requirements"])
    case.assertIsNone(plan.get("chosen"))


@block("zh", "自定义任务类型")
def own_class(case, names):
    expected = {"input": 20, "result": 6765, "algorithm": "recursive"}
    case.assertEqual(case.result("自定义任务类型", "fib_task"), expected)
    yield
    names["task_registry"].unregister("fibonacci")


@block("en", "Custom Task Types")
def own_function(case, names):
    # `process_data` is never defined.
    before = "def process_data(data):\n    return sorted(data)\n"
    result = case.result("Custom Task Types", "Task('my_custom_task', {'input': 'cab'})", before)
    case.assertEqual(result, {"output": ["a", "b", "c"]})
    yield
    names["task_registry"].unregister("my_custom_task")


@block("zh", "TaskRequirements 类")
def all_requirements(case, names):
    yield
    asked = names["requirements"].request()
    case.assertEqual(len(asked), 13)
    case.client.plan("echo", requirements=asked)


@block("zh", "智能调度算法")
def score(case, names):
    yield
    device = types.SimpleNamespace(
        cpu_usage=20, memory_total=8, memory_used=4, active_tasks=0, max_concurrent_tasks=5, network_latency=10
    )
    asked = types.SimpleNamespace(min_cpu_usage=0, min_memory_gb=2)
    case.assertAlmostEqual(names["calculate_device_score"](device, asked), 0.4 * 0.8 + 0.3 + 0.2 + 0.1 * 0.99)


@block("zh", "任务状态")
def states(case, names):
    yield
    task = case.client.submit("echo")
    case.client.wait(task)
    # Also the class that the block defines itself fits.
    case.assertEqual(names["scheduler"].get_task_status(task), names["TaskStatus"].COMPLETED)


@block("zh", "任务生命周期钩子")
def hooks(case, names):
    yield
    seen = []
    names["print"] = seen.append
    scheduler = tasks.TaskScheduler(case.client)
    # The thread that follows the events connects only after a task has ended.
    ended, follow = threading.Event(), HookDispatcher._follow
    with mock.patch.object(HookDispatcher, "_follow", lambda *args: ended.wait() and follow(*args)):
        scheduler.add_handler(names["TaskLifecycleHandler"]())
    good = scheduler.submit_task(tasks.Task("echo", 1))
    case.client.wait(good)
    ended.set()
    deadline = time.monotonic() + PATIENCE
    bad = scheduler.submit_task(tasks.Task("python_eval", {"expression": "1 / 0"}))
    while not (any("完成" in line for line in seen) and any("出错" in line for line in seen)):
        case.assertLess(time.monotonic(), deadline, seen)
        time.sleep(0.01)
    text = "\n".join(seen)
    for line in (f"任务 {good} 已提交", f"任务 {good} 调度到设备 one", f"任务 {good} 开始执行", f"任务 {bad} 出错"):
        case.assertIn(line, text)


@block("zh", "优先级队列")
def queue(case, names):
    names["task"] = tasks.Task("echo")
    yield
    case.assertIs(names["next_task"], names["task"])
    case.assertIsNone(names["queue"].dequeue())
    for priority in (4, 1, 3):
        names["queue"].enqueue(tasks.Task("echo", priority), priority=priority)
    case.assertEqual([names["queue"].dequeue().payload for _ in range(3)], [1, 3, 4])


@block("zh", "队列监控")
def queue_statistics(case, names):
    names["queue"] = tasks.TaskQueue()
    names["queue"].enqueue(tasks.Task("echo", priority=tasks.TaskPriority.HIGH))
    yield
    case.assertIn("队列大小: 1", names["said"])
    case.assertEqual((len(names["pending_tasks"]), names["running_tasks"]), (1, []))


@block("zh", "实时监控")
def monitor(case, names):
    # The block imports no `time`; here it sleeps for a moment instead of five seconds.
    names["time"] = types.SimpleNamespace(sleep=lambda _: time.sleep(0.01))
    yield
    running = case.client.submit("sleep", {"duration": 600})
    said = io.StringIO()
    with redirect_stdout(said):
        names["monitor_task_execution"](case.client.submit("sleep", {"duration": 0.1}))
        names["monitor_all_tasks"]()
    case.client.cancel(running)
    case.assertIn("状态: completed", said.getvalue())
    case.assertIn(f"任务 {running}: ", said.getvalue())


@block("zh", "性能指标")
def metrics(case, names):
    case.client.call("sleep", {"duration": 0.05})
    yield
    case.assertGreater(names["metrics"]["total_tasks"], 0)
    case.assertTrue(0 < names["metrics"]["success_rate"] <= 100)
    # In milliseconds, so more than the seconds would be.
    case.assertGreater(names["metrics"]["by_device"]["one"]["avg_response_time"], 0.1)
    case.assertIn("设备 one:", names["said"])


@block("zh", "错误分类")
def retries(case, names):
    yield
    task = tasks.Task("echo", retry_policy=names["retry_policy"])
    stored = case.client.task(names["scheduler"].submit_task(task))["retry"]
    case.assertEqual((stored["max_retries"], stored["base_delay"]), (3, 2.0))
    case.assertEqual(stored["retry_on"], ["network_error", "timeout_error", "resource_exhausted"])


@block("zh", "故障转移")
def failover(case, names):
    # These names are never defined.
    failed, later = [], []
    names["retry_policy"] = tasks.RetryPolicy(max_retries=3, retryable_errors=[tasks.TaskError.NETWORK_ERROR])
    names["mark_task_failed"] = lambda task_id, reason: failed.append((task_id, reason))
    names["mark_task_permanently_failed"] = lambda task_id: failed.append((task_id, "for good"))
    names["calculate_backoff_delay"] = lambda count: 2.0**count
    names["schedule_retry"] = lambda task, delay: later.append((task.id, delay))
    yield
    handler, task = names["FailoverHandler"](), tasks.Task("echo")
    handler.on_device_failure("one", [task])
    case.assertEqual(failed, [(task.id, "device_failure")])
    (new,) = case.client.tasks("pending")
    case.assertEqual(case.client.task(new["task_id"])["requirements"]["exclude_devices"], ["one"])
    case.client.cancel(new["task_id"])
    handler.on_task_failure(task, tasks.TaskResult(task.id, "failed", error_type="network_error"))
    handler.on_task_failure(task, tasks.TaskResult(task.id, "failed", error_type="task_error"))
    case.assertEqual((later, failed[1:]), ([(task.id, 1.0)], [(task.id, "for good")]))


@block("zh", "任务批次")
def batch(case, names):
    yield
    case.assertIn("/1000 任务完成", names["said"])
    view = case.client.batch(names["batch_id"], tasks="none")
    case.assertEqual((view["name"], view["description"]), ("数据处理批次", "处理1000个数据文件"))
    case.client.cancel_batch(names["batch_id"])


@block("zh", "并行处理")
def parallel(case, names):
    yield
    case.assertEqual([result.result_data["url"][-5:] for result in names["results"]], ["file1", "file2", "file3"])
    chain = names["chain_result"]
    case.assertTrue(chain.success)
    case.assertEqual(chain.result_data, {"input_dir": "data/"})
    ends = [case.client.status(result.task_id).raw for result in chain.results]
    case.assertLessEqual(ends[0]["finished_at"], ends[1]["started_at"])


@block("zh", "任务模板")
def template(case, names):
    yield
    view = case.client.batch(names["workflow_id"], tasks="all")
    case.assertEqual((view["name"], view["total"]), ("机器学习训练", 2))
    second = case.client.task(view["tasks"][1]["task_id"])
    case.assertEqual(second["payload"]["hyperparameters"], {"n_estimators": 100})
    case.assertEqual(second["after"], [view["tasks"][0]["task_id"]])
    case.client.cancel_batch(names["workflow_id"])
    with case.assertRaises(ValueError):
        names["template"].instantiate({})


@block("zh", "沙盒执行")
def sandbox(case, names):
    yield
    task = names["scheduler"].submit_task(names["sandboxed_task"])
    case.assertEqual(case.client.task(task)["extra"]["sandbox"]["max_execution_time"], 300)
    case.client.cancel(task)


@block("zh", "权限控制")
def permissions(case, names):
    yield
    task = names["scheduler"].submit_task(names["task"])
    case.assertEqual(case.client.task(task)["required_permissions"], ["read_files", "write_files"])
    case.client.cancel(task)


@block("en", "Check Task Status", "Get Task Result")
def asked(case, names):
    names["task_id"] = case.client.submit("echo", "hi")
    case.client.wait(names["task_id"])
    yield
    case.assertIn(names["said"], ("Task status: completed\n", "Result: hi\n"))


@block("en", "Get Cluster Statistics", "Monitor device status")
def statistics(case, names):
    yield
    case.assertRegex(names["said"], r"Online devices: 1\nQueue size: \d+\n|^one: \{")


@block("en", "Check queue statistics")
def queue_printed(case, names):
    # The document does not say where `task_queue` comes from.
    names["task_queue"] = tasks.TaskQueue()
    yield
    case.assertIn("'total_tasks': 0", names["said"])


@block("en", "Temporal Integration")
def temporal(case, names):
    # No server runs here, so the library's client is a stand-in.
    server = mock.Mock(start_workflow=mock.AsyncMock())
    client = types.ModuleType("temporalio.client")
    client.Client = mock.Mock(connect=mock.AsyncMock(return_value=server))
    with mock.patch.dict(sys.modules, {"temporalio": types.ModuleType("temporalio"), "temporalio.client": client}):
        yield
    client.Client.connect.assert_awaited_once_with("localhost:7233", namespace="default")
    (started,) = server.start_workflow.await_args_list
    case.assertEqual(started.kwargs["args"], ["data_processing", {"input": "data"}])
    case.assertEqual(started.kwargs["id"], names["workflow_id"])


@block("en", "Celery Integration")
def celery(case, names):
    # No broker runs here, so the library is a stand-in.
    module = types.ModuleType("celery")
    module.Celery = mock.Mock()
    module.Celery.return_value.send_task.return_value.id = "one"
    with mock.patch.dict(sys.modules, {"celery": module}):
        yield
    case.assertEqual(module.Celery.call_args.kwargs["broker"], "redis://localhost:6379")
    case.assertEqual(names["task_id"], "one")
    run = module.Celery.return_value.task.call_args.args[0]
    case.assertEqual(run("echo", {"dataset": "data.csv"}), {"dataset": "data.csv"})


@block("en", "HTTP API Bridge")
def bridge(case, names):
    # Port 8081 may be in use where the test runs.
    with mock.patch("retire_cluster.tasks.integrations.SimpleTaskBridge.port", 0):
        yield
    server = names["bridge"]._server
    url = f"http://localhost:{server.server_address[1]}/tasks"

    def ask(path="", data=None, **headers):
        return json.load(urllib.request.urlopen(urllib.request.Request(url + path, data, headers)))

    # The request of the block's `curl`.
    sent = ask("", b'{"task_type": "echo", "payload": {"message": "Hello"}}', **{"Content-Type": "application/json"})
    case.client.wait(sent["task_id"])
    case.assertEqual(ask("/" + sent["task_id"])["result"], {"message": "Hello"})
    with case.assertRaises(urllib.error.HTTPError) as refused:
        ask("", b"{}", Origin="http://example.org")
    case.assertEqual(refused.exception.code, 403)
    refused.exception.close()
    names["bridge"].stop()


def _add_tests():
    for number, (language, heading, code) in enumerate(blocks()):

        def test(self, language=language, heading=heading, code=code):
            self.check(language, heading, code)

        test.__doc__ = heading
        setattr(Documents, f"test_{language}_{number:02}", test)


_add_tests()


class Names(unittest.TestCase):
    def test_all_documented_names_exist(self):
        wanted = [
            "Task",
            "TaskRequirements",
            "TaskPriority",
            "TaskStatus",
            "TaskQueue",
            "TaskExecutor",
            "TaskBatch",
            "ParallelTaskGroup",
            "TaskChain",
            "TaskTemplate",
            "RetryPolicy",
            "SandboxConfig",
            "TaskPermissions",
            "TaskLifecycleHandler",
            "FailoverHandler",
            "BaseTaskHandler",
            "task_registry",
            "scheduler",
            "get_task_status",
            "get_active_tasks",
            "get_task_metrics",
            "get_batch_progress",
            "executor",
        ]
        self.assertEqual([name for name in wanted if not hasattr(retire_cluster, name)], [])
        self.assertTrue(issubclass(rc_node.StillRunning, TimeoutError))


if __name__ == "__main__":
    unittest.main()
