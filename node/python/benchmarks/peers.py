"""Measures dramatiq and Parsl, as far as they are installed, for `rc-bench cluster` and `commands`.

    pip install 'dramatiq[redis]' parsl        # dramatiq also needs the program redis-server
    python peers.py BATCH SEQUENTIAL [PROGRAM]

Each gets three workers, a batch of tasks, and then one task after the other. A task runs the program, if there is one,
and returns its argument. Prints a line of JSON for each system: its name, the tasks a second of the batch, and the
median of a single task in milliseconds.
"""

import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from importlib.util import find_spec
from pathlib import Path
from typing import Any

WORKERS = 3


def work(program: str) -> str:
    if program:
        # Parsl sends this function without its module.
        import subprocess

        subprocess.run([program], capture_output=True, check=True)
    return program


def measure(name: str, submit: Callable[[str], Any], result: Callable[[Any], str]) -> None:
    batch, sequential = map(int, sys.argv[1:3])
    program = "".join(sys.argv[3:])

    def seconds(count: int) -> float:
        start = time.perf_counter()
        sent = [submit(program) for _ in range(count)]
        assert all(result(task) == program for task in sent)
        return time.perf_counter() - start

    seconds(min(batch, 1000))
    print(json.dumps([name, batch / seconds(batch), statistics.median(seconds(1) for _ in range(sequential)) * 1000]))


def actor() -> Any:
    """Sets dramatiq up, here and in its workers."""
    import dramatiq
    from dramatiq.brokers.redis import RedisBroker
    from dramatiq.results import Results
    from dramatiq.results.backends import RedisBackend

    broker = RedisBroker(url=os.environ["RC_BENCH_REDIS"])
    broker.add_middleware(Results(backend=RedisBackend(client=broker.client)))
    dramatiq.set_broker(broker)
    return dramatiq.actor(work, store_results=True)


def with_dramatiq(home: str) -> None:
    socket = Path(home, "redis")
    os.environ["RC_BENCH_REDIS"] = f"unix://{socket}"
    redis = ["redis-server", "--port", "0", "--unixsocket", str(socket), "--save", ""]
    workers = [sys.executable, "-m", "dramatiq", "peers:actor", "--processes", str(WORKERS), "--skip-logging"]
    with ExitStack() as stack:
        for command in (redis, workers):
            process = stack.enter_context(subprocess.Popen(command, cwd=sys.path[0], stdout=subprocess.DEVNULL))
            stack.callback(process.terminate)
            while not socket.exists() and process.poll() is None:
                time.sleep(0.01)
        measure("dramatiq", actor().send, lambda message: message.get_result(block=True, timeout=60_000))


def with_parsl(home: str) -> None:
    from parsl import Config, load, python_app
    from parsl.executors import HighThroughputExecutor

    workers = HighThroughputExecutor(address="127.0.0.1", max_workers_per_node=WORKERS, cores_per_worker=0.1)
    with load(Config([workers], run_dir=home, initialize_logging=False)):
        measure("parsl", python_app(work), lambda future: future.result())


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="rc-bench-") as directory:
        if find_spec("dramatiq") and shutil.which("redis-server"):
            with_dramatiq(directory)
        if find_spec("parsl"):
            with_parsl(directory)
