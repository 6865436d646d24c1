"""The application, with settings and signals that prepare its processes."""

import contextvars
import json
import os
from fractions import Fraction

from celery import Celery, Task, signals
from kombu.serialization import register

from . import journal

TENANT = contextvars.ContextVar("tenant", default="nobody")
REGION = os.environ.get("REGION", "nowhere")
TOKEN = os.environ.get("PAYMENT_TOKEN", "none")
prepared = {}

register(
    "fractions",
    lambda value: json.dumps(value, default=lambda part: {"fraction": str(part)}),
    lambda text: json.loads(text, object_hook=lambda part: Fraction(part["fraction"]) if "fraction" in part else part),
    "application/x-fractions",
)


class StoreTask(Task):
    def label(self):
        return "of the store"


app = Celery("store", broker=os.environ.get("BROKER", "memory://"), task_cls=StoreTask)
app.conf.update(
    include=["store.tasks", "store.optional"],
    result_backend=os.environ.get("BROKER", "cache+memory://"),
    accept_content=["json", "pickle", "fractions"],
    task_track_started=True,
    task_routes={"store.tasks.routed": {"queue": "side"}},
    task_annotations={"store.tasks.settings": {"colour": "green"}},
    worker_lost_wait=0.1,
    dry_run=False,
    region=REGION,
    payment_token=TOKEN,
)


@signals.worker_init.connect
def prepare_worker(**_):
    prepared["worker"] = prepared.get("worker", 0) + 1


@signals.worker_process_init.connect
def prepare_process(**_):
    prepared["process"] = prepared.get("process", 0) + 1


@signals.task_prerun.connect
def choose_tenant(task, **_):
    TENANT.set(task.request.get("tenant"))


class HookedTask(StoreTask):
    def __call__(self, *args, **kwargs):
        print("called")
        return ["wrapped", super().__call__(*args, **kwargs)]

    def before_start(self, task_id, args, kwargs):
        print("before")
        self.request.ticket = self.ticket = kwargs.pop("ticket")
        journal.note(task_id, "before_start", args, kwargs)

    def on_success(self, retval, task_id, args, kwargs):
        journal.note(task_id, "on_success", retval, self.request.stamp, self.stamp)

    def on_retry(self, exc, task_id, args, kwargs, einfo):
        journal.note(task_id, "on_retry", exc)

    def on_failure(self, exc, task_id, args, kwargs, einfo):
        journal.note(task_id, "on_failure", exc, self.request.get("stamp"), "in hooked" in einfo.traceback)

    def after_return(self, status, retval, task_id, args, kwargs, einfo):
        journal.note(task_id, "after_return", status, retval)
