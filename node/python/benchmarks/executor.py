"""Compares `Executor` with Dask and Parsl: many small calls, and calls of 100 ms, on three nodes with two slots each.

    pip install dask distributed parsl
    PYTHONPATH=node/python:node/python/tests python node/python/benchmarks/executor.py

All run on this machine, one after the other. Prints seconds: the first call, and then the best of three rounds.
"""

import math
import tempfile
import time

import calls
import rc_node
from support import cluster

NODES, SLOTS = 3, 2


def small(number):
    return number + 1


def nap(seconds):
    # Parsl sends the function without what is around it.
    import time

    time.sleep(seconds)
    return seconds


def measure(name, run):
    """`run` maps a function over numbers and returns a list."""
    start = time.perf_counter()
    assert run(small, range(1)) == [1]
    times = [time.perf_counter() - start]
    for function, numbers in ((small, range(2000)), (nap, [0.1] * 200), (calls.nap, [0.1] * 200)):
        rounds = []
        for _ in range(3):
            start = time.perf_counter()
            assert len(run(function, numbers)) == len(numbers)
            rounds.append(time.perf_counter() - start)
        times.append(min(rounds))
    # A call cannot be split between slots.
    ideal = math.ceil(200 / (NODES * SLOTS)) * 0.1
    row = "{:8}  first {:5.2f}  2000 small {:5.2f}  200 naps of this script {:.2f}, of a module {:.2f} ({:.2f} ideal)"
    print(row.format(name, *times, ideal))


def ours():
    options = ["--allow", "command", "--max-concurrent-tasks", str(SLOTS)]
    with cluster(NODES, *options) as nodes, nodes[0].client() as client, rc_node.Executor(client) as executor:
        measure("rc-node", lambda function, numbers: list(executor.map(function, numbers)))


def dask():
    from distributed import Client, LocalCluster

    options = {"n_workers": NODES, "threads_per_worker": SLOTS, "host": "127.0.0.1", "dashboard_address": None}
    with LocalCluster(**options) as cluster, Client(cluster) as client:
        # Without `pure`, Dask would return what it knows from the round before.
        measure("Dask", lambda function, numbers: client.gather(client.map(function, numbers, pure=False)))


def parsl():
    from parsl import Config, load, python_app
    from parsl.executors import HighThroughputExecutor

    with tempfile.TemporaryDirectory(prefix="rc-bench-") as home:
        # By default it has no more workers than cores, and writes a log that slows it down.
        workers = HighThroughputExecutor(address="127.0.0.1", max_workers_per_node=NODES * SLOTS, cores_per_worker=0.1)
        with load(Config([workers], run_dir=home, initialize_logging=False)):

            def run(function, numbers):
                app = python_app(function)
                return [future.result() for future in [app(number) for number in numbers]]

            measure("Parsl", run)


if __name__ == "__main__":
    for part in (ours, dask, parsl):
        try:
            part()
        except ImportError as error:
            print(f"{part.__name__}: {error}")
