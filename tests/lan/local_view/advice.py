"""Uses `software=["local"]` from a virtual environment that only this host has, and that is not on PATH."""

import os
import sys

import only_here

import rc_node

BARN = {"only_devices": ["barn"]}


def where(number):
    return sys.executable, only_here.WORD * number, os.environ["PLANTED"]


def views(client, ids):
    return {entry for task in ids for entry in client.task(task)["payload"]["with"]}


with rc_node.Client() as client:
    done = client.run(
        ["sh", "-c", "tool; cat ~/db/a"],
        software=["local"],
        data=[os.path.expanduser("~/db")],
        requirements=BARN,
        text=True,
    )
    assert done.stdout == "tool\nAda\n", done

    task = {"task_type": "command", "payload": {"argv": ["tool"], "with": ["local"]}, "requirements": BARN}
    assert client.call(**task)["stdout"] == "tool\n"
    ids = client.submit_batch([task, task]).task_ids
    assert [client.result(each)["stdout"] for each in ids] == ["tool\n"] * 2
    assert len(views(client, ids)) == 1 and task["payload"]["with"] == ["local"]
    ids = client.submit_flow({"tasks": {"a": task}}).task_ids
    assert client.result(ids[0])["stdout"] == "tool\n"

    offers = os.path.expanduser("~/.local/share/rc-node/views")
    count = lambda: sum(name.endswith(".offer") for name in os.listdir(offers))  # noqa: E731
    before = count()
    with rc_node.Executor(client, software=["local"], requirements=BARN, max_tasks_per_child=1) as pool:
        assert list(pool.map(where, [1, 2])) == [(sys.executable, "a" * n, "word") for n in (1, 2)]
    assert count() == before + 1

    try:
        rc_node.Executor(client, software=["local", "numpy"])
    except ValueError as error:
        print(error)
