"""Runs a command on the cluster for each message of a Kafka topic, with the message as its standard input.

python consume.py BROKER GROUP TOPIC COMMAND [ARGUMENT…]    # needs the package confluent-kafka
"""

import hashlib
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException

import rc_node

broker, group, topic, *argv = sys.argv[1:]
settings = {"bootstrap.servers": broker, "group.id": group, "auto.offset.reset": "earliest"}
# Kafka learns of a message's offset only after the cluster has stored its task, so a crash loses no message.
consumer = Consumer({**settings, "enable.auto.offset.store": False, "topic.metadata.refresh.interval.ms": 10_000})
consumer.subscribe([topic])
client = rc_node.Client(start=False)
try:
    while True:
        if (message := consumer.poll(1)) is None:
            continue
        if error := message.error():
            if error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
                print(f"waiting for the topic {topic}", file=sys.stderr)
                continue
            raise KafkaException(error)
        try:
            payload = {"argv": argv, "stdin": (value := message.value() or b"").decode()}
        except UnicodeDecodeError:
            payload = {"argv": argv, "stdin_blob": client.put_blob(value)}
        # A message that Kafka repeats finds its task by this key. The timestamp differs in a topic created anew.
        origin = f"{group}/{topic}/{message.partition()}/{message.offset()}/{message.timestamp()[1]}"
        key = "kafka-" + hashlib.sha256(origin.encode()).hexdigest()
        trace = dict(message.headers() or []).get("traceparent")
        print(client.submit("command", payload, idempotency_key=key, traceparent=trace), origin, flush=True)
        consumer.store_offsets(message)
finally:
    consumer.close()
