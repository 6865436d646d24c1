"""Records what a worker logs and which signals it sends, in a file beside the worker."""

import json
import logging
import os
import time
from pathlib import Path

from celery import current_task, signals
from celery.worker.request import Request


def note(task_id, *what):
    with open(os.environ["JOURNAL"], "a") as file:
        file.write(json.dumps([task_id, *what], default=repr) + "\n")


class MarkedRequest(Request):
    """Leaves a file when the worker has learnt that a process of its pool has taken the task."""

    @staticmethod
    def mark(task_id):
        return Path(f"{os.environ['JOURNAL']}-{task_id}")

    def on_accepted(self, pid, time_accepted):
        super().on_accepted(pid, time_accepted)
        self.mark(self.id).touch()


class JournalHandler(logging.Handler):
    def emit(self, record):
        last = self.format(record).splitlines()[-1] if record.exc_info or record.exc_text else None
        task_id = current_task.request.id if current_task else None
        note(task_id, "log", record.name, record.levelname, record.getMessage(), last, getattr(record, "order", None))


@signals.after_setup_logger.connect
@signals.after_setup_task_logger.connect
def add_handler(logger, **_):
    logger.addHandler(JournalHandler())


@signals.after_task_publish.connect
def published(sender, headers, routing_key, **_):
    parent = current_task.request.id if current_task else None
    note(headers["id"], "published", sender, routing_key, parent, headers["parent_id"], headers["root_id"])


@signals.task_prerun.connect
def began(task_id, task, **_):
    note(task_id, "prerun", task.name)
    # Celery stores RETRY after it has sent the retry, whose own end must not come first.
    while Path(os.environ["JOURNAL"]).read_text().count(f'["{task_id}", "retry"') < task.request.retries:
        time.sleep(0.01)


@signals.task_postrun.connect
def ended(task_id, state, retval, **_):
    # A process that is being killed may get this far or not.
    if state is not None:
        note(task_id, "requeued" if getattr(retval, "requeue", False) else "postrun", state)


@signals.task_success.connect
def succeeded(sender, result, **_):
    note(sender.request.id, "success", result)


@signals.task_failure.connect
def failed(task_id, exception, **_):
    is_killed = type(exception).__name__ in ("WorkerLostError", "TimeLimitExceeded")
    note(task_id, "killed" if is_killed else "failure", exception)


@signals.task_retry.connect
def retried(request, reason=None, **_):
    note(request.id, "retry", str(reason))


@signals.task_revoked.connect
def revoked(request, terminated, **_):
    note(request.id, "revoked", terminated)
