"""The web page in a real browser, served by three nodes."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from support import PATIENCE, QUIET, Node, environment, needs

needs("chromium", "playwright", "axe_playwright_python")

from axe_playwright_python.sync_playwright import Axe  # noqa: E402
from playwright.sync_api import expect, sync_playwright  # noqa: E402

MARKUP = "<img src=x onerror=alert(1)>"
# A picture of one pixel.
DOT = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
VIEWS = ("overview", "tasks", "batches", "schedules", "devices", "submit", "browsers")


class PageTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.home = Path(tempfile.mkdtemp(prefix="rc-page-"))
        cls.addClassCleanup(shutil.rmtree, cls.home, ignore_errors=True)
        first = cls.start("one", ticket=None)
        ticket = cls.run_node(first, "invite").strip()
        cls.nodes = [first, cls.start("two", ticket), cls.start("three", ticket)]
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
        node = Node(cls.home, "--allow", "command", *tags, name=name, ticket=ticket)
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
        expect(page.get_by_text('"pip:a=1": `=` is not an operator for wheels')).to_be_visible()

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
        expect(page.locator("pre").filter(has_text='"message": "good evening"').last).to_be_visible()

    def test_a_schedule_is_run_and_paused(self):
        self.run_node(self.nodes[0], "schedule", "add", "nightly", "0 2 * * *", "--type", "echo", "-p", "message=hi")
        page = self.browser()
        self.go(page, "schedules")
        expect(page.get_by_role("list", name="Next").get_by_role("listitem")).to_have_count(5)
        page.get_by_role("button", name="Run now: nightly").click()
        expect(page.get_by_role("link", name="completed")).to_be_visible()
        page.get_by_role("button", name="Pause: nightly").click()
        expect(page.get_by_role("button", name="Resume: nightly")).to_be_visible()
        page.get_by_role("searchbox").fill("weekly")
        expect(page.get_by_role("heading", name="nightly")).to_have_count(0)

    def test_a_search_for_batches_stands_in_the_address(self):
        for name in ("holiday films", "tax papers"):
            self.client.submit_batch([{"task_type": "echo"}], name=name)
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

    def test_the_manual_and_the_routes_need_no_session(self):
        context = self.chromium.new_context(locale="en-GB")
        self.addCleanup(context.close)
        page = context.new_page()
        page.goto(f"{self.nodes[0].url}/docs?page=tasks#results")
        expect(page.get_by_role("heading", name="Results", exact=True)).to_be_in_viewport()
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
        looking.get_by_role("button", name="Pause: one").click()
        expect(looking.get_by_role("status")).to_contain_text("may not change anything")
        self.go(page, "browsers")
        page.get_by_role("listitem").filter(has_text="may only look").get_by_role("button").first.click()
        expect(looking.get_by_role("heading", name="not signed in")).to_be_visible()

    def test_texts_of_users_stay_texts(self):
        page = self.browser()
        shown = self.client.submit("echo", {"message": MARKUP}, name=MARKUP)
        written = self.client.submit("command", {"argv": ["printf", f"{MARKUP}\\033[2J\\n"]}, name=MARKUP)
        for task in (shown, written):
            self.client.wait(task)
        for view in ("overview", "tasks", f"task&id={shown}", f"task&id={written}"):
            self.go(page, view)
            expect(page.get_by_text(MARKUP).first).to_be_visible()
        expect(page.locator("pre.output")).to_contain_text(f"{MARKUP}␛[2J")
        self.go(page, f"task&id={shown}")
        expect(page.locator("pre").filter(has_text=f'"message": "{MARKUP}"').last).to_be_visible()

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
                if directory := os.environ.get("RC_PAGE_PICTURES"):
                    name = f"{view.split('&')[0]}-{settings['color_scheme']}.png"
                    page.screenshot(path=Path(directory, name), full_page=True)
        page.get_by_role("button", name="中文").click()
        expect(page.get_by_role("link", name="概览")).to_be_visible()


if __name__ == "__main__":
    unittest.main()
