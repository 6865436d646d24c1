"""The examples for RabbitMQ and Kafka with real brokers on loopback. `.ci/run integrations` installs and runs them."""

import json
import signal
import socket
import sys
import time
import unittest

import test_kafka
from consumer_rig import MESSAGES, ConsumerCase
from support import PATIENCE, SOURCES, needs

EXAMPLE = SOURCES.parents[1] / "examples/rabbitmq/consume.py"
# Runs the example, which gets SIGKILL before or after the second call of a method from one of its functions.
KILLED = """
import os, runpy, sys, pika, rc_node
caller, when, name = sys.argv.pop(1).split()
owner = rc_node.Client if name == "submit" else pika.adapters.blocking_connection.BlockingChannel
real, calls = getattr(owner, name), []
def method(*args, **named):
    calls.append(sys._getframe(1).f_code.co_name)
    if calls.count(caller) < 2:
        return real(*args, **named)
    if when == "after":
        real(*args, **named)
    os.kill(os.getpid(), 9)
setattr(owner, name, method)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""
CRASHES = [f"move after {name}" for name in ("basic_publish", "basic_ack", "tx_commit")]
CRASHES += ["submit before submit", *(f"submit after {name}" for name in ("submit", "basic_ack", "tx_commit"))]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def wait_until(case, process, condition):
    deadline = time.monotonic() + 2 * PATIENCE
    while not condition():
        case.assertTrue(process.poll() is None and time.monotonic() < deadline, case.said()[-3000:])
        time.sleep(0.2)


class Tansu(test_kafka.Kafka):
    # Unlike Kafka, its storage in memory skips a batch if a fetch begins in the middle of it.
    batch_messages = 1

    def start_broker(self):
        needs("tansu")
        port = free_port()
        address = f"127.0.0.1:{port}"
        urls = [f"--{name}=tcp://{address}" for name in ("listener-url", "advertised-listener-url")]
        wait_until(
            self, self.start("tansu", "broker", "--storage-engine=memory://tansu/", *urls), lambda: listens(port)
        )
        self.create_topic(address, "events")
        return address

    def create_topic(self, address, name):
        from confluent_kafka.admin import AdminClient, NewTopic

        admin = AdminClient({"bootstrap.servers": address, "enable.metrics.push": False})
        admin.create_topics([NewTopic(name, 3, 1)])[name].result(PATIENCE)


class RabbitMqCase(ConsumerCase):
    """The tests of a class share their node and the files of the broker, so each test has its own class."""

    def start_broker(self):
        port, mapper = free_port(), free_port()
        # RabbitMQ would start a port mapper that outlives it.
        erlang = {"ERL_EPMD_ADDRESS": "127.0.0.1", "ERL_EPMD_PORT": str(mapper)}
        erlang["ERL_FLAGS"] = "-kernel inet_dist_use_interface {127,0,0,1}"
        wait_until(self, self.start("epmd", **erlang), lambda: listens(mapper))

        files = ("CONF_ENV_FILE", "CONFIG_FILE", "ENABLED_PLUGINS_FILE", "MNESIA_BASE", "LOG_BASE")
        settings = {name: self.home / name.lower() for name in files}
        settings.update(NODENAME="test@localhost", NODE_IP_ADDRESS="127.0.0.1", NODE_PORT=port, DIST_PORT=free_port())
        # With `ALLOW_INPUT`, the script becomes the broker instead of starting a child.
        settings.update(ALLOW_INPUT="true", SERVER_START_ARGS="-noinput")
        broker = self.start(
            "rabbitmq-server", **erlang, **{f"RABBITMQ_{name}": str(it) for name, it in settings.items()}
        )
        wait_until(self, broker, lambda: listens(port))
        return f"amqp://guest:guest@127.0.0.1:{port}"


class RabbitMqCommands(RabbitMqCase):
    def test_each_message_is_one_task_across_crashes(self):
        needs("pika", "rabbitmq-server")
        import pika

        url = self.start_broker()
        connection = pika.BlockingConnection(pika.URLParameters(f"{url}?heartbeat=0"))
        self.addCleanup(connection.close)
        channel = connection.channel()
        channel.confirm_delivery()
        self.assertEqual(self.consume(EXAMPLE, url, "events").wait(PATIENCE), 1)
        self.assertIn("no queue 'events'", self.said())
        channel.queue_declare("events", durable=True)
        sent = []

        def publish():
            for number, (value, headers) in enumerate([*MESSAGES, (b"a table", {"traceparent": {"id": 7}})]):
                properties = pika.BasicProperties(headers=headers or None, message_id="reused" if number % 2 else None)
                channel.basic_publish("", "events", value or b"", properties)
                sent.append((value, headers))

        for crash in CRASHES:
            publish()
            code = self.consume("-c", KILLED, crash, EXAMPLE, url, "events").wait(PATIENCE)
            self.assertEqual(code, -signal.SIGKILL, self.said()[-3000:])

        for task in self.client.tasks():
            self.client.wait(task["task_id"], PATIENCE)
        self.node.stop()
        self.assertEqual(self.consume(EXAMPLE, url, "events").wait(PATIENCE), 1)
        self.assertIn("NoNode", self.said())
        self.node.start()

        def is_drained():
            """Ends the consumer first, because RabbitMQ does not count the messages that a consumer holds."""
            last = self.consume(EXAMPLE, url, "events")
            wait_until(self, last, lambda: len(self.client.tasks(limit=1000)) >= len(sent) and not count("message"))
            last.kill()
            wait_until(self, self.node.process, lambda: not count("consumer"))
            return not count("message")

        def count(what):
            queues = [channel.queue_declare(name, passive=True).method for name in ("events", "events.rc-node")]
            return sum(getattr(queue, f"{what}_count") for queue in queues)

        wait_until(self, self.node.process, is_drained)
        self.assert_one_task_for_each_message(sent)


class RabbitMqTypes(RabbitMqCase):
    def test_a_message_with_a_type_is_one_task_for_each_id(self):
        needs("pika", "rabbitmq-server")
        import pika

        url = self.start_broker()
        connection = pika.BlockingConnection(pika.URLParameters(f"{url}?heartbeat=0"))
        self.addCleanup(connection.close)
        channel = connection.channel()
        channel.queue_declare("events", durable=True)

        def echo(id, text):
            return json.dumps({"id": id, "type": "echo", "data": {"message": text}})

        invalid = ["not JSON", "[]", '{"type": "echo"}', '{"id": 3, "type": "sleep", "data": {"duration": "x"}}']
        for body in [echo(1, "one"), echo(1, "one"), echo(1, "other"), *invalid, echo("ü" * 999, "two")]:
            channel.basic_publish("", "events", body)

        variables = {"PYTHONPATH": str(SOURCES), "RC_NODE_DATA_DIR": str(self.node.data)}
        consumer = self.start(sys.executable, EXAMPLE, url, "events", **variables)
        wait_until(self, consumer, lambda: len(self.client.tasks()) >= 2)
        results = [self.client.result(task["task_id"], PATIENCE) for task in self.client.tasks()]
        self.assertCountEqual(results, [{"message": text} for text in ("one", "two")])
        self.assertEqual(channel.queue_declare("events.rejected", passive=True).method.message_count, 5)


if __name__ == "__main__":
    unittest.main()
