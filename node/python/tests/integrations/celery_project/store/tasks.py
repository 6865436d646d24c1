"""The tasks. Each run logs that it has begun, so that the journal counts runs."""

import functools
import io
import logging
import os
import re
import signal
import subprocess
import sys
import threading
import time
import warnings
from pathlib import Path

import celery
from celery import chord, group, shared_task
from celery.exceptions import Ignore, Reject, SoftTimeLimitExceeded
from celery.utils.log import get_task_logger

from . import journal
from .app import REGION, TENANT, TOKEN, HookedTask, app, prepared

logger = get_task_logger(__name__)


class OutOfStock(Exception):
    pass


class PriceError(Exception):
    """Cannot be built from its `args`, as many exceptions of libraries."""

    def __init__(self, item, price):
        super().__init__(f"{item} costs {price}")


def total(value):
    return sum(map(total, value)) if isinstance(value, list) else value


@app.task
def add(*values):
    logger.info("adding %s", values)
    return total(list(values))


@app.task
def routed():
    logger.info("routed")


@shared_task(name="renamed")
def shown(*args, **kwargs):
    return [repr(args), repr(kwargs), celery.current_task.name, celery.current_app.main]


@app.task(throws=(OutOfStock,))
def fails(*args):
    logger.info("failing")
    errors = {"stock": OutOfStock("none"), "price": PriceError("tea", 3), "file": FileNotFoundError(2, "gone", "a")}
    raise errors.get(args[-1], KeyError(args[-1]))


@app.task
def returns(kind):
    values = {"tuple": (1, {2: b"3"}), "set": {1}, "lock": threading.Lock(), "generator": (n for n in "ab")}
    return "x" * 300_000 if kind == "long" else values[kind]


@app.task(bind=True)
def settings(self):
    conf = app.conf
    values = [conf.dry_run, conf["region"], conf.get("absent", 7), conf.task_serializer, hasattr(conf, "absent")]
    return [*values, REGION, self.colour, self.label(), self.max_retries, prepared, TENANT.get()]


@app.task(bind=True)
def request(self, *args, **kwargs):
    names = "id args kwargs retries root_id parent_id group called_directly is_eager hostname timelimit headers shadow"
    return {name: getattr(self.request, name) for name in [*names.split(), "delivery_info", "correlation_id"]}


@app.task(bind=True, base=HookedTask, max_retries=1)
def hooked(self, how):
    self.request.stamp = self.stamp = "stamped"
    print("running")
    if how == "retry":
        raise self.retry(kwargs={"ticket": 1}, countdown=0, exc=OutOfStock("later"))
    return [self.request.ticket, self.ticket]


class Counter(celery.Task):
    name = "counter"

    def run(self, text):
        return len(text)


app.register_task(Counter())


@app.task
def chatty():
    print("one", 2)
    print("to stderr ü", file=sys.stderr)
    logger.debug("hidden")
    logger.warning("100%% of %s", "orders", extra={"order": 7})
    logging.getLogger("library").info("x" * 70_000)
    warnings.warn("old", UserWarning, stacklevel=1)
    subprocess.run(["printf", "raw output"], check=True)
    try:
        raise OutOfStock("logged")
    except OutOfStock:
        logger.exception("caught")
    handler = logging.StreamHandler(io.StringIO())
    logger.addHandler(handler)
    logger.info("captured")
    logger.removeHandler(handler)
    return handler.stream.getvalue()


@app.task(bind=True, max_retries=1)
def retries(self, succeeds_at, how="exc"):
    logger.info("try %s", self.request.retries)
    if self.request.retries >= succeeds_at:
        return [self.request.retries, how]
    if how == "caught":
        try:
            self.retry(countdown=0, max_retries=0)
        except self.MaxRetriesExceededError:
            return "gave up"
    options = {"exc": {"exc": PriceError("tea", 3)}, "plain": {}, "args": {"args": [1, "changed"]}}[how]
    raise self.retry(countdown=0, **options)


@app.task(bind=True, autoretry_for=(LookupError,), dont_autoretry_for=(IndexError,), default_retry_delay=0)
def automatic(self):
    logger.info("try %s", self.request.retries)
    raise IndexError("final") if self.request.retries else KeyError("again")


@app.task(bind=True, acks_late=True)
def refuses(self, how):
    logger.info("refusing")
    if how == "ignore":
        self.update_state(state="PARKED", meta={"done": 1})
        raise Ignore
    if self.request.delivery_info["redelivered"]:
        return "second delivery"
    raise Reject("no", requeue=how == "requeue")


@app.task(bind=True)
def replaces(self, *values):
    return self.replace(group(add.s(*values), add.s(1)) | add.s())


@app.task(bind=True)
def sends(self, how):
    if how == "delay":
        add.apply_async([1, 2], task_id="sent-delay", countdown=0.01)
        routed.delay()
    elif how == "chord":
        chord([add.s(1), add.s(2)], add.s().set(task_id="sent-chord"))()
    elif how == "group":
        group(add.s(3), add.s(4)).delay().save()
    elif how == "then fails":
        app.send_task("store.tasks.add", [5], task_id="sent-before-failure")
        raise OutOfStock("after sending")
    elif how == "unserializable":
        add.delay(object())
    elif how == "waits":
        add.delay(6).get()
    elif how == "inline":
        return [add(1, 2), add.apply([3, 4], task_id="applied").result]
    return len(self.request.children)


@app.task(bind=True)
def joins(self):
    self.add_to_chord(add.s(10))
    return 10


@app.task
def told(request, exc, traceback):
    journal.note(request.id, "errback", exc, request.args)


@app.task
def told_id(task_id):
    logger.info("failed: %s", task_id)


@app.task(bind=True)
def slow(self, how):
    logger.info("slow")
    if how == "regex":
        # Holds the GIL.
        re.match(r"(a*)*b", "a" * 100)
    while True:
        try:
            time.sleep(600)
        except SoftTimeLimitExceeded:
            if how == "cleans":
                return "cleaned up"
            if how == "raises":
                raise
        except Exception:
            pass


def dies(self, how):
    logger.info("dying")
    if self.request.delivery_info["redelivered"]:
        return "second delivery"
    # The prefork pool runs a task again if it notices the process's death before it has read that the task was taken.
    while "RC_TASK_ID" not in os.environ and not self.Request.mark(self.request.id).exists():
        time.sleep(0.01)
    if how == "exit":
        sys.exit(3)
    if how == "abort":
        os._exit(0)
    return os.kill(os.getpid(), signal.SIGKILL)


def waits(self):
    """Runs until it is ended, unless it has run before."""
    logger.info("waiting")
    if self.request.delivery_info["redelivered"]:
        return "second delivery"
    self.update_state(state="WAITING", meta={"on": os.environ.get("RC_TASK_ID")})
    return time.sleep(600)


AWAY = {"requirements": {"exclude_devices": ["one"]}}
for name, function, fields in (("dies", dies, {}), ("waits", waits, {}), ("store.roams", waits, AWAY)):
    declare = functools.partial(app.task, function, bind=True, rc_node=fields, Request=journal.MarkedRequest)
    declare(name=name)
    declare(name=f"{name}_late", acks_late=True)
    declare(name=f"{name}_rejecting", acks_late=True, reject_on_worker_lost=True)


@app.task(bind=True)
def lingers(self):
    self.retry(countdown=0, throw=False)
    waits(self)


@app.task
def counts():
    prepared["runs"] = prepared.get("runs", 0) + 1
    return prepared["runs"]


@app.task(bind=True)
def naps(self, seconds):
    self.update_state(state="WAITING")
    time.sleep(seconds)
    return "awake"


@app.task(bind=True)
def reaches(self, what):
    """Asks for something that only a worker has."""
    if what == "state":
        return self.AsyncResult("other").state
    if what == "broker":
        return app.connection_for_write().connect()
    if what == "workers":
        return app.control.ping()
    if what == "secret":
        return app.conf.get("payment_token")
    if what == "constant":
        return f"Bearer {TOKEN}"
    return os.environ.get(what, "unset")


@app.task(rc_node={"name": "special", "env": {"PAYMENT_TOKEN": "given"}})
def granted():
    greeting = Path(__file__).with_name("greeting.txt").read_text()
    return [os.environ["PAYMENT_TOKEN"], greeting, os.environ["RC_TASK_ID"]]


@app.task
def reads(path):
    return Path(path).read_text()
