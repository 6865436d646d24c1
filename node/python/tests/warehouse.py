"""Further tasks of the manual's Celery application, as its users write them."""

import os
import time

from celery import shared_task
from celery.exceptions import SoftTimeLimitExceeded
from celery.schedules import crontab
from celery.signals import worker_ready
from celery.utils.log import get_task_logger
from shop import app

import neighbour

app.conf.update(task_track_started=True, result_expires=3600)
app.conf.beat_schedule = {"nightly": {"task": "warehouse.multiply", "schedule": crontab(hour=4)}}
logger = get_task_logger(__name__)


class OutOfStock(Exception):
    pass


@worker_ready.connect
def greet(**_):
    logger.info("open")


@app.task
def multiply(one, other):
    return neighbour.times(one, other)


@shared_task(name="whereabouts", rc_node={"name": "special"})
def where():
    return os.environ.get("RC_TASK_ID", "here")


@app.task(bind=True, max_retries=1)
def order(self, succeeds_at):
    if self.request.retries < succeeds_at:
        raise self.retry(exc=OutOfStock(f"try {self.request.retries}"), countdown=0)
    return self.request.retries


@app.task(bind=True, autoretry_for=(OutOfStock,), retry_backoff=False, default_retry_delay=0)
def restock(self):
    if self.request.retries == 0:
        raise OutOfStock("first")
    return "full"


@app.task(bind=True, acks_late=True)
def nap(self, seconds):
    try:
        print("asleep", flush=True)
        time.sleep(seconds)
    except SoftTimeLimitExceeded:
        return "woken"


@app.task
def forward():
    multiply.delay(1, 2)
