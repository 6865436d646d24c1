"""Compares warm workers with a Dask actor: 200 embeddings with all-MiniLM-L6-v2 (ONNX), one after the other.

    pip install onnxruntime 'tokenizers>=1' huggingface_hub distributed
    PYTHONPATH=node/python:node/python/tests python node/python/benchmarks/warm.py [MODEL_DIRECTORY]

Three nodes and three Dask workers run on this machine, one system after the other. The nodes use this Python with its
packages, so the user of commands must be able to read it. Prints milliseconds for each call, and how often the model
was loaded. Fails if a vector differs from the one that this process computes, or if a warm model was loaded twice.
"""

import logging
import os
import shutil
import statistics
import sys
import tempfile
import time
import uuid
from functools import cache
from pathlib import Path

import numpy as np

NODES, CALLS, COLD_CALLS = 3, 200, 10
FILES = ("onnx/model.onnx", "tokenizer.json")
TEXTS = [f"Old phone number {number} still has work to do." for number in range(CALLS)]
model = None


class EmbeddingModel:
    def __init__(self, directory):
        import onnxruntime
        from tokenizers import Tokenizer

        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        self.session = onnxruntime.InferenceSession(f"{directory}/{FILES[0]}", options)
        self.tokenizer = Tokenizer.from_file(f"{directory}/{FILES[1]}").compile()
        self.load = uuid.uuid4().hex

    def embed(self, text):
        """Returns the vector, and the name of the load that computed it."""
        # The tokenizer pads each text with zeros, to 128 tokens.
        ids = np.array([[token for token in self.tokenizer.encode(text).ids if token]], dtype=np.int64)
        inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
        vector = self.session.run(None, inputs)[0][0].mean(axis=0)
        return vector / np.linalg.norm(vector), self.load


def load_model(directory):
    global model
    model = EmbeddingModel(directory)


def embed(text):
    return model.embed(text)


def measure(name, call, expected=None, count=CALLS):
    """Prints a row, and returns the vectors and the number of loads."""
    times, answers = [], []
    for text in TEXTS[:count]:
        start = time.perf_counter()
        answers.append(call(text))
        times.append((time.perf_counter() - start) * 1000)
    vectors, loads = np.array([vector for vector, _ in answers]), len({load for _, load in answers})
    if expected is not None:
        np.testing.assert_allclose(vectors, expected[:count], atol=1e-5)
    later = sorted(times[1:])
    row = "{:14}  calls {:3}  loads {:2}  first {:7.1f}  median {:6.1f}  p95 {:6.1f}"
    print(row.format(name, count, loads, times[0], statistics.median(later), later[len(later) * 95 // 100]), flush=True)
    return vectors, loads


def ours(directory, expected):
    import rc_node
    from support import cluster

    paths = {sys.prefix, sys.base_prefix} - {"/usr"}
    options = ["--allow", "command", *(word for path in paths for word in ("--software", path))]
    common = {"initializer": load_model, "initargs": (directory,), "data": [directory], "python": sys.executable}
    with cluster(NODES, *options) as nodes, nodes[0].client() as client:
        with rc_node.Executor(client, warm="5m", **common) as warm:
            _, loads = measure("rc-node, warm", lambda text: warm.submit(embed, text).result(), expected)
        with rc_node.Executor(client, **common) as cold:
            measure("rc-node, cold", lambda text: cold.submit(embed, text).result(), expected, COLD_CALLS)
    return loads


def dask(directory, expected):
    from distributed import Client, LocalCluster

    options = {"n_workers": NODES, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": None}
    with LocalCluster(silence_logs=logging.CRITICAL, **options) as cluster, Client(cluster) as client:
        # The first call waits for the model, as ours does.
        actor = cache(client.submit(EmbeddingModel, directory, actor=True).result)
        measure("Dask actor", lambda text: actor().embed(text).result(), expected)


def download(directory):
    from huggingface_hub import hf_hub_download

    for name in FILES:
        Path(directory, name).parent.mkdir(exist_ok=True)
        shutil.copyfile(hf_hub_download("Xenova/all-MiniLM-L6-v2", name), Path(directory, name))
    os.chmod(directory, 0o755)
    return directory


def main():
    with tempfile.TemporaryDirectory(prefix="rc-bench-") as temporary:
        directory = os.path.abspath(sys.argv[1]) if sys.argv[1:] else download(temporary)
        expected, _ = measure("this process", EmbeddingModel(directory).embed)
        loads = ours(directory, expected)
        dask(directory, expected)
    if loads != 1:
        sys.exit(f"the warm model was loaded {loads} times")


if __name__ == "__main__":
    main()
