"""A worker: offers two task types to the cluster for as long as it runs. It needs a node on this device.

python3 examples/handlers/worker.py
rc-node submit words -p text='old phones still work' --wait    # on any device
"""

from collections import Counter

import rc_node

worker = rc_node.Worker()


@worker.task
def words(payload: dict[str, str]) -> dict[str, int]:
    return {"words": len(payload["text"].split())}


@worker.task("commonest_word", timeout=60)
def find_commonest(payload: dict[str, str]) -> str:
    return Counter(payload["text"].lower().split()).most_common(1)[0][0]


worker.serve()
