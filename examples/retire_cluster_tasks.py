"""Submits tasks with priorities and requirements through the interface of Retire-Cluster.

PYTHONPATH=node/python python3 examples/retire_cluster_tasks.py
"""

from retire_cluster.tasks import Task, TaskPriority, TaskRequirements, scheduler

tasks = [
    Task(task_type="echo", payload={"message": "Hello"}, priority=TaskPriority.HIGH),
    Task(task_type="python_eval", payload={"expression": "2**32"}, requirements=TaskRequirements(min_cpu_cores=1)),
]
for task_id in [scheduler.submit_task(task) for task in tasks]:
    result = scheduler.wait_for_task(task_id)
    print(result and result.result_data)
