"""A tour of Retire-Cluster's task framework on rc-node: a handler, hooks, requirements, priorities, a batch, a chain
and the HTTP bridge. It needs the program rc-node, and starts a temporary node of its own.

PYTHONPATH=node/python python3 examples/task_execution_example.py
"""

import json
import tempfile
import threading
import urllib.request
from pathlib import Path
from typing import Any

import rc_node
from retire_cluster.tasks import (
    Task,
    TaskBatch,
    TaskChain,
    TaskLifecycleHandler,
    TaskPriority,
    TaskRequirements,
    TaskResult,
    executor,
    get_batch_progress,
    scheduler,
)
from retire_cluster.tasks.integrations import SimpleTaskBridge


def count_words(payload: dict[str, str]) -> int:
    return len(payload["text"].split())


def write_poem(payload: dict[str, str]) -> None:
    Path("poem.txt").write_text(payload["text"])


def shout_poem(payload: object) -> str:
    return Path("poem.txt").read_text().upper()


class PrintingHooks(TaskLifecycleHandler):
    """Prints the events of the task named `watched`."""

    def __init__(self) -> None:
        self.has_completed = threading.Event()

    def on_submit(self, task: Task) -> None:
        if task.name == "watched":
            print("hook: submitted")

    def on_start(self, task: Task) -> None:
        if task.name == "watched":
            print("hook: started")

    def on_complete(self, task: Task, result: TaskResult) -> None:
        if task.name == "watched":
            print("hook: completed with", result.result_data)
            self.has_completed.set()


def run(task: Task) -> Any:
    result = scheduler.wait_for_task(scheduler.submit_task(task))
    if not result.success:
        raise SystemExit(f"{task.task_type} has failed: {result.error_message}")
    return result.result_data


def show_handler() -> None:
    # The function travels with each task. To offer it to other programs, too, see handlers/worker.py.
    executor.register_handler("count_words", count_words)
    print("handler:", run(Task(task_type="count_words", payload={"text": "old phones still work"})), "words")


def show_hooks() -> None:
    hooks = PrintingHooks()
    scheduler.add_handler(hooks)
    run(Task(task_type="echo", payload={"message": "Hello"}, name="watched"))
    hooks.has_completed.wait()


def show_requirements() -> None:
    modest = TaskRequirements(min_cpu_cores=1, min_memory_gb=0.1, timeout_seconds=60)
    value = run(Task(task_type="python_eval", payload={"expression": "2**32"}, requirements=modest))
    print("requirements: one core is enough for", value["result"])

    task_id = scheduler.submit_task(Task(task_type="echo", requirements=TaskRequirements(min_cpu_cores=4000)))
    print("requirements: a task for 4000 cores stays", scheduler.get_task_status(task_id).value)
    scheduler.cancel_task(task_id)


def show_priorities(client: rc_node.Client) -> None:
    # Each of these tasks needs the device for itself, so they start one after the other.
    alone = TaskRequirements(exclusive=True)
    batch = TaskBatch("priorities")
    for priority in (TaskPriority.LOW, TaskPriority.NORMAL, TaskPriority.URGENT):
        task = Task("sleep", {"duration": 0.1}, priority=priority, requirements=alone, name=priority.name.lower())
        batch.add_task(task)
    scheduler.submit_batch(batch)

    started = sorted(batch.tasks, key=lambda task: client.wait(task.id).raw["started_at"])
    print("priorities: submitted low first, started", ", ".join(str(task.name) for task in started))


def show_batch() -> None:
    batch = TaskBatch("squares")
    for number in range(1, 6):
        batch.add_task(Task(task_type="python_eval", payload={"expression": f"{number} ** 2"}))
    batch_id = scheduler.submit_batch(batch)

    squares = [result.result_data["result"] for result in scheduler.wait_all([task.id for task in batch.tasks])]
    progress = get_batch_progress(batch_id)
    print(f"batch: {progress.completed} of {progress.total} completed,", squares)


def show_chain() -> None:
    executor.register_handler("write_poem", write_poem)
    executor.register_handler("shout_poem", shout_poem)
    # The second step finds the file of the first, on whichever device it runs.
    chain = TaskChain([Task(task_type="write_poem", payload={"text": "roses are red"}), Task(task_type="shout_poem")])
    print("chain:", chain.execute().result_data)


def show_bridge(client: rc_node.Client) -> None:
    bridge = SimpleTaskBridge(client)
    url = f"http://127.0.0.1:{bridge.start_http_bridge(port=0)}/tasks"
    # Without this, urllib would send the requests through a proxy that the environment names.
    http = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    body = json.dumps({"task_type": "count_words", "payload": {"text": "sent over HTTP"}}).encode()
    with http.open(urllib.request.Request(url, body, {"Content-Type": "application/json"})) as answer:
        task_id = json.load(answer)["task_id"]
    scheduler.wait_for_task(task_id)

    with http.open(f"{url}/{task_id}") as answer:
        print("bridge:", json.load(answer)["result"], "words")
    bridge.stop()


def main() -> None:
    with tempfile.TemporaryDirectory() as data_dir, rc_node.Client(data_dir=data_dir) as client:
        scheduler.connect(client)
        show_handler()
        show_requirements()
        show_priorities(client)
        show_batch()
        show_chain()
        show_bridge(client)
        show_hooks()


if __name__ == "__main__":
    main()
