"""The example for Kafka, with the cluster that is built into librdkafka. It speaks Kafka's protocol on loopback."""

import signal
import time
import unittest

from consumer_rig import MESSAGES, ConsumerCase
from support import PATIENCE, SOURCES, needs

needs("confluent_kafka")

from confluent_kafka import Consumer, Producer, TopicPartition  # noqa: E402

EXAMPLE = SOURCES.parents[1] / "examples/kafka/consume.py"
# Runs the example, which gets SIGKILL before or after its n-th submit. Before the first kind, Kafka gets all offsets
# that the example has released, as it would from the timer. The group waits less long for a dead member, but
# longer than the 3 s of the first join: the built-in cluster never answers a member that expires while it joins.
KILLED = """
import os, runpy, sys, confluent_kafka, rc_node
when, left = sys.argv.pop(1), int(sys.argv.pop(1))
real_consumer, real_submit, consumers = confluent_kafka.Consumer, rc_node.Client.submit, []
def consumer(settings):
    quick = {"session.timeout.ms": 4000, "heartbeat.interval.ms": 300, "enable.metrics.push": False}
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


class Kafka(ConsumerCase):
    batch_messages = 100

    def test_the_example_is_short(self):
        self.assertLessEqual(len(EXAMPLE.read_text("utf-8").splitlines()), 40)

    def start_broker(self):
        producer = Producer({"test.mock.num.brokers": 1, "enable.metrics.push": False, "log_level": 3})
        # The cluster lives in the producer, and must outlast its clients.
        self.addCleanup(producer.flush, 0)
        (broker,) = producer.list_topics(timeout=PATIENCE).brokers.values()
        return f"{broker.host}:{broker.port}"

    def create_topic(self, address, name):
        Producer({"bootstrap.servers": address, "enable.metrics.push": False}).list_topics(name, PATIENCE)

    def test_it_waits_for_a_topic_that_does_not_exist_yet(self):
        address = self.start_broker()
        example = self.consume("-c", KILLED, "never", "0", EXAMPLE, address, "group", "later")

        def wait_until(holds):
            deadline = time.monotonic() + PATIENCE
            while not holds():
                self.assertTrue(example.poll() is None and time.monotonic() < deadline, self.said())
                time.sleep(0.1)

        wait_until(lambda: "waiting for the topic later" in self.said())
        self.create_topic(address, "later")
        producer = Producer({"bootstrap.servers": address, "enable.metrics.push": False})
        producer.produce("later", b"first")
        self.assertEqual(producer.flush(PATIENCE), 0)
        wait_until(self.client.tasks)

    def test_each_message_is_one_task_across_crashes(self):
        address = self.start_broker()
        settings = {"bootstrap.servers": address, "enable.metrics.push": False}
        producer = Producer({**settings, "batch.num.messages": self.batch_messages})
        for number, (value, headers) in enumerate(MESSAGES):
            producer.produce("events", value, partition=number % 3, headers=headers)
        self.assertEqual(producer.flush(PATIENCE), 0)

        def start(when, count):
            return self.consume("-c", KILLED, when, str(count), EXAMPLE, address, "group", "events")

        self.assertEqual(start("before", 4).wait(PATIENCE), -signal.SIGKILL)
        self.assertEqual(len(self.client.tasks()), 3)
        # Kafka knows nothing of these five, and repeats them.
        self.assertEqual(start("after", 5).wait(PATIENCE), -signal.SIGKILL)
        self.assertEqual(len(self.client.tasks()), 8)
        last = start("never", 0)
        watcher = Consumer({**settings, "group.id": "group"})
        self.addCleanup(watcher.close)
        partitions, deadline = [TopicPartition("events", number) for number in range(3)], time.monotonic() + PATIENCE
        while sum(offsets := [max(0, part.offset) for part in watcher.committed(partitions, PATIENCE)]) < len(MESSAGES):
            self.assertTrue(last.poll() is None and time.monotonic() < deadline, f"{offsets}\n{self.said()}")
            time.sleep(0.1)
        self.assert_one_task_for_each_message()


if __name__ == "__main__":
    unittest.main()
