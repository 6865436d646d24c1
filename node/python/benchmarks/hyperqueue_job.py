"""Measures one job of HyperQueue, for `rc-bench commands`.

    pip install hyperqueue==0.27.0
    python hyperqueue_job.py PROGRAM [ARGUMENT...] <INPUTS

Runs the program once for each line of the input, which becomes its last argument, on three workers with one core each.
Prints the seconds of the job. They include neither the start of the cluster nor a warm-up.

The server listens on all addresses, so `rc-bench` starts this script in a network namespace.
"""

import os
import sys
import tempfile
import time

from hyperqueue import Client, Job
from hyperqueue.cluster import LocalCluster, WorkerConfig

WORKERS = 3
WARM_UP_TASKS = 1000


def seconds(client: Client, commands: list[list[str]], end_mark: str) -> float:
    start = time.time()
    job = Job(default_workdir=os.getcwd())
    tasks = [job.program(command, stdout=None, stderr=None) for command in commands]
    # The client looks at its job only once a second, so a last task notes the time of the end.
    job.program(["touch", end_mark], stdout=None, stderr=None, deps=tasks)

    # A failed task raises an exception.
    client.wait_for_jobs([client.submit(job)])
    return os.path.getmtime(end_mark) - start


def main() -> None:
    commands = [[*sys.argv[1:], line] for line in sys.stdin.read().splitlines()]

    with tempfile.TemporaryDirectory(prefix="rc-bench-") as directory, LocalCluster(directory) as cluster:
        for _ in range(WORKERS):
            cluster.start_worker(WorkerConfig(cores=1))
        client = cluster.client()
        end_mark = os.path.join(directory, "end")

        seconds(client, [["/bin/true"]] * min(len(commands), WARM_UP_TASKS), end_mark)
        print(seconds(client, commands, end_mark))


if __name__ == "__main__":
    main()
