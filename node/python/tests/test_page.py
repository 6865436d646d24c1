"""The web page in a real browser, served by three nodes."""

import base64
import csv
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
import zipfile
from pathlib import Path

from support import PATIENCE, QUIET, Node, environment, needs

needs("chromium", "playwright", "axe_playwright_python", "numpy", "zxingcpp")

import numpy  # noqa: E402
import zxingcpp  # noqa: E402
from axe_playwright_python.sync_playwright import Axe  # noqa: E402
from playwright.sync_api import expect, sync_playwright  # noqa: E402

MARKUP = "<img src=x onerror=alert(1)>"
# A picture of one pixel.
DOT = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
VIEWS = ("overview", "tasks", "batches", "schedules", "services", "devices", "software", "secrets", "submit")
VIEWS += ("browsers", "device", "invite")


class PageCase(unittest.TestCase):
    """Tests that share a browser, and nodes of these names."""

    names = ("one", "two", "three")
    options = ("--allow", "command")

    @classmethod
    def setUpClass(cls):
        cls.home = Path(tempfile.mkdtemp(prefix="rc-page-"))
        cls.addClassCleanup(shutil.rmtree, cls.home, ignore_errors=True)
        first = cls.start("one", ticket=None)
        ticket = cls.run_node(first, "invite").strip()
        cls.nodes = [first, *(cls.start(name, ticket) for name in cls.names[1:])]
        cls.client = first.client()
        cls.addClassCleanup(cls.client.close)
        playwright = sync_playwright().start()
        cls.addClassCleanup(playwright.stop)
        cls.chromium = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=QUIET)
        cls.addClassCleanup(cls.chromium.close)
        expect.set_options(timeout=PATIENCE * 1000)

    @classmethod
    def start(cls, name, ticket):
        tags = ["--tag", "movable"] if ticket else []
        node = Node(cls.home, *cls.options, *tags, name=name, ticket=ticket)
        # Some tests end nodes by themselves.
        cls.addClassCleanup(lambda: node.process.poll() is None and node.stop())
        return node

    @classmethod
    def run_node(cls, node, *words):
        return subprocess.run(
            node.command(*words), env=environment(cls.home), check=True, stdout=subprocess.PIPE, text=True
        ).stdout

    def browser(self, node=None, *options, **settings):
        """A new browser, signed in as `rc-node open` does it. Any dialog is markup of a user that ran."""
        address = self.run_node(node or self.nodes[0], "open", "--print", *options).strip()
        context = self.chromium.new_context(locale="en-GB", **settings)
        self.addCleanup(context.close)
        page = context.new_page()
        page.set_default_timeout(PATIENCE * 1000)
        page.on("dialog", lambda dialog: self.fail(f"a text ran as a program: {dialog.message}"))
        errors = []
        page.on("pageerror", lambda error: errors.append(str(error)))
        self.addCleanup(lambda: self.assertEqual(errors, []))
        page.goto(address)
        expect(page.get_by_role("navigation")).to_be_visible()
        self.assertNotIn("#", page.url, "the code stays in the history")
        return page

    def go(self, page, view):
        page.goto(f"{page.url.split('?')[0]}?view={view}")
        expect(page.locator("main .view > *").first).to_be_attached()

    def findings(self, page):
        """What an accessibility check finds serious."""
        found = [one for one in Axe().run(page).response["violations"] if one["impact"] in ("serious", "critical")]
        return [(one["id"], node["html"][:200]) for one in found for node in one["nodes"]]


class PageTest(PageCase):
    def test_a_browser_without_a_session_is_refused(self):
        address = self.run_node(self.nodes[0], "open", "--print").strip()
        for is_first in (True, False):
            context = self.chromium.new_context()
            self.addCleanup(context.close)
            page = context.new_page()
            page.goto(address)
            shown = page.get_by_role("navigation") if is_first else page.get_by_role("heading", name="not signed in")
            expect(shown).to_be_visible()
        self.assertEqual(page.request.get(f"{self.nodes[0].url}/v1/peers").status, 401)

    def test_a_task_runs_moves_and_ends(self):
        page = self.browser()
        self.go(page, "submit")
        page.get_by_label("Command line").fill("echo hello from the sofa")
        page.get_by_role("button", name="Run", exact=True).click()
        expect(page.locator("pre.output")).to_contain_text("hello from the sofa")
        expect(page.get_by_text("✓ completed").first).to_be_visible()

        command = {"command": "echo begun on $RC_TASK_EPOCH; sleep 4; echo ended"}
        task = self.client.submit("command", command, requirements={"required_tags": ["movable"]})
        self.go(page, f"task&id={task}")
        expect(page.locator("pre.output")).to_contain_text("begun")
        name = self.client.task(task)["device"]
        victim = next(node for node in self.nodes if node.name == name)
        victim.kill()
        expect(page.locator(".timeline li")).to_have_count(2)
        expect(page.locator("pre.output")).to_contain_text("ended")
        expect(page.get_by_text("✓ completed").first).to_be_visible()
        victim.start()

    def test_files_are_dropped_and_a_picture_comes_back(self):
        page = self.browser()
        self.go(page, "submit")
        page.get_by_label("Command line").fill("cat dot.png; cp dot.png again.png")
        page.get_by_label("Files to bring back").fill("again.png")
        # As if dragged from a file manager.
        data = page.evaluate_handle(
            """bytes => {
                const data = new DataTransfer()
                data.items.add(new File([Uint8Array.from(atob(bytes), c => c.charCodeAt(0))], "dot.png"))
                return data
            }""",
            DOT,
        )
        page.locator(".drop").dispatch_event("drop", {"dataTransfer": data})
        expect(page.get_by_role("button", name="remove dot.png")).to_be_visible()
        page.get_by_role("button", name="Run", exact=True).click()
        for picture in (page.get_by_role("img", name="again.png"), page.get_by_role("img", name="Output")):
            expect(picture).to_be_visible()
            page.wait_for_function("picture => picture.naturalWidth == 1", arg=picture.element_handle())

    def test_a_command_names_its_software(self):
        page = self.browser()
        self.go(page, "submit")
        page.get_by_label("Command line").fill("true")
        page.get_by_label("Software to install").fill("ffmpeg  pip:a=1")
        page.get_by_role("button", name="Run", exact=True).click()
        expect(page.get_by_text('"pip:a=1": = is not an operator for wheels')).to_be_visible()

    def test_forms_for_types_and_templates(self):
        page = self.browser()
        self.go(page, "submit")
        page.get_by_label("Type").select_option("python_eval")
        page.get_by_label("expression").fill("[{'device': 'attic', 'tasks': 7}]")
        page.get_by_role("button", name="Submit", exact=True).click()
        expect(page.get_by_role("row", name="attic 7")).to_be_visible()
        expect(page.get_by_text("for attempt 1, with a score of")).to_be_visible()

        flow = self.home / "greet.json"
        greet = {"task_type": "echo", "payload": {"message": "{{greeting}}"}}
        after = {"task_type": "echo", "after": ["greet"]}
        flow.write_text(json.dumps({"variables": {"greeting": "hi"}, "tasks": {"greet": greet, "last": after}}))
        self.run_node(self.nodes[0], "template", "add", "welcome", str(flow))
        self.go(page, "submit")
        page.get_by_text("welcome").click()
        page.get_by_label("greeting").fill("good evening")
        page.locator("details[open]").get_by_role("button", name="Run").click()
        expect(page.locator(".graph g.completed")).to_have_count(2)
        page.get_by_role("link", name="greet").click()
        expect(page.locator("pre").filter(has_text='"message": "good evening"').first).to_be_visible()

    def test_a_schedule_is_run_and_paused(self):
        self.run_node(self.nodes[0], "schedule", "add", "nightly", "0 2 * * *", "--type", "echo", "-p", "message=hi")
        page = self.browser()
        self.go(page, "schedules")
        expect(page.get_by_role("list", name="Next").get_by_role("listitem")).to_have_count(5)
        expect(page.get_by_role("list", name="Next")).to_contain_text(re.compile(r":\d\d.* [A-Z]{3}"))
        page.get_by_role("button", name="Run now: nightly").click()
        expect(page.get_by_role("link", name="completed")).to_be_visible()
        page.get_by_role("button", name="Pause: nightly").click()
        expect(page.get_by_role("button", name="Resume: nightly")).to_be_visible()
        page.get_by_role("searchbox").fill("weekly")
        expect(page.get_by_role("heading", name="nightly")).to_have_count(0)

    def test_a_search_for_batches_stands_in_the_address(self):
        self.client.submit_batch([{"task_type": "echo"}], name="tax papers")
        self.client.request("POST", "/v1/batches", {"tasks": [{"task_type": "echo"}], "description": "holiday films"})
        page = self.browser()
        self.go(page, "batches")
        page.get_by_role("searchbox").fill("Films holi")
        page.reload()
        expect(page.get_by_role("rowheader").get_by_role("link")).to_have_text(["holiday films"])

    def test_a_device_that_is_gone_is_removed(self):
        page = self.browser()
        self.go(page, "devices")
        gone = self.start("four", self.client.get("/v1/invite")["ticket"])
        card = page.locator(".device").filter(has_text="four")
        expect(card.get_by_role("button", name="Pause: four")).to_be_visible()
        gone.kill()
        card.locator("summary").click()
        card.get_by_role("button", name="Remove for good: four").click()
        expect(card).to_have_count(0)
        self.assertNotIn("four", [device["name"] for device in self.client.devices()])

    def test_a_hundred_devices_are_drawn_once(self):
        page = self.browser()
        peers, series = (page.request.get(f"{self.nodes[0].url}/v1/{name}").json() for name in ("peers", "series"))
        many = [{**peers[0], "id": f"{n:026}", "name": f"device-{n}", "me": False} for n in range(100)]
        page.route("**/v1/peers", lambda route: route.fulfill(json=many))
        page.route("**/v1/series*", lambda route: route.fulfill(json=series))
        self.go(page, "overview")
        page.get_by_role("link", name="All 100 devices").click()
        cards = page.locator(".device")
        expect(cards).to_have_count(100)
        page.get_by_role("searchbox").fill("device-42")
        expect(cards).to_have_count(1)
        card = cards.element_handle()
        # The second update begins after the first has been drawn.
        for _ in range(2):
            with page.expect_response("**/v1/peers"):
                self.client.submit("echo", {})
        self.assertTrue(card.evaluate("card => card.isConnected"), "a card was drawn anew without a change")

    def test_charts_have_a_scale_and_times(self):
        page = self.browser(timezone_id="Asia/Shanghai")
        series = page.request.get(f"{self.nodes[0].url}/v1/series").json()
        series.update(to="2026-01-31T10:00:00.000Z", step_seconds=900)
        for measure in series["series"]:
            measure["values"] = [0, 7, None, 3, 5]
        page.route("**/v1/series*", lambda route: route.fulfill(json=series))
        page.reload()
        expect(page.locator(".chart")).to_have_count(4)
        labels = page.locator(".chart").first.locator("span")
        expect(labels).to_have_text(["Running tasks", "5", "8", "4", "0", "17:00", "17:30", "18:00"])
        page.get_by_text("All charts").click()
        expect(page.locator(".chart")).to_have_count(len(series["series"]))

    def test_a_late_schedule_and_a_failed_check_are_not_all_right(self):
        page = self.browser()
        late = {"kind": "run_late", "topic": "schedules", "severity": "warning", "name": "report"}
        page.route("**/v1/troubles?topics=schedules*", lambda route: route.fulfill(json=[late]))
        page.route("**/v1/troubles?topics=stores", lambda route: route.fulfill(status=504, json={"title": "too slow"}))
        page.reload()
        for title in ("The schedule report is late", "Could not be checked: stores"):
            expect(page.get_by_role("heading", name=title)).to_be_visible()

    def test_a_service_that_starts_again_and_again_is_not_all_right(self):
        page = self.browser()
        found = [
            {"kind": "service_starting", "topic": "services", "name": name, "count": ready, "total": replicas}
            for name, replicas, ready in [("crashes", 1, 0), ("half", 2, 1)]
        ]
        page.route("**/v1/troubles?topics=schedules*", lambda route: route.fulfill(json=found))
        page.reload()
        titles = page.locator(".trouble h2").filter(has_text="The service")
        expect(titles).to_have_text(["The service crashes is down", "The service half has 1 of 2 replicas"])

    def test_software_is_listed_with_its_devices(self):
        page = self.browser()
        packages = [{"name": "jq", "version": "1.8"}, {"name": "libgcc", "version": "16"}]
        jq = {"id": "0a", "with": ["jq>=1"], "current": True, "platforms": [{"packages": packages}]}
        listed = {"software": [{**jq, "installed": [{"device": "one", "bytes": 8e6}]}], "activities": [], "devices": []}
        page.route("**/v1/software", lambda route: route.fulfill(json=listed))
        self.go(page, "software")
        expect(page.get_by_role("row", name="jq>=1 jq 1.8 one (7.6 MiB)")).to_be_visible()
        self.go(page, "device&id=one")
        expect(page.locator(".facts").last).to_have_text("jq>=17.6 MiB")

    def test_the_manual_and_the_routes_need_no_session(self):
        context = self.chromium.new_context(locale="en-GB")
        self.addCleanup(context.close)
        page = context.new_page()
        page.goto(f"{self.nodes[0].url}/docs?page=many-files#replacement-strings")
        expect(page.get_by_role("heading", name="Replacement strings", exact=True)).to_be_in_viewport()
        page.goto(f"{self.nodes[0].url}/docs?page=tasks#results")
        expect(page.get_by_role("heading", name="Results", exact=True)).to_be_in_viewport()
        expect(page.locator("nav strong")).to_contain_text(["Guides", "Cookbook", "Reference"])
        page.get_by_role("searchbox").fill("<b> uninstall")
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", name="Search: <b> uninstall")).to_be_visible()
        page.get_by_role("main").get_by_role("link", name="Uninstall").first.click()
        expect(page.get_by_role("heading", name="Uninstall", exact=True)).to_be_in_viewport()
        page.get_by_role("link", name="All routes").click()
        page.get_by_text("POST /v1/tasks Submits tasks").click()
        expect(page.get_by_role("row", name="Idempotency-Key")).to_be_visible()
        self.assertEqual(self.findings(page), [])

    def test_a_device_is_paused_and_resumed(self):
        page = self.browser()
        self.go(page, "devices")
        page.get_by_role("button", name="Pause: two").click()
        expect(page.get_by_role("button", name="Resume: two")).to_be_visible()
        page.get_by_role("button", name="Resume: two").click()
        expect(page.get_by_role("button", name="Pause: two")).to_be_visible()

        looking = self.browser(None, "--read-only")
        self.go(looking, "devices")
        expect(looking.get_by_role("main")).to_contain_text("two")
        expect(looking.get_by_role("button", name="Pause")).to_have_count(0)
        self.go(page, "browsers")
        page.get_by_role("listitem").filter(has_text="may only look").get_by_role("button").first.click()
        expect(looking.get_by_role("heading", name="not signed in")).to_be_visible()

    def test_texts_of_users_stay_texts(self):
        page = self.browser()
        shown = self.client.submit("echo", {"message": MARKUP}, name=MARKUP)
        written = self.client.submit("command", {"argv": ["printf", f"{MARKUP}\\033[2J\\n"]}, name=MARKUP)
        for task in (shown, written):
            self.client.wait(task)
        self.client.wait(self.client.submit("command", {"command": "false"}, name=MARKUP))
        for view in ("overview", "tasks", f"task&id={shown}", f"task&id={written}"):
            self.go(page, view)
            expect(page.get_by_text(MARKUP).first).to_be_visible()
        expect(page.locator("pre.output")).to_contain_text(f"{MARKUP}␛[2J")
        self.go(page, f"task&id={shown}")
        expect(page.locator("pre").filter(has_text=f'"message": "{MARKUP}"').first).to_be_visible()

    def test_a_map_is_one_job_with_the_command_as_it_was_typed(self):
        files = [self.home / name for name in ("true", "false", "sleep 600")]
        for file in files:
            file.write_text(f"echo its own words >&2; {file.name}")
        self.run_node(self.nodes[0], "map", "--detach", "--name", "night", "sh {} && echo done", *map(str, files))

        page = self.browser(self.nodes[1])
        self.go(page, "batches")
        page.get_by_role("link", name="night").click()
        expect(page.get_by_text("rc-node map --detach --name night 'sh {} && echo done'")).to_be_visible()
        expect(page.get_by_text("rc-node attach night on one writes the results")).to_be_visible()
        expect(page.locator(".alert pre")).to_have_text("its own words")
        expect(page.get_by_role("columnheader", name="Files done")).to_be_visible()
        expect(page.get_by_role("button", name="Retry what failed")).to_be_visible()
        self.assertEqual(self.findings(page), [])

        page.get_by_role("button", name="Cancel").click()
        expect(page.get_by_role("button", name="Cancel")).to_have_count(0)
        self.assertEqual(self.client.batch("night")["by_status"], {"completed": 1, "failed": 1, "cancelled": 1})
        page.get_by_role("rowheader").get_by_role("link", name="false").click()
        expect(page.locator("pre.command")).to_have_text("sh {} && echo done")

        self.go(page, "task&id=night")
        expect(page.get_by_role("columnheader", name="Files done")).to_be_visible()

    def test_a_batch_has_outputs_and_downloads(self):
        outputs = ['{"loss": 0.10, "seed": 9007199254740993}', "=1+1", f'-2,"{MARKUP}"\n中', "-2.5"]
        tasks = [
            {
                "task_type": "command",
                "payload": {"argv": ["sh", "-c", 'printf %s "$0" | tee é.txt', output], "out": ["é.txt"]},
                "metadata": {"parameters": [["@rate", str(number)]]},
            }
            for number, output in enumerate(outputs)
        ]
        batch = self.client.request("POST", "/v1/batches", {"tasks": tasks})["batch_id"]
        page = self.browser(None, "--read-only")
        self.go(page, f"batch&id={batch}")
        expect(page.get_by_role("link", name="é.txt")).to_have_count(4)
        expect(page.get_by_role("row").nth(1)).to_contain_text(re.compile(r"#10.*completed.*0\.109007199254740993"))
        expect(page.get_by_text(MARKUP)).to_be_visible()
        self.assertEqual(self.findings(page), [])

        def download(label):
            with page.expect_download() as started:
                page.get_by_role("button", name=label).click()
            return started.value.path()

        with open(download("Download CSV"), encoding="utf-8-sig", newline="") as file:
            rows = list(csv.DictReader(file))
        self.assertEqual(list(rows[0]), ["'@rate", "status", "device", "loss", "seed", "output", "error", "task_id"])
        self.assertEqual((rows[0]["loss"], rows[0]["seed"]), ("0.10", "9007199254740993"))
        self.assertEqual([row["output"] for row in rows], ["", "'=1+1", f"'{outputs[2]}", "-2.5"])
        with zipfile.ZipFile(download("Download files")) as archive:
            files = {name: archive.read(name).decode() for name in archive.namelist()}
        self.assertEqual(files, {f"{number}/é.txt": output for number, output in enumerate(outputs, 1)})
        self.run_node(self.nodes[0], "open", "--end", "all")

    def test_the_owners_rules_are_one_form(self):
        page = self.browser(self.nodes[2])
        self.go(page, "devices")
        page.get_by_role("link", name="Owner's rules").click()

        def changed():
            with self.nodes[2].client() as client:
                limits = client.get("/v1/policy")["limits"]
            return {limit["name"]: limit["value"] for limit in limits if limit["source"] == "policy set"}

        def press(label):
            with page.expect_response(lambda answer: answer.request.method == "PATCH"):
                page.get_by_role("button", name=label).click()

        cool = page.get_by_label(re.compile("Stop above a temperature.*°C"))
        cool.fill("500")
        page.get_by_label(re.compile("Send files.*MB/s")).fill("2.5")
        press("Save")
        expect(page.locator("form").get_by_role("alert")).to_contain_text("1 to 125 °C")
        expect(page.locator("form input")).to_have_count(len(self.client.get("/v1/policy")["limits"]))
        expect(page.locator("form label > span:first-child").filter(has_text=re.compile("^[a-z]"))).to_have_count(0)
        cool.fill("")
        press("Save")
        self.assertEqual(changed().keys(), {"temp.max", "upload.max"})
        page.reload()
        expect(page.get_by_label("Send files")).to_have_value("2.5")
        expect(cool).to_have_value("")
        press("Restore the defaults")
        self.assertEqual(changed(), {})

    def test_only_the_owners_browser_adds_a_device(self):
        looking = self.browser(None, "--read-only")
        self.go(looking, "invite")
        expect(looking.get_by_text("may not add devices")).to_be_visible()
        looking.close()
        self.run_node(self.nodes[0], "open", "--end", "all")

        page = self.browser()
        page.get_by_role("link", name="Add a device").click()
        page.get_by_role("button", name="Show the words").click()
        pixels = page.get_by_role("img", name="QR code").evaluate(
            """async picture => {
                await picture.decode()
                const canvas = new OffscreenCanvas(240, 240).getContext("2d")
                canvas.drawImage(picture, 0, 0, 240, 240)
                return canvas.getImageData(0, 0, 240, 240).data.filter((_, at) => at % 4 == 0).join()
            }"""
        )
        scanned = zxingcpp.read_barcode(numpy.array(pixels.split(","), numpy.uint8).reshape(240, 240)).text
        expect(page.locator(".words")).to_have_text(f"rc-node join {self.client.get('/v1/invitations')['words']}")
        self.assertEqual(self.findings(page), [])
        self.assertEqual(page.request.get(f"{self.nodes[0].url}/v1/invitations").status, 403, "the cookie alone")
        page.get_by_role("button", name="End the invitation").click()
        expect(page.get_by_role("button", name="Show the words")).to_be_visible()
        self.assertIsNone(self.client.get("/v1/invitations"))
        new = self.start("five", scanned)
        expect(page.get_by_role("link", name="five has joined")).to_be_visible()
        new.stop()

    def test_everybody_can_use_it(self):
        self.client.call("echo", {"message": "hi"})
        for settings in (
            {"color_scheme": "dark", "viewport": {"width": 360, "height": 740}},
            {"color_scheme": "light"},
        ):
            page = self.browser(**settings)
            for view in (*VIEWS, "task&id=last"):
                self.go(page, view)
                expect(page.locator("h1").first).to_be_attached()
                self.assertEqual(self.findings(page), [], view)
                wide = page.evaluate("document.documentElement.scrollWidth - innerWidth")
                self.assertLessEqual(wide, 0, f"{view} is wider than the screen")
                for entry in page.get_by_role("navigation").get_by_role("link").all() if view == "overview" else ():
                    expect(entry).to_be_in_viewport(ratio=1)
                if directory := os.environ.get("RC_PAGE_PICTURES"):
                    name = f"{view.split('&')[0]}-{settings['color_scheme']}.png"
                    page.screenshot(path=Path(directory, name), full_page=True)
        page.get_by_role("button", name="中文").click()
        expect(page.get_by_role("link", name="概览")).to_be_visible()


class PhoneTest(PageCase):
    """Whole jobs with files, on a screen of 390 pixels."""

    NAMES = ("a b.png", 'it\'s "x".png', "$(touch harm).png", "-rf.png", "{{tasks.a.result}}.png", "image.png")
    # The name that a phone sends, and the name that the command gets.
    PHOTOS = (*zip(NAMES, NAMES), ("image.png", "image-2.png"), ("image.png", "image-3.png"))

    def phone(self, *options):
        return self.browser(None, *options, viewport={"width": 390, "height": 844})

    def choose(self, form, names):
        """Each picture ends with its number, so that a result tells where it came from."""
        dot = base64.b64decode(DOT)
        files = [{"name": name, "mimeType": "image/png", "buffer": dot + b"%d" % at} for at, name in enumerate(names)]
        form.get_by_label("Choose files").set_input_files(files)

    def download(self, page):
        with page.expect_download() as started:
            page.get_by_role("button", name="Download files").click()
        with zipfile.ZipFile(started.value.path()) as archive:
            return {name: archive.read(name)[len(base64.b64decode(DOT)) :].decode() for name in archive.namelist()}

    def assert_usable(self, page):
        self.assertEqual(self.findings(page), [])
        self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth - innerWidth"), 0)

    def test_a_family_member_runs_a_template_and_nothing_else(self):
        line = "{ cat {}; printf %s {{caption}}; } > small/{/}"
        self.run_node(self.nodes[1], "template", "add", "Sign photos", "--set", "caption=hi", "--command", line)
        self.addCleanup(self.run_node, self.nodes[1], "template", "rm", "Sign photos")
        other_job = self.client.submit_batch([{"task_type": "echo"}], name="tax papers")

        page = self.phone("--templates-only")
        expect(page.get_by_role("navigation").get_by_role("link")).to_have_text(["Submit", "Jobs"])
        page.get_by_role("button", name="Run").click()
        expect(page.get_by_role("alert")).to_have_text("Choose files first.")
        caption = " $(touch harm); '$HOME' {} *"
        self.choose(page, [sent for sent, _ in self.PHOTOS])
        page.get_by_label("caption").fill(caption)
        self.assert_usable(page)
        page.get_by_role("button", name="Run").click()

        expect(page.locator(".previews img")).to_have_count(len(self.PHOTOS))
        page.wait_for_function("() => document.querySelector('.previews img').naturalWidth == 1")
        expected = {f"small/{name}": f"{at}{caption}" for at, (_, name) in enumerate(self.PHOTOS)}
        self.assertEqual(self.download(page), expected)
        self.assert_usable(page)
        page.get_by_role("link", name="Jobs").click()
        expect(page.get_by_role("rowheader")).to_have_text(["Sign photos"])
        page.get_by_role("link", name="Submit").click()
        expect(page.get_by_label("caption")).to_have_value("hi")
        expect(page.locator(".chosen li")).to_have_count(0)

        url = self.nodes[0].url
        self.assertEqual([session["this"] for session in page.request.get(f"{url}/v1/sessions").json()], [True])
        allowed = {"get /v1/templates", "post /v1/templates/{name}/run", "post /v1/blobs", "get /v1/batches"}
        allowed |= {"get /v1/sessions"}
        stranger = self.chromium.new_context()
        self.addCleanup(stranger.close)
        for path, methods in page.request.get(f"{url}/openapi.json").json()["paths"].items():
            filled = url + re.sub(r"{\w+}", other_job.task_ids[0] if "tasks" in path else other_job.batch_id, path)
            for method in methods:
                # The others are open to everybody, or only served on the socket.
                needs_rights = stranger.request.fetch(filled, method=method).status == 401 and path != "/v1/session"
                if needs_rights and f"{method} {path}" not in allowed:
                    answer = page.request.fetch(filled, method=method)
                    self.assertEqual(answer.status, 403, f"{method} {path}")

    def test_a_line_runs_for_each_file_and_a_failure_keeps_the_form(self):
        page = self.phone()
        page.get_by_role("link", name="Submit").click()
        line, chosen = page.get_by_label("Command line"), page.locator(".drop .chosen li")
        run = page.get_by_role("button", name="Run", exact=True)
        self.choose(page.locator(".drop"), ["image.png", "image.png"])
        line.fill("sh -c 'wc {}'")
        run.click()
        expect(page.get_by_role("alert")).to_contain_text("could run as commands")

        line.fill("cp {} --no-such-option")
        run.click()
        page.get_by_role("link", name="Change it and run it again").click()
        expect(line).to_have_value("cp {} --no-such-option")
        expect(chosen).to_have_count(2)
        line.fill("cp {} {.}-copy.png")
        run.click()
        expect(page.locator(".previews img")).to_have_count(2)
        self.assertEqual(self.download(page), {"image-copy.png": "0", "image-2-copy.png": "1"})
        page.get_by_role("link", name="Jobs").click()
        expect(page.get_by_role("link", name="cp {} {.}-copy.png")).to_be_visible()

    def test_one_command_shows_the_files_that_it_made(self):
        page = self.phone()
        self.go(page, "submit")
        page.get_by_label("Command line").fill('for f in *.png; do cp "$f" "new-$f"; done')
        page.reload()
        self.choose(page.locator(".drop"), ["a.png", "a.png"])
        page.get_by_role("button", name="Run", exact=True).click()
        expect(page.locator(".previews img")).to_have_count(2)
        self.assertEqual(self.download(page), {"new-a.png": "0", "new-a-2.png": "1"})
        self.assert_usable(page)


class OverviewTest(PageCase):
    names = ("one", "two")
    options = ("--allow", "command,serve", "--blobs-max-bytes", "1MB")

    def test_a_device_that_is_alone_is_led_to_the_nodes_nearby(self):
        page = self.browser()
        alone = self.client.request("GET", "/v1/cluster") | {"members": 1}
        page.route("**/v1/cluster", lambda route: route.fulfill(json=alone))
        page.route("**/v1/nearby", lambda route: route.fulfill(json={"nodes": ["<b>192.0.2.7"]}))
        page.reload()
        expect(page.get_by_text("Nodes nearby: <b>192.0.2.7")).to_be_visible()
        expect(page.get_by_role("heading", level=1)).to_have_text("One thing needs attention")

    def test_troubles_come_first_and_go_when_they_are_mended(self):
        def post(path, **body):
            return self.client.request("POST", f"/v1/{path}", body or None)

        page = self.browser()
        expect(page.get_by_role("heading", level=1)).to_have_text("Everything is all right")
        sections = ["Running now", "Devices", "Metrics of this device"]
        expect(page.locator(".heading h2")).to_have_text(sections)
        expect(page.locator(".card.device")).to_have_count(2)

        self.nodes[1].stop()
        backup = {"task_type": "command", "payload": {"argv": ["sh", "-c", "echo no such folder >&2; exit 23"]}}
        post("schedules", name="backup", when="0 2 1 1 *", task=backup)
        post("schedules/backup/run")
        fails = {"task_type": "command", "payload": {"command": "exit 3"}}
        self.client.wait(self.client.submit(**fails, name="build"))
        # So many that they would push the other failures out of a short list.
        self.client.submit_batch([fails] * 21, name="sweep")
        self.client.submit("echo", {}, name="render", requirements={"required_tags": ["gpu"]})
        post("services", name="web", task={**fails, "requirements": {"required_tags": ["gpu"]}})
        self.client.submit("command", {"command": "sleep 600"}, name="training")
        big = self.client.submit("command", {"command": "head -c 950000 /dev/urandom >big", "out": ["big"]})
        self.client.wait(big)
        post("secrets/API_KEY", value="hunter2", devices=["one"])
        page.reload()
        titles = ["The schedule backup has failed", "The service web is down", "sweep: 21 of 21 tasks have failed"]
        titles += ["build has failed", "No device can run render", "The store of one is full", "two is offline"]
        expect(page.locator(".trouble h2")).to_have_text(titles)
        expect(page.get_by_role("heading", level=1)).to_have_text("7 things need attention")
        expect(page.locator(".trouble").filter(has=page.get_by_role("link")).locator(".small")).to_have_count(7)
        expect(page.get_by_role("row", name="training")).to_contain_text("running")
        self.assertEqual(self.findings(page), [])

        with self.subTest("Chrome 80"):
            self.in_old_chrome(
                *("overview=7 things need attention", "tasks=training", "task&id=build=exited with code 3"),
                *("batches=21 failed", "batch&id=last=exited with code 3", "schedules=Latest run", "services=0 of 1"),
                *("software=No software yet", "secrets=API_KEY", "devices=offline", "device=results take"),
                *("invite=Show the words", "submit=Templates", "browsers=this browser"),
            )

        page.locator(".trouble").first.get_by_role("link").click()
        first = page.locator(".view pre, .view h2")
        for place, text in enumerate(["sh -c 'echo no such folder >&2; exit 23'", "Failed · one", "no such folder"]):
            expect(first.nth(place)).to_have_text(text)
        self.go(page, "secrets")
        expect(page.get_by_role("row", name="API_KEY one")).to_be_visible()
        self.assertNotIn("hunter2", page.content())
        self.go(page, "device")
        about = self.client.get("/v1/cluster")
        for text in (self.nodes[0].address, f"rc-node {about['version']}", "cores", "not allowed software"):
            expect(page.locator(".cards")).to_contain_text(text)
        page.get_by_label("Remove: big").click()
        page.get_by_role("button", name="Remove for good: big").click()
        expect(page.get_by_role("link", name="big")).to_have_count(0)
        for view, name in (("services", "web"), ("schedules", "backup")):
            self.go(page, view)
            page.get_by_label(f"Remove: {name}").click()
            page.get_by_role("button", name=f"Remove for good: {name}").click()
            expect(page.get_by_role("heading", name=name)).to_have_count(0)

        self.client.run("true", volume="notes:data")
        self.go(page, "overview")
        page.reload()
        page.locator(".trouble").get_by_role("link", name="The volume notes has no recent second copy").click()
        expect(page.get_by_role("row", name="notes")).to_contain_text("no other device that stores volumes is online")
        self.assertEqual(self.findings(page), [])
        page.get_by_label("Remove: notes").click()
        page.get_by_role("button", name="Remove for good: notes").click()
        expect(page.get_by_role("heading", name="Volumes")).to_be_hidden()

        self.go(page, "overview")
        expect(page.locator(".trouble h2")).to_have_text([*titles[2:5], titles[6]])
        for title in (*titles[2:5], titles[6]):
            page.get_by_role("button", name=f"Dismiss: {title}").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Nothing new needs attention")
        self.nodes[0].kill()
        expect(page.get_by_role("alert")).to_contain_text("out of date")
        expect(page.get_by_role("heading", level=1)).to_be_hidden()

    def in_old_chrome(self, *views):
        if platform.machine() != "x86_64":
            self.skipTest("Qt 5.15.0 has no wheel for this processor")
        needs("PyQt5")
        address = self.run_node(self.nodes[0], "open", "--print").strip()
        script = [sys.executable, str(Path(__file__).with_name("old_chrome.py")), address, *views]
        done = subprocess.run(script, env=environment(self.home), capture_output=True, text=True)
        self.assertRegex(done.stdout, r"\A.* Chrome/80\..*\n\Z", done.stderr)


class LostDeviceTest(PageCase):
    options = ("--allow", "command,serve")

    def until(self, path, holds):
        end = time.monotonic() + PATIENCE
        while not holds(answer := self.client.get(path)):
            self.assertLess(time.monotonic(), end, answer)
            time.sleep(0.1)
        return answer

    def test_a_job_with_a_lost_device_at_both_widths(self):
        def run(*words):
            line = [*self.nodes[0].command(), *words]
            subprocess.run(line, env=environment(self.home), check=True, stdout=subprocess.DEVNULL)

        run("serve", "add", "web", "--volume", "notes:data", "--exclude-devices", "one", "--", "sleep", "600")
        self.client.request("POST", "/v1/volumes/notes/snapshot")
        lost = self.until("/v1/volumes/notes", lambda volume: volume["copies"])["device"]
        other = "three" if lost == "two" else "two"
        script = "sleep {}00"
        run("batch", "submit", "--name", "night", "--only-devices", lost, "--array", "0-2", "--", "sh", "-c", script)
        self.until("/v1/batches/night", lambda job: job["by_status"] == {"completed": 1, "running": 2})

        page = self.browser()
        row = page.locator("section > .jobs tbody tr")
        # The only ended command was far shorter than those that run, so the time left is unknown.
        expect(row).to_have_text([f"nightsh -c 'sleep {{}}00'1 of 3{lost}"])
        next(node for node in self.nodes if node.name == lost).kill()
        self.until("/v1/troubles?grouped=true", lambda found: [len(one.get("effects", [])) for one in found] == [3])

        phone = self.browser(viewport={"width": 360, "height": 640})
        expect(phone.locator(".trouble h2")).to_have_text([f"{lost} is offline"])
        for part in (".verdict", ".jobs tbody tr", ".card.device"):
            expect(phone.locator(part).first).to_be_in_viewport(ratio=1)
        self.assertEqual(self.findings(phone), [])
        phone.get_by_role("button", name="More", exact=True).click()
        expect(phone.get_by_role("navigation").get_by_role("link")).to_have_count(11)
        phone.get_by_role("link", name="Services").click()
        expect(phone.locator("main")).to_contain_text("see rc-node volume ls")
        expect(phone.get_by_role("button", name="Restart")).to_have_count(0)

        page.reload()
        page.get_by_text(f"Continue notes on {other}").click()
        expect(page.get_by_text("All that was written since is set aside")).to_be_visible()
        page.get_by_role("button", name="Continue from the snapshot").click()
        self.until("/v1/services/web", lambda service: service["ready_replicas"] == 1)

        page.get_by_role("link", name="night").click()
        expect(page.locator(".lanes li > div")).to_have_text([f"{lost} ○ offline 100 % of the tasks done · 2 lost"])
        expect(page.locator(".lanes rect.failure")).to_have_count(2)
        self.assertEqual(self.findings(page), [])

        attempt = {"state": "completed", "from_ms": 800, "to_ms": 900, "fetch_ms": 700, "store_ms": 0, "weight": 1}
        lane = {"device": MARKUP, "installations": [[0, 100]], "attempts": [{**attempt, "repeated": True}]}
        timeline = {"from_ms": 0, "to_ms": 900, "lanes": [lane], "limit": {"code": "transfers", "percent": 78}}
        page.route("**/timeline", lambda route: route.fulfill(json=timeline))
        page.reload()
        expect(page.locator(".lanes rect")).to_have_class(["install", "transfer", "again"])
        expect(page.get_by_text("Transfers limit this job: they take 78 %")).to_be_visible()


if __name__ == "__main__":
    unittest.main()
