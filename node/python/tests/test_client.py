"""The client, synchronous and for asyncio, with a real node."""

import asyncio
import http.server
import os
import socket
import subprocess
import threading
import time
import unittest
from unittest import mock

import rc_node
from rc_node import _aio_wire, _wire
from rc_node._errors import ConnectionLost
from support import PATIENCE, NodeCase, environment


class Tasks(NodeCase):
    def test_a_task_returns_its_result(self):
        self.assertEqual(self.client.call("echo", {"text": "Grüße, 世界 🦀"}), {"text": "Grüße, 世界 🦀"})
        task = self.client.submit("python_eval", {"expression": "6 * 7"}, priority="high", name="answer")
        self.assertEqual(self.client.result(task)["result"], 42)
        self.assertEqual(self.client.result(task[:-1])["result"], 42)
        self.assertEqual(self.client.task(task)["priority"], "high")
        found = self.client.tasks("completed", limit=1000, type="python_eval", device="one", priority="high")
        self.assertEqual([row["task_id"] for row in found], [task])

    def test_errors_have_code_and_hint(self):
        with self.assertRaises(rc_node.RequestRefused) as caught:
            self.client.submit("echo", priority="now")
        self.assertEqual((caught.exception.code, caught.exception.status), ("invalid_request", 400))
        self.assertIn("priority", str(caught.exception))
        with self.assertRaises(rc_node.RequestRefused) as caught:
            self.client.result("01arz3ndektsv4rrffq69g5fav")
        self.assertEqual(caught.exception.code, "task_not_found")
        self.assertIn("rc-node ps", caught.exception.hint)
        with self.assertRaises(rc_node.TaskFailed) as caught:
            self.client.call("python_eval", {"expression": "1 / 0"})
        self.assertEqual(caught.exception.code, "task_error")
        self.assertIn("division", str(caught.exception))

    def test_what_json_cannot_hold_is_refused_before_it_changes(self):
        for payload in ({"n": float("nan")}, {"name": os.fsdecode(b"caf\xe9")}, {"data": b"bytes"}, {"x": object()}):
            with self.assertRaises((ValueError, TypeError)):
                self.client.submit("echo", payload)

    def test_a_wait_may_end_before_the_task(self):
        task = self.client.submit("sleep", {"duration": 600})
        with self.assertRaises(TimeoutError) as caught:
            self.client.result(task, timeout=0.1)
        self.assertEqual(caught.exception.task_id, task)
        self.client.cancel(task)
        self.assertEqual(self.client.wait(task).status, "cancelled")
        with self.assertRaises(rc_node.TaskFailed) as caught:
            self.client.result(task)
        self.assertEqual(caught.exception.code, "cancelled")

    def test_many_tasks_are_told_as_they_end(self):
        slow = self.client.submit("sleep", {"duration": 600})
        ids = self.client.submit_all([{"task_type": "echo", "payload": n} for n in range(50)])
        results = self.client.as_completed([slow, *ids])
        seen = {next(results).value for _ in ids}
        self.assertEqual(seen, set(range(50)))
        self.client.cancel(slow)
        self.assertEqual([result.status for result in results], ["cancelled"])

    def test_a_line_break_cannot_leave_its_header(self):
        with self.assertRaises(ValueError):
            self.client.submit("echo", idempotency_key="a\r\nb: c")

    def test_the_blocking_client_works_inside_an_event_loop(self):
        async def notebook():
            return [line.data for line in self.client.logs(self.client.submit("echo"))], self.client.call("echo", 1)

        self.assertEqual(asyncio.run(notebook())[1], 1)

    def test_a_key_makes_a_request_safe_to_repeat(self):
        first = self.client.submit("echo", 1, idempotency_key="one")
        self.assertEqual(self.client.submit("echo", 1, idempotency_key="one"), first)

    def test_batches_and_flows(self):
        batch = self.client.submit_batch([{"task_type": "echo", "payload": n} for n in range(3)], name="批次")
        self.assertEqual(sorted(result.value for result in self.client.as_completed(batch.task_ids)), [0, 1, 2])
        view = self.client.batch(batch.batch_id)
        self.assertEqual((view["name"], view["completed"], view["total"]), ("批次", 3, 3))
        flow = {
            "tasks": {
                "a": {"task_type": "echo", "payload": {"n": "{{n}}"}},
                "b": {"task_type": "echo", "payload": "{{tasks.a.result.n}}"},
            }
        }
        self.assertEqual(self.client.result(self.client.submit_flow(flow, n=7).names["b"]), 7)

    def test_schedules(self):
        added = self.client.add_schedule("greet", "@daily", "echo", {"n": 1}, zone="Asia/Tokyo", priority="low")
        self.assertEqual((len(added["next"]), added["next"][0][11:16]), (5, "15:00"))
        self.assertEqual([(row["name"], row["runs"]) for row in self.client.schedules()], [("greet", 'echo {"n": 1}')])
        run = self.client.request("POST", "/v1/schedules/greet/run")
        self.assertEqual(self.client.result(run["task_id"]), {"n": 1})
        self.assertEqual(self.client.task(run["task_id"])["priority"], "low")
        self.client.remove_schedule("greet")
        self.assertEqual(self.client.schedules(), [])

    def test_devices_statistics_and_events(self):
        self.assertEqual([device["name"] for device in self.client.devices()], ["one"])
        self.assertEqual(self.client.node()["name"], "one")
        self.assertIn("total", self.client.stats("1h", by="type"))
        self.assertEqual(self.client.get("/v1/cluster")["name"], "one")
        listening, seen = threading.Event(), []

        def listen():
            listening.set()
            for event in self.client.events(kind=["on_complete", "on_error"], type="sleep"):
                seen.append(event["event"])
                return

        listener = threading.Thread(target=listen)
        listener.start()
        listening.wait()
        while listener.is_alive():
            # A node records events from the first listener on.
            self.client.call("sleep", {"duration": 0})
            listener.join(0.1)
        self.assertEqual(seen, ["on_complete"])

    def test_http_needs_the_token_and_finds_that_of_this_device(self):
        with rc_node.Client(self.node.url, data_dir=self.node.data) as client:
            self.assertEqual(client.call("echo", 1), 1)
        with (
            rc_node.Client(self.node.url, token="x" * 40) as client,
            self.assertRaises(rc_node.RequestRefused) as caught,
        ):
            client.devices()
        self.assertEqual(caught.exception.code, "unauthorized")
        with self.assertRaises(ValueError):
            rc_node.Client("localhost:0")


class Commands(NodeCase):
    def test_bytes_come_back_as_they_were_written(self):
        every = bytes(range(256))
        done = self.client.run(["cat"], input=every)
        self.assertEqual((done.returncode, done.stdout, done.truncated), (0, every, False))
        done = self.client.run("cat; echo Ärger >&2; exit 3", input="héllo")
        self.assertEqual((done.returncode, done.text, done.stderr.decode()), (3, "héllo", "Ärger\n"))
        with self.assertRaises(rc_node.TaskFailed):
            done.check()

    def test_software_goes_into_the_payload(self):
        with self.assertRaisesRegex(rc_node.RequestRefused, "write ==1"):
            self.client.run("true", software=["ffmpeg", "pip:a=1"])
        # The owner of this node has not allowed software.
        with self.assertRaises(rc_node.RequestRefused) as refused:
            self.client.run("true", software="ffmpeg")
        self.assertEqual(refused.exception.code, "software_unavailable")

    def test_secrets_go_into_the_payload(self):
        for secrets in ("KEY", ["KEY:file"]):
            with self.assertRaisesRegex(rc_node.RequestRefused, "no secret is named KEY"):
                self.client.run("true", secrets=secrets)

    def test_long_output_is_whole_though_its_reader_is_late(self):
        pauses = iter([3])
        done = self.client.run("seq 500000", on_log=lambda _: time.sleep(next(pauses, 0)))
        self.assertEqual((done.truncated, done.stdout.count(b"\n")), (False, 500000))
        lines = []
        self.client.run("echo a; echo b", on_log=lambda line: lines.append(line.data))
        self.assertEqual(b"".join(lines), b"a\nb\n")

    def test_files_go_in_and_come_back(self):
        film = self.directory / "film.txt"
        film.write_bytes(b"x" * 1000)
        done = self.client.run(
            "cat film.txt more > all; mkdir -p d; wc -c < all > d/größe.txt",
            files={"film.txt": film, "more": b"y"},
            out=["d/*.txt"],
            out_dir=self.directory,
        )
        self.assertEqual(done.files, ["d/größe.txt"])
        self.assertEqual((self.directory / "d/größe.txt").read_text().strip(), "1001")
        self.assertEqual(self.client.run(["wc", "-c"], input=film).text.strip(), "1000")

    def test_files_are_as_the_local_shell_leaves_them(self):
        line = (
            "mkdir -p results/empty; cp -p secret results/copy; echo 2 >> secret; echo 3 > link;"
            "touch -d 2009-05-06 old; echo 4 > run; chmod 750 run;"
            "for n in $(seq 60); do cp -p results/copy results/$n; done"
        )

        def after(name, run):
            root = self.directory / name
            root.mkdir()
            (root / "secret").write_text("1\n")
            (root / "secret").chmod(0o600)
            os.utime(root / "secret", ns=(1, 1_241_600_000_000_000_005))
            (root / "link").symlink_to("target")
            run(root)
            found = {}
            for path in root.rglob("*"):
                about = path.lstat()
                date = about.st_mtime_ns if about.st_mtime < 1.5e9 else None
                found[path.relative_to(root)] = (oct(about.st_mode), date, path.is_file() and path.read_text())
            return found

        out = ["results/", "secret", "link", "old", "run"]
        here = after(
            "here", lambda root: subprocess.run(line, shell=True, cwd=root, env={"TZ": "UTC", "PATH": os.defpath})
        )
        there = after(
            "there",
            lambda root: self.client.run(
                line, files=[root / "secret"], out=out, out_dir=root, env={"TZ": "UTC"}
            ).check(),
        )
        self.assertEqual(there, here)

    def test_a_command_resumes_from_its_checkpoint(self):
        line = "cat state/a && exit; echo saved > state/a; exit 85"
        self.assertEqual(self.client.run(line, checkpoint="state/", checkpoint_every="1m").check().text, "saved\n")

    def test_no_file_is_lost_and_a_missing_one_is_named(self):
        root = self.directory / "kept"
        root.mkdir()
        (root / "all").write_text("old")
        with self.assertLogs("rc_node") as logs:
            self.client.run("echo new >> all", out=["all", "*.png"], out_dir=root)
        self.assertEqual([path.read_text() for path in root.glob(".rc-node-backup/all.*")], ["old"])
        self.assertIn("'*.png'", logs.output[-1])

        def edit(line):
            (root / "all").write_text("saved meanwhile")

        self.client.run("echo", files=[root / "all"], out=["all"], out_dir=root, on_log=edit)
        with self.assertRaises(rc_node.TaskFailed) as caught:
            self.client.run("echo; sed -i s/s/S/ all", files=[root / "all"], out=["all"], out_dir=root, on_log=edit)
        self.assertEqual((caught.exception.code, (root / "all").read_text()), ("files_missing", "saved meanwhile"))

    def test_a_pattern_may_match_nothing_but_a_name_may_not(self) -> None:
        with self.assertLogs("rc_node") as logs:
            self.client.run("echo ok > log", out=["failures/*.png"], out_dir=self.directory).check()
        self.assertRegex(logs.output[-1], "not fetched.*log.*workdir get")
        with self.assertRaisesRegex(rc_node.TaskFailed, "not fetched.*log"):
            self.client.run("echo ok > log", out=["report.png"], out_dir=self.directory)

    def test_an_interrupted_wait_cancels_the_command(self):
        def interrupt(line):
            raise KeyboardInterrupt

        with self.assertRaises(KeyboardInterrupt):
            self.client.run("echo; exec sleep 600", on_log=interrupt, name="interrupted")
        (task,) = [row["task_id"] for row in self.client.tasks(limit=1000) if row["name"] == "interrupted"]
        self.assertEqual(self.client.wait(task).status, "cancelled")

    def test_a_command_that_fits_nowhere_is_refused(self):
        with self.assertRaises(rc_node.NoDevice):
            self.client.run(["true"], requirements={"required_tags": ["none"]})

    def test_json_the_command_line_and_python_give_the_same_reason(self):
        requirements = {"required_tags": ["fast"]}
        words = f'closest match is {self.node.name}: lacks the tag "fast"'
        task = self.client.submit("echo", requirements=requirements)
        self.addCleanup(self.client.cancel, task)
        answer = self.client.request("GET", f"/v1/tasks/{task}")
        self.assertEqual(answer["detail"], f"nearest is {self.node.name}: required_tags fast: no")
        self.assertEqual((answer["cause"]["code"], answer["cause"]["text"]), ("closest_device", words))
        shown = subprocess.check_output(self.node.command("show", task), env=environment(self.node.home), text=True)
        self.assertIn(words, " ".join(shown.split()))
        with self.assertRaisesRegex(rc_node.StillRunning, words):
            self.client.wait(task, timeout=0.1)
        with self.assertRaisesRegex(rc_node.NoDevice, words):
            self.client.run(["true"], requirements=requirements)

    def test_the_files_of_a_task_are_listed_and_removed(self):
        def listed():
            return [row.get("task_id") for row in self.client.stores(5000)["devices"][0].get("blobs", [])]

        task_id = self.client.submit("echo", "r" * 100_000)
        self.client.result(task_id)
        self.client.prune_stores()
        self.assertIn(task_id, listed())
        self.assertGreater(self.client.remove_files(task_id)["devices"][0]["freed"], 100_000)
        self.assertNotIn(task_id, listed())
        with self.assertRaisesRegex(Exception, "were removed"):
            self.client.result(task_id)

    def test_blobs_are_files(self):
        source, copy = self.directory / "source", self.directory / "copy"
        source.write_bytes(os.urandom(3_000_000))
        blob = self.client.put_blob(source)
        self.client.get_blob(blob, copy)
        self.assertEqual(copy.read_bytes(), source.read_bytes())
        self.assertEqual(self.client.get_blob(self.client.put_blob(b"")), b"")
        with self.assertRaises(rc_node.RequestRefused):
            self.client.get_blob("0" * 64, self.directory / "none")
        self.assertEqual([path.name for path in self.directory.iterdir() if path.name.startswith(("none", "."))], [])
        with self.assertRaises(OSError) as caught, open("/dev/full", "wb", buffering=0) as full:
            self.client.get_blob(blob, full)
        self.assertNotIsInstance(caught.exception, rc_node.Error)


class Services(NodeCase):
    options = ("--allow", "command,serve")

    def test_a_service_is_added_changed_and_removed(self):
        def states():
            return [(row["name"], row["status"], row["replicas"]) for row in self.client.services()]

        for command in ("exec sleep 600", ["sleep", "601"], {"argv": ["sleep", "602"]}):
            added = self.client.add_service("bot", command, priority="low")
            deadline = time.monotonic() + PATIENCE
            while states() != [("bot", "ready", 1)]:
                self.assertLess(time.monotonic(), deadline, self.client.services())
                time.sleep(0.05)
        self.assertEqual(self.client.task(self.client.services()[0]["tasks"][0]["task_id"])["priority"], "low")
        self.assertGreater(self.client.restart_service("bot")["revision"], added["revision"])
        self.client.scale_service("bot", 0)
        self.assertEqual(states(), [("bot", "stopped", 0)])
        self.client.remove_service("bot")

        async def with_client():
            async with self.node.aio() as client:
                added = await client.add_service(
                    "web", "true", port=8000, replicas=0, ready="/up", idle="10m", stop_timeout="1m", publish=True
                )
                self.assertEqual(added["host"], "web.local")
                with self.assertRaisesRegex(rc_node.RequestRefused, "stop_timeout"):
                    await client.add_service("web", "true", stop_timeout="soon")
                self.assertEqual((added["port"], added["ready"], added["idle"]), (8000, "/up", 600))
                await client.remove_service("web")
                self.assertEqual(await client.services(), [])

        asyncio.run(with_client())

    def test_a_volume_passes_from_a_command_to_a_service_and_back(self):
        self.client.run("echo first > data/log", volume="notes:data")
        self.client.add_service(
            "notes", "echo second >> state/log; exec sleep 600", volume="notes:state", failover="5m"
        )
        deadline = time.monotonic() + PATIENCE
        while [row["status"] for row in self.client.services()] != ["ready"]:
            self.assertLess(time.monotonic(), deadline, self.client.services())
            time.sleep(0.05)
        (volume,) = self.client.volumes()
        self.assertEqual((volume["used_by"], volume["failover"]), ("service notes", 300))
        self.assertEqual(self.client.move_volume("notes", volume["device"])["device"], volume["device"])
        with self.assertRaisesRegex(rc_node.Error, "the service notes uses the volume"):
            self.client.remove_volume("notes")

        self.client.remove_service("notes")
        self.assertEqual(self.client.run("cat data/log", volume="notes:data").text, "first\nsecond\n")
        self.client.remove_volume("notes")
        self.assertEqual(self.client.volumes(), [])


class Asyncio(NodeCase):
    def check(self, what):
        async def with_client():
            async with self.node.aio() as client:
                await asyncio.wait_for(what(client), PATIENCE)

        asyncio.run(with_client())

    def test_hundreds_of_tasks_at_once(self):
        async def what(client):
            answers = await asyncio.gather(*[client.call("echo", n) for n in range(300)])
            self.assertEqual(answers, list(range(300)))
            # More than the connections that the client may have.
            ids = await client.submit_all([{"task_type": "sleep", "payload": {"duration": 0.2}}] * 80)
            ends = await asyncio.gather(*[client.wait(task) for task in ids])
            self.assertEqual({end.status for end in ends}, {"completed"})
            self.assertEqual(len([end async for end in client.as_completed(ids)]), 80)

        self.check(what)

    def test_commands_blobs_and_errors(self):
        async def what(client):
            done = await client.run("cat; exit 4", input=b"\xff\x00", files={"a": b"1"})
            self.assertEqual((done.returncode, done.stdout), (4, b"\xff\x00"))
            data = os.urandom(700_000)
            self.assertEqual(await client.get_blob(await client.put_blob(data)), data)
            with self.assertRaises(rc_node.RequestRefused):
                await client.submit("echo", priority="now")
            with self.assertRaises(rc_node.RequestRefused):
                await client.wait("01arz3ndektsv4rrffq69g5fav")
            task = await client.submit("sleep", {"duration": 600})
            with self.assertRaises(rc_node.StillRunning) as caught:
                await client.result(task, timeout=0.1)
            self.assertEqual(caught.exception.task_id, task)
            await client.cancel(task)

        self.check(what)

    def test_a_refusal_is_read_though_the_request_was_not(self):
        async def what(client):
            task = await client.submit("echo")
            await client.wait(task)
            for _ in range(50):
                with self.assertRaises(rc_node.RequestRefused) as caught:
                    await client.retry(task)
            self.assertEqual(caught.exception.status, 409)
            async with rc_node.AsyncClient(self.node.url, token="x" * 40) as stranger:
                with self.assertRaises(rc_node.RequestRefused) as caught:
                    await stranger.put_blob(bytes(30_000_000))
            self.assertEqual(caught.exception.code, "unauthorized")

        self.check(what)

    def test_an_answer_is_read_after_a_failed_write(self):
        async def what(_):
            ours, theirs = socket.socketpair()
            _, connection = await asyncio.get_running_loop().create_connection(_aio_wire.LoopConnection, sock=ours)
            with theirs:
                theirs.send(b"refused")
            await connection.send(memoryview(b"more"))
            self.assertEqual(await connection.receive(), b"refused")

        self.check(what)

    def test_a_cancelled_call_cancels_the_command(self):
        async def what(client):
            started = asyncio.Event()
            run = asyncio.ensure_future(
                client.run("echo; exec sleep 600", on_log=lambda line: started.set(), name="cancelled")
            )
            await started.wait()
            run.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await run
            (task,) = [row["task_id"] for row in await client.tasks(limit=1000) if row["name"] == "cancelled"]
            self.assertEqual((await client.wait(task)).status, "cancelled")

        self.check(what)


class Away(NodeCase):
    def test_waiting_outlives_a_node_that_is_started_again(self):
        ended = []
        task = self.client.submit("sleep", {"duration": 0.5})
        slow = self.client.submit("sleep", {"duration": 1})
        waiting = threading.Thread(
            target=lambda: ended.extend([self.client.wait(task), *self.client.as_completed([task, slow])])
        )
        waiting.start()
        self.node.kill()
        self.node.start()
        waiting.join()
        self.assertEqual([end.status for end in ended], ["completed"] * 3)

    def test_a_node_that_stays_away_is_an_error(self):
        client = rc_node.Client(data_dir=self.home / "nowhere", start=False, patience=0.1)
        with self.assertRaises(ConnectionError) as caught:
            client.devices()
        self.assertEqual(caught.exception.code, "no_node")
        self.assertIsInstance(rc_node.NoNode("x"), rc_node.Error)
        self.assertTrue(issubclass(ConnectionLost, ConnectionError))


class OtherServers(unittest.TestCase):
    """Answers that today's node does not give: those of a proxy, and of a node that dies."""

    def ask(self, answer, *args):
        """The values or the errors' codes that both clients get from `call`."""

        class Server(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                self.wfile.write(answer(self.rfile.read(int(self.headers["Content-Length"]))))

        async def aio(url):
            async with rc_node.AsyncClient(url, token="x") as client:
                return await client.call(*args)

        def sync(url):
            with rc_node.Client(url, token="x") as client:
                return client.call(*args)

        found = []
        with http.server.HTTPServer(("127.0.0.1", 0), Server) as server:
            threading.Thread(target=server.serve_forever, args=[0.01]).start()
            try:
                for way in (sync, lambda url: asyncio.run(aio(url))):
                    try:
                        found.append(way(f"http://127.0.0.1:{server.server_port}"))
                    except rc_node.Error as error:
                        found.append(error.code)
            finally:
                server.shutdown()
        return found

    DONE = b'{"task_id": "t", "status": "completed", "result": 7}'

    def test_an_answer_counts_only_if_it_is_whole(self):
        chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;x\r\n \r\n%x\r\n%b\r\n"
        chunked %= (len(self.DONE), self.DONE)
        for answer, expected in (
            (b"HTTP/1.0 200 OK\r\n\r\n" + self.DONE, 7),
            (chunked + b"0\r\n\r\n", 7),
            (chunked, "connection_lost"),
            (b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n" + self.DONE, "connection_lost"),
            (b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n" + self.DONE, "connection_lost"),
            (b"HTTP/1.1 502 Bad Gateway\r\n\r\n<html>", "unknown_answer"),
            (b"SSH-2.0\r\n\r\n", "connection_lost"),
        ):
            self.assertEqual(self.ask(lambda _, answer=answer: answer, "echo"), [expected] * 2, answer)


class Slow(unittest.TestCase):
    """A node that takes longer for a request than the client waits at first, and one that no longer answers."""

    def setUp(self):
        for module in (_wire, _aio_wire):
            patch = mock.patch.object(module, "ANSWER_SECONDS", 0.05)
            patch.start()
            self.addCleanup(patch.stop)

    def submit(self, url):
        """The ids that both clients get."""

        async def aio():
            async with rc_node.AsyncClient(url, token="x") as client:
                return await client.submit("echo")

        with rc_node.Client(url, token="x") as client:
            # Longer than what the system takes from the client before the node reads it.
            return [client.submit("echo", "x" * 20_000_000), asyncio.run(aio())]

    def test_a_busy_node_gets_the_time_that_it_needs(self):
        asked = threading.Event()

        class Node(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                asked.set()
                self.answer(b"{}")

            def do_POST(self):
                # Reads and answers only after the client has become impatient.
                asked.wait()
                asked.clear()
                self.rfile.read(int(self.headers["Content-Length"]))
                asked.wait()
                self.answer(b'{"task_id": "t"}')

            def answer(self, body):
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node) as node:
            threading.Thread(target=node.serve_forever).start()
            try:
                self.assertEqual(self.submit(f"http://127.0.0.1:{node.server_port}"), ["t", "t"])
            finally:
                node.shutdown()

    def test_a_node_that_hangs_is_an_error(self):
        silent = mock.patch.object(_wire, "ALIVE_SECONDS", 0.05)
        with silent, socket.create_server(("127.0.0.1", 0)) as node:
            port = node.getsockname()[1]
            with self.assertRaises(ConnectionLost) as caught:
                self.submit(f"http://127.0.0.1:{port}")
            self.assertIn("in time", str(caught.exception))


if __name__ == "__main__":
    unittest.main()
