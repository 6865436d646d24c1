"""The example for Kafka, with the cluster that is built into librdkafka. It speaks Kafka's protocol on loopback."""

import hashlib
import random
import signal
import subprocess
import sys
import time
import unittest

from support import PATIENCE, SOURCES, NodeCase, environment, needs

needs("confluent_kafka")

from confluent_kafka import Consumer, Producer, TopicPartition  # noqa: E402

EXAMPLE = SOURCES.parents[1] / "examples/kafka/consume.py"
# Runs the example, which gets SIGKILL before or after its n-th submit. Before the first kind, Kafka gets all offsets
# that the example has released, as it would from the timer. The group waits less long for a dead member.
KILLED = """
import os, runpy, sys, confluent_kafka, rc_node
when, left = sys.argv.pop(1), int(sys.argv.pop(1))
real_consumer, real_submit, consumers = confluent_kafka.Consumer, rc_node.Client.submit, []
def consumer(settings):
    quick = {"session.timeout.ms": 3000, "heartbeat.interval.ms": 300, "enable.metrics.push": False}
    commits = {"auto.commit.interval.ms": 100} if when == "never" else {"enable.auto.commit": False}
    consumers.append(real_consumer({**settings, **quick, **commits}))
    return consumers[0]
def submit(*args, **fields):
    global left
    left -= 1
    if left == 0 and when == "before":
        consumers[0].commit(asynchronous=False)
        os.kill(os.getpid(), 9)
    task = real_submit(*args, **fields)
    if left == 0 and when == "after":
        os.kill(os.getpid(), 9)
    return task
confluent_kafka.Consumer, rc_node.Client.submit = consumer, submit
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""


class Kafka(NodeCase):
    def test_the_example_is_short(self):
        self.assertLessEqual(len(EXAMPLE.read_text("utf-8").splitlines()), 40)

    def test_each_message_is_one_task_across_crashes(self):
        producer = Producer({"test.mock.num.brokers": 1, "enable.metrics.push": False, "log_level": 3})
        # The cluster lives in the producer, and must outlast its clients.
        self.addCleanup(producer.flush, 0)
        (broker,) = producer.list_topics(timeout=PATIENCE).brokers.values()
        address, chance = f"{broker.host}:{broker.port}", random.Random(1)
        # Equal messages are different events. A tombstone has no value.
        values = [b"same", b"same", None, "ü{{x}}\0".encode(), b"x" * 500_000, *map(chance.randbytes, range(1, 8))]
        for number, value in enumerate(values):
            producer.produce("events", value, partition=number % 3)
        self.assertEqual(producer.flush(PATIENCE), 0)
        variables = {**environment(self.home), "PYTHONPATH": str(SOURCES), "RC_NODE_DATA_DIR": str(self.node.data)}

        def start(when, count):
            command = [sys.executable, "-c", KILLED, when, str(count), EXAMPLE, address, "group", "events", "sha256sum"]
            process = subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL)
            self.addCleanup(lambda: (process.kill(), process.wait()))
            return process

        self.assertEqual(start("before", 4).wait(PATIENCE), -signal.SIGKILL)
        self.assertEqual(len(self.client.tasks()), 3)
        # Kafka knows nothing of these five, and repeats them.
        self.assertEqual(start("after", 5).wait(PATIENCE), -signal.SIGKILL)
        self.assertEqual(len(self.client.tasks()), 8)
        last = start("never", 0)
        watcher = Consumer({"bootstrap.servers": address, "group.id": "group", "enable.metrics.push": False})
        self.addCleanup(watcher.close)
        partitions, deadline = [TopicPartition("events", number) for number in range(3)], time.monotonic() + PATIENCE
        while sum(max(0, part.offset) for part in watcher.committed(partitions, PATIENCE)) < len(values):
            self.assertTrue(last.poll() is None and time.monotonic() < deadline)
            time.sleep(0.1)
        ends = [self.client.wait(task["task_id"], PATIENCE) for task in self.client.tasks()]
        self.assertEqual([end.error_message for end in ends if end.status != "completed"], [])
        digests = [end.stdout[:64].decode() for end in ends]
        self.assertCountEqual(digests, [hashlib.sha256(value or b"").hexdigest() for value in values])


if __name__ == "__main__":
    unittest.main()
