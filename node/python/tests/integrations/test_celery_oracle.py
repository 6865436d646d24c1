"""The cluster's pool against Celery's prefork pool: the same tasks must leave the same states, results, signals and
logs. `RC_CELERY_SEEDS=FIRST-LAST` chooses the generated canvases."""

import os
import random
import unittest
from collections import Counter

from celery_rig import PROJECT, WorkerRig, plain
from support import NodeCase

# Task, arguments, options of `apply_async`, and the state in which it ends with the prefork pool.
TABLE = {
    "arguments": ("renamed", [(1, 2), {"größe": b"x"}], {"kwargs": {"none": None}}, "SUCCESS"),
    "pickled": ("renamed", [(1, 2), {3}], {"serializer": "pickle"}, "SUCCESS"),
    "class": ("counter", ["four"], {}, "SUCCESS"),
    "settings": ("settings", [], {"headers": {"tenant": "acme"}}, "SUCCESS"),
    "request": ("request", [1], {"kwargs": {"a": 2}, "shadow": "alias", "time_limit": 500, "priority": 3}, "SUCCESS"),
    "logs": ("chatty", [], {}, "SUCCESS"),
    "expected-error": ("fails", ["stock"], {}, "FAILURE"),
    "error-with-own-init": ("fails", ["price"], {}, "FAILURE"),
    "error-of-the-system": ("fails", ["file"], {}, "FAILURE"),
    "absolute-path": ("reads", [str(PROJECT.absolute() / "store/greeting.txt")], {}, "SUCCESS"),
    "wrong-arguments": ("counter", [], {}, "FAILURE"),
    "tuple": ("returns", ["tuple"], {}, "SUCCESS"),
    "long": ("returns", ["long"], {}, "SUCCESS"),
    "set": ("returns", ["set"], {}, "FAILURE"),
    "generator": ("returns", ["generator"], {}, "FAILURE"),
    "ignored-lock": ("returns", ["lock"], {"ignore_result": True}, "PENDING"),
    "hooks": ("hooked", ["ok"], {"kwargs": {"ticket": 7}}, "SUCCESS"),
    "hooks-of-errors": ("hooked", ["retry"], {"kwargs": {"ticket": 8}}, "FAILURE"),
    "retry-changes-args": ("retries", [1, "args"], {}, "SUCCESS"),
    "retry-gives-up": ("retries", [9], {}, "FAILURE"),
    "retry-without-error": ("retries", [9, "plain"], {}, "FAILURE"),
    "retry-is-caught": ("retries", [9, "caught"], {}, "SUCCESS"),
    "autoretry": ("automatic", [], {}, "FAILURE"),
    "ignore": ("refuses", ["ignore"], {}, "PARKED"),
    "reject": ("refuses", ["drop"], {}, "FAILURE"),
    "requeue": ("refuses", ["requeue"], {}, "SUCCESS"),
    "delay": ("sends", ["delay"], {}, "SUCCESS"),
    "sends-chord": ("sends", ["chord"], {}, "SUCCESS"),
    "sends-group": ("sends", ["group"], {}, "SUCCESS"),
    "sends-and-fails": ("sends", ["then fails"], {}, "FAILURE"),
    "sends-junk": ("sends", ["unserializable"], {}, "FAILURE"),
    "waits-for-a-task": ("sends", ["waits"], {}, "FAILURE"),
    "calls-inline": ("sends", ["inline"], {}, "SUCCESS"),
    "soft-limit": ("slow", ["raises"], {"soft_time_limit": 2}, "FAILURE"),
    "soft-limit-caught": ("slow", ["cleans"], {"soft_time_limit": 2, "time_limit": 500}, "SUCCESS"),
    "hard-limit": ("slow", ["catches"], {"time_limit": 2}, "FAILURE"),
    "hard-limit-in-c": ("slow", ["regex"], {"time_limit": 2}, "FAILURE"),
    "killed": ("dies", ["kill"], {}, "FAILURE"),
    "exits": ("dies", ["exit"], {}, "FAILURE"),
    "aborts": ("dies", ["abort"], {}, "FAILURE"),
    "killed-late": ("dies_late", ["kill"], {}, "FAILURE"),
    "killed-rejecting": ("dies_rejecting", ["kill"], {}, "SUCCESS"),
}
FIRST, _, LAST = os.environ.get("RC_CELERY_SEEDS", "1-3").partition("-")


def generated(rig, seed):
    """A canvas of chains, groups and chords. One task at most fails, or the order of two would decide the result."""
    from celery import chain, chord

    dice = random.Random(seed)
    special = [rig.task("replaces", seed), *([rig.task("fails", f"seed {seed}")] if dice.random() < 0.4 else [])]

    def part(depth):
        kind = dice.choice(["chain", "chord"] if depth == 0 else ["task"] if depth > 1 else ["task", "chain", "chord"])
        if kind == "task":
            return special.pop() if special and dice.random() < 0.4 else rig.task("add", dice.randrange(1000))
        parts = [part(depth + 1) for _ in range(2)]
        return chain(*parts) if kind == "chain" else chord(parts, rig.task("add", dice.randrange(1000)))

    return part(0)


def send_all(rig):
    """Sends everything, and returns the ids of the results to compare."""
    from celery import chord, group

    task, ids = rig.task, {name: name for name in [*TABLE, "sent-delay", "sent-chord", "sent-before-failure"]}
    for task_id, (name, args, options, _) in TABLE.items():
        options = dict(options)
        task(name, *args, **options.pop("kwargs", {})).apply_async(task_id=task_id, **options)
    errbacks = [task("told"), task("told_id")]
    canvases = {
        "errbacks": task("fails", "key").set(link_error=errbacks, task_id="errbacks"),
        "errbacks-of-killed": task("dies", "kill").set(link_error=errbacks, task_id="errbacks-of-killed"),
        "link": task("add", 1).set(link=[task("add", 2)]),
        "joins-chord": chord([task("joins")], task("add")),
        "starmap": task("celery.starmap", task=task("add"), it=[(1, 2), (3, 4)]),
        **{f"seed {seed}": generated(rig, seed) for seed in range(int(FIRST), int(LAST or FIRST) + 1)},
    }
    ids.update({name: canvas.apply_async().id for name, canvas in canvases.items()})
    members = group(task("add", 1), task("fails", "member")).apply_async()
    return {**ids, **{f"member {number}": member.id for number, member in enumerate(members.results)}}


class PreforkOracle(NodeCase):
    maxDiff = None
    options = ("--allow", "command", "--max-concurrent-tasks", "4")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.rigs = [WorkerRig(cls.addClassCleanup, node) for node in (None, cls.node)]
        cls.ids = [send_all(rig) for rig in cls.rigs]
        cls.prefork, cls.cluster = (rig.finish() for rig in cls.rigs)

    def test_states_results_and_exceptions(self):
        def end(rig, task_id):
            meta = rig.meta(task_id)
            last = (meta.get("traceback") or "").strip().rpartition("\n")[2]
            kind = type(meta["result"])
            return meta["status"], kind.__module__, plain(meta["result"]), plain(last), len(meta.get("children") or [])

        for name in self.ids[0]:
            with self.subTest(name):
                wanted, got = (end(rig, ids[name]) for rig, ids in zip(self.rigs, self.ids))
                self.assertEqual(got, wanted)
                if name in TABLE:
                    self.assertEqual(wanted[0], TABLE[name][-1])

    def test_runs_signals_hooks_and_logs(self):
        def entries(rig):
            # The others speak of processes and connections.
            loggers = (
                "store",
                "library",
                "py.warnings",
                "celery.redirected",
                "celery.app.trace",
                "celery.worker.request",
            )
            kept = [entry for entry in rig.journal() if entry[1] != "log" or entry[2].startswith(loggers)]
            # `apply` sends its signals on the device. The prefork pool's main process has no current task.
            kept = [entry for entry in kept if entry[0] != "applied" or entry[1] == "log"]
            return Counter(plain(entry["celery.worker.request" in entry :]) for entry in kept)

        wanted, got = map(entries, self.rigs)
        self.assertGreater(len(wanted), 300)
        lines = [*(f"+ {line}" for line in got - wanted), *(f"- {line}" for line in wanted - got)]
        self.assertFalse(len(lines), "\n".join(sorted(lines, key=lambda line: line[2:])))

    def test_the_order_within_a_task(self):
        for task_id in ("logs", "hooks"):
            wanted, got = (
                [plain(entry) for entry in rig.journal() if entry[0] == task_id and "rc_node.celery" not in entry]
                for rig in self.rigs
            )
            self.assertEqual(got, wanted)
        for rig in self.rigs:
            self.assertIn("raw output", rig.log())
            self.assertRegex(rig.log(), r"store.tasks.chatty\[logs\]: 100% of orders")

    def test_the_bodies_ran_on_the_cluster(self):
        names = {self.client.task(task["task_id"])["extra"]["name"] for task in self.client.tasks(limit=1000)}
        self.assertLessEqual({"counter", "renamed", "store.tasks.hooked", "store.tasks.add", "celery.starmap"}, names)
        self.assertIn("in fails", self.cluster.meta("expected-error")["traceback"])


if __name__ == "__main__":
    unittest.main()
