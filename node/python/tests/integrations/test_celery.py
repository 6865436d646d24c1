"""The Celery pool in the life of a worker and of a cluster: revoking, shutdown, lost devices, and its refusals.
`test_celery_oracle` compares what tasks do."""

import hashlib
import re
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from celery_rig import WorkerRig, until
from support import PATIENCE, NodeCase, cluster, environment

MANUAL = Path(__file__).parents[3] / "docs/reference/programs/celery.md"
PROJECT = """
import os
from celery import Celery, signals

app = Celery("jobs", broker=os.environ["BROKER"], backend=os.environ["BROKER"])
# The devices cannot import it.
app.config_from_object("settings")
app.conf.update(api_key=os.environ["PAYMENT_TOKEN"], shop="https://me:" + os.environ["PAYMENT_TOKEN"] + "@shop/")

@signals.task_prerun.connect
def note(**_):
    with open("measured", "a") as file:
        file.write("prerun\\n")

@app.task(bind=True)
def measures(self, name, has_effect):
    print(f"measuring {name}")
    if has_effect:
        self.update_state(state="BUSY")
    import lazy
    size = len(open(name).read()) + lazy.VALUE
    with open("measured", "a") as file:
        file.write(name + "\\n")
    return size

@app.task(rc_node={"data": [".env"], "packages": ["tqdm"]})
def reads():
    import tqdm
    return [open(".env").read(), tqdm.__name__]

@app.task(rc_node={"secrets": ["PAYMENT_TOKEN"]})
def pays():
    return [app.conf.currency, app.conf.api_key[::-1]]

@app.task(base=app.Task if "RC_TASK_EPOCH" in os.environ else type("Audited", (app.Task,), {"__module__": "jobs"}))
def differs():
    pass

@app.task(rc_node={"software": ["tqdm"]})
def installs():
    pass
"""


class WorkerLife(NodeCase):
    options = ("--allow", "command", "--max-concurrent-tasks", "4")

    def both(self):
        return [WorkerRig(self.addCleanup, node) for node in (None, self.node)]

    def waiting(self, rig, *names):
        """Starts tasks that wait, each with its name as its id. Returns the ids of the cluster's tasks."""
        for name in names:
            rig.task(name).apply_async(task_id=name)
        return [rig.reach(name, "WAITING")[1]["on"] for name in names]

    def assert_cancelled(self, task_ids):
        for task_id in filter(None, task_ids):
            self.assertEqual(self.client.wait(task_id, PATIENCE).status, "cancelled")

    def test_revoking_and_then_a_warm_shutdown(self):
        ends = []
        for rig in self.both():
            names = ["waits", "waits_rejecting"]
            running = self.waiting(rig, *names)
            rig.app.control.revoke(names, terminate=True)
            states = [rig.reach(name)[0] for name in names]
            self.assert_cancelled(running)
            rig.task("naps", 1).apply_async(task_id="nap")
            rig.reach("nap", "WAITING", "SUCCESS")
            # A task can start before the worker has sent its acknowledgement, and a shutdown then requeues it.
            rig.wait(lambda rig=rig: rig.app.backend.client.hlen("unacked") == 0)
            rig.process.terminate()
            self.assertEqual(rig.process.wait(PATIENCE), 0)
            signals = sorted(entry for entry in rig.journal() if entry[1] in ("revoked", "failure", "killed"))
            ends.append((states, signals, rig.meta("nap")["result"], rig.app.backend.client.llen("celery")))
        self.assertEqual(ends[1], ends[0])
        self.assertEqual((ends[1][0], *ends[1][2:]), (["REVOKED", "REVOKED"], "awake", 0))

    def test_a_cold_shutdown_returns_only_tasks_with_acks_late(self):
        ends = []
        for rig in self.both():
            running = self.waiting(rig, "waits", "waits_late")
            # The acknowledgement of the first task is sent by the worker's loop.
            rig.wait(lambda rig=rig: rig.app.backend.client.hlen("unacked") == 1)
            rig.process.send_signal(signal.SIGQUIT)
            rig.process.wait(PATIENCE)
            self.assert_cancelled(running)
            ends.append((rig.meta("waits")["status"], rig.app.backend.client.llen("celery")))
        self.assertEqual(ends, [("RETRY", 1)] * 2)

    def test_what_a_device_cannot_do_is_an_error(self):
        rig = WorkerRig(self.addCleanup, self.node)
        errors = {
            "state": "cannot read from the result backend",
            "broker": "cannot connect to the broker",
            "workers": "cannot wait for the replies",
            "secret": "looks like a secret",
            "PAYMENT_TOKEN": "environment variable PAYMENT_TOKEN",
            "constant": "PAYMENT_TOKEN",
        }
        for what in [*errors, "NOT_SET"]:
            rig.task("reaches", what).apply_async(task_id=what)
        rig.task("store.optional.needs_a_package").apply_async(task_id="package")
        rig.task("store.tasks.granted").apply_async(task_id="granted")
        for what, text in errors.items():
            state, error = rig.reach(what)
            self.assertEqual(state, "FAILURE", error)
            self.assertIn(text, str(error))
        self.assertEqual(rig.reach("NOT_SET"), ("SUCCESS", "unset"))
        self.assertRegex(str(rig.reach("package")[1]), r"one has no module .*temporalio.*\"software\"")
        state, (token, greeting, task_id) = rig.reach("granted")
        self.assertEqual((state, token, greeting), ("SUCCESS", "given", "hello\n"))
        self.assertEqual(self.client.task(task_id)["extra"]["name"], "special")
        self.assertEqual(rig.log().count("began (task_prerun) fails on devices"), 1)

    def test_the_application_of_the_manual_also_as_a_script(self):
        code = re.search(r"```python\n(.*?)```", MANUAL.read_text(), re.DOTALL).group(1)
        code = "import os, sys\n" + code.replace('"redis://localhost"', 'os.environ["BROKER"]')
        with tempfile.TemporaryDirectory() as project:
            Path(project, "shop.py").write_text(code + '\nif __name__ == "__main__":\n    app.start(sys.argv[1:])\n')
            rigs = [
                WorkerRig(self.addCleanup, self.node, project=project, **how)
                for how in ({"app": "shop"}, {"command": ["shop.py"]})
            ]
            for rig in rigs:
                rig.task("shop.fingerprint", "größer", rounds=1).apply_async(task_id="one")
            digest = hashlib.pbkdf2_hmac("sha256", "größer".encode(), b"salt", 1).hex()
            self.assertEqual([rig.reach("one") for rig in rigs], [("SUCCESS", digest)] * 2)

    def test_files_and_settings_of_a_project(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        project = Path(directory.name)
        files = {
            "jobs.py": PROJECT,
            "lazy.py": "VALUE = 5",
            "large": "x" * 300_000,
            "other": "y" * 300_000,
            ".env": "1",
        }
        files["settings.py"] = "import temporalio\ncurrency = 'EUR'"
        for name, text in files.items():
            (project / name).write_text(text)
        rig = WorkerRig(self.addCleanup, self.node, "--logfile", project / "worker.log", project=project, app="jobs")

        def run(name, *args):
            return rig.reach(rig.task(f"jobs.{name}", *args).delay().id)

        # The run is stopped at each file that it lacks, and begins again unnoticed.
        self.assertEqual(run("measures", "large", False), ("SUCCESS", 300_005))
        self.assertEqual((project / "worker.log").read_text().count("measuring large"), 1)
        self.assertEqual((project / "measured").read_text(), "prerun\nlarge\n")
        self.assertRegex(str(run("measures", "other", True)[1]), r"needs .*other, which was not sent.*\"data\"")
        self.assertIn("it is hidden", str(run("measures", ".env", False)[1]))
        self.assertEqual(run("reads"), ("SUCCESS", ["1", "tqdm"]))
        self.assertIn("Audited", str(run("differs")[1]))
        store = self.node.command("secret", "set", "PAYMENT_TOKEN")
        subprocess.run(store, input=b"s3cret", env=environment(self.home), check=True, capture_output=True)
        self.assertEqual(run("pays"), ("SUCCESS", ["EUR", "terc3s"]))
        payloads = [self.client.task(task["task_id"])["payload"] for task in self.client.tasks(limit=5)]
        blobs = {entry["blob"] for payload in payloads for entry in payload["data"]}
        self.assertFalse([blob for blob in blobs if b"s3cret" in self.client.get_blob(blob)])

        # This device allows no software, so the task waits.
        rig.task("jobs.installs").apply_async(task_id="installs")
        rig.wait(
            lambda: "[installs] waits: the cluster cannot get the software" in (project / "worker.log").read_text()
        )

    def test_a_process_stays_and_a_task_that_waits_in_the_pool_can_be_revoked(self):
        rig = WorkerRig(self.addCleanup, self.node, "--concurrency=1")
        rig.wait(lambda: rig.reach(rig.task("counts").delay().id)[1] > 1)
        self.waiting(rig, "lingers")
        # Its retry is held back while it runs.
        self.assertFalse([entry for entry in rig.journal() if entry[1] == "published"])
        rig.task("add", 1).apply_async(task_id="queued")
        rig.wait(lambda: "[queued] received" in rig.log())
        rig.app.control.revoke("queued")
        rig.app.control.revoke("lingers", terminate=True)
        rig.wait(lambda: ["queued", "revoked", False] in rig.journal())
        self.assertNotIn(["queued", "prerun", "store.tasks.add"], rig.journal())

    def test_the_limits_of_the_worker_count_from_the_start_on_the_device(self):
        rig = WorkerRig(self.addCleanup, self.node, "--time-limit=2")
        self.client.request("POST", "/v1/policy/pause", {})
        self.addCleanup(self.client.request, "POST", "/v1/policy/resume", {})
        rig.task("slow", "catches").apply_async(task_id="slow")
        rig.task("add", 1).apply_async(task_id="quick")
        rig.wait(lambda: "[quick] waits: no device" in rig.log())
        self.client.request("POST", "/v1/policy/resume", {})
        self.assertEqual(rig.reach("quick"), ("SUCCESS", 1))
        self.assertEqual(repr(rig.reach("slow")[1]), "TimeLimitExceeded(2.0)")


class LostDevices(unittest.TestCase):
    def test_only_tasks_with_acks_late_run_again(self):
        with cluster(3, "--allow", "command", "--max-concurrent-tasks", "4") as nodes, nodes[0].client() as client:
            rig = WorkerRig(self.addCleanup, nodes[0])
            names = ["roams", "roams_late", "roams_rejecting"]
            for lost in nodes[1:]:
                for other in nodes[1:]:
                    if other.process.poll() is None and other is not lost:
                        with other.client() as owner:
                            owner.request("POST", "/v1/policy/pause", {})
                ids = [f"{name}-{lost.name}" for name in names]
                for name, task_id in zip(names, ids):
                    rig.task(f"store.{name}").apply_async(task_id=task_id)
                first = [rig.reach(task_id, "WAITING")[1]["on"] for task_id in ids]
                # A crash, and an owner who ends the node.
                if lost is nodes[1]:
                    lost.kill()
                    with nodes[2].client() as owner:
                        owner.request("POST", "/v1/policy/resume", {})
                else:
                    # The cluster starts the task again, and the device itself must refuse to run it.
                    rig.process.send_signal(signal.SIGSTOP)
                    lost.stop()
                    lost.start()
                    again = client.wait(first[0], PATIENCE)
                    self.assertEqual((again.status, again.stderr), ("completed", b""))
                    rig.process.send_signal(signal.SIGCONT)
                state, error = rig.reach(ids[0])
                self.assertEqual((state, type(error).__name__), ("FAILURE", "WorkerLostError"))
                for task_id in ids[1:]:
                    rig.wait(lambda task_id=task_id: rig.runs(task_id, "waiting") == 2)
                rig.app.control.revoke(ids[1:], terminate=True)
                for task_id in first:
                    client.wait(task_id, PATIENCE)
                until(lambda: not client.tasks("running"))
                self.assertEqual([rig.runs(task_id, "waiting") for task_id in ids], [1, 2, 2])

    def test_a_task_outlives_a_restart_of_the_workers_node(self):
        with cluster(2, "--allow", "command") as nodes:
            rig = WorkerRig(self.addCleanup, nodes[0])
            rig.task("store.roams_late").apply_async(task_id="one")
            rig.reach("one", "WAITING")
            nodes[0].kill()
            rig.task("add", 1).apply_async(task_id="two")
            rig.wait(lambda: "[two] received" in rig.log())
            nodes[0].options += ("--peer", nodes[1].address)
            nodes[0].start()
            self.assertEqual(rig.reach("two"), ("SUCCESS", 1))
            self.assertEqual(rig.meta("one")["status"], "WAITING")
            rig.app.control.revoke("one", terminate=True)
            with nodes[0].client() as client:
                until(lambda: not client.tasks("running"))


if __name__ == "__main__":
    unittest.main()
