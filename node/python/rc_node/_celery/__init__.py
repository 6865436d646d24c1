"""The parts of ``rc_node.celery``.

The worker keeps Celery's tracer, with the broker, the backend and the hooks. Only the task's body runs on a device, in
the real application, and reports what it sends, stores and logs.

| module | runs | does |
|---|---|---|
| ``remote`` | in the worker | follows one run on the cluster, and carries out its reports |
| ``launcher``, ``bundle`` | in the worker | make the cluster's task, with Celery and the project in it |
| ``application``, ``process`` | on the device | import the application, and run tasks in it |
| ``relay`` | on the device | turns calls of the broker, the backend and the loggers into reports |
| ``settings`` | in both | gives the device the worker's ``app.conf`` and environment, without secrets |
| ``reports`` | in both | encodes reports and values |
"""
