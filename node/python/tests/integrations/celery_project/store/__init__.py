"""A Celery application as its users write one. The tests run it with the prefork pool and with the cluster's."""
