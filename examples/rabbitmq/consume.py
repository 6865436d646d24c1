"""Submits a task for each message of a RabbitMQ queue.

pip install pika
python consume.py amqp://USER:PASSWORD@HOST QUEUE COMMAND [ARGUMENT…]    # a message is the command's standard input
python consume.py amqp://USER:PASSWORD@HOST QUEUE                        # a message is {"id": …, "type": …, "data": …}
"""

import hashlib
import json
import sys
import uuid

import pika

import rc_node

url, queue, *argv = sys.argv[1:]
client = rc_node.Client(start=False)


def task_of(body: bytes) -> tuple[str, object, str]:
    """The type, the payload and the idempotency key of a message. Raises ValueError for a message of another form."""
    message = json.loads(body)
    if not isinstance(message, dict) or not isinstance(message.get("type"), str):
        raise ValueError("the message is no JSON object with a `type`")
    if not isinstance(message.get("id"), (str, int)):
        raise ValueError("the message has no `id`")

    # The length of a key is limited, and that of an id is not.
    digest = hashlib.sha256(json.dumps([queue, str(message["id"])]).encode()).hexdigest()
    return message["type"], message.get("data"), f"amqp-{digest}"


with pika.BlockingConnection(pika.URLParameters(url)) as connection:
    channel = connection.channel()
    channel.queue_declare(queue, passive=True)
    # A message has no position, and its id may be missing or used twice. So it first moves to this queue with a unique
    # id, in a transaction, which a crash of this program cannot split.
    keyed = channel.queue_declare(f"{queue}.rc-node", durable=True).method.queue
    rejected = None if argv else channel.queue_declare(f"{queue}.rejected", durable=True).method.queue
    channel.tx_select()
    channel.basic_qos(prefetch_count=16)

    def move(_: object, delivery: pika.spec.Basic.Deliver, message: pika.BasicProperties, body: bytes) -> None:
        headers = {name: value for name, value in (message.headers or {}).items() if name == "traceparent"}
        copy = pika.BasicProperties(message_id=f"amqp-{uuid.uuid4()}", headers=headers, delivery_mode=2)
        channel.basic_publish("", keyed, body, copy)
        channel.basic_ack(delivery.delivery_tag)
        channel.tx_commit()

    def submit_typed(body: bytes, trace: str | None) -> None:
        """Moves a message that can never become a task to another queue, so that it does not block this one."""
        try:
            task_type, payload, key = task_of(body)
            print(client.submit(task_type, payload, idempotency_key=key, traceparent=trace), flush=True)
        except (ValueError, rc_node.RequestRefused) as error:
            if isinstance(error, rc_node.RequestRefused) and error.status not in (400, 409, 413, 422):
                raise
            print(f"moved a message to {rejected}: {error}", file=sys.stderr)
            channel.basic_publish("", rejected, body, pika.BasicProperties(delivery_mode=2))

    def submit(_: object, delivery: pika.spec.Basic.Deliver, message: pika.BasicProperties, body: bytes) -> None:
        trace = (message.headers or {}).get("traceparent")
        # RabbitMQ repeats a message until it is acknowledged, and the same key returns the existing task.
        if argv:
            payload = {"argv": argv, "stdin_blob": client.put_blob(body)}
            print(client.submit("command", payload, idempotency_key=message.message_id, traceparent=trace), flush=True)
        else:
            submit_typed(body, trace)
        channel.basic_ack(delivery.delivery_tag)
        channel.tx_commit()

    channel.basic_consume(queue, move)
    channel.basic_consume(keyed, submit)
    # Without this, the program would go on with one queue after the other was deleted.
    channel.add_on_cancel_callback(lambda _: sys.exit(f"RabbitMQ no longer delivers {queue} or {keyed}"))
    channel.start_consuming()
