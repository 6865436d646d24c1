"""Tasks that need a package which the devices lack. The other tasks must not suffer from that."""

import temporalio
from celery import shared_task


@shared_task
def needs_a_package():
    return temporalio.__name__
