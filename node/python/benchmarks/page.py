"""Measures the web page of a cluster with 5,000 tasks, to which a new one comes every second. Linux only.

    pip install playwright        # also needs the program chromium
    PYTHONPATH=node/python:node/python/tests python node/python/benchmarks/page.py DEVICES SECONDS

Prints for each view: the time until it has content in a new browser, the longest time for which the browser was blocked
afterwards (it reports 50 ms and more), and the node's CPU time beyond what it uses without a viewer.
"""

import shutil
import sys
import time
from pathlib import Path

from playwright.sync_api import sync_playwright

from support import QUIET, cluster

VIEWS = ("overview", "devices", "tasks", "batches", "batch&id=last")
WATCH = """
new MutationObserver(() => {
  if (document.querySelector(".device, tbody tr")) window.shown ??= performance.now()
}).observe(document, { childList: true, subtree: true })
window.blocked = 0
new PerformanceObserver((list) => {
  for (const task of list.getEntries()) blocked = Math.max(blocked, task.duration)
}).observe({ type: "longtask" })
"""


def processor_seconds(pid: int) -> float:
    return sum(int(file.read_text().split()[0]) for file in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def main(devices: int, seconds: int) -> None:
    with cluster(devices) as nodes, nodes[0].client() as client, sync_playwright() as playwright:

        def percent() -> float:
            before, start = processor_seconds(nodes[0].process.pid), time.monotonic()
            for _ in range(seconds):
                client.submit("echo", {})
                time.sleep(1)
            return (processor_seconds(nodes[0].process.pid) - before) / (time.monotonic() - start) * 100

        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=QUIET)
        # All devices connect to each other meanwhile.
        time.sleep(devices / 2)
        # Few at a time: with all of them busy, a hundred nodes on one machine would miss their heartbeats.
        for _ in range(99):
            list(client.as_completed(client.submit_all([{"task_type": "echo"}] * 50)))
        client.submit_batch([{"task_type": "echo"}] * 50)
        percent()
        alone = percent()
        print(f"no viewer      {alone:.2f} % of a core")
        for view in VIEWS:
            with browser.new_context() as context:
                page = context.new_page()
                page.add_init_script(WATCH)
                page.goto(client.request("POST", "/v1/page/codes", {})["url"].replace("#", f"?view={view}#"))
                page.locator(".device:visible, tbody tr:visible").first.wait_for()
                time.sleep(1)
                shown = page.evaluate("blocked = 0, shown")
                cost, blocked = percent() - alone, page.evaluate("blocked")
                print(f"{view:14}{cost:+.2f} %  shown after {shown:.0f} ms  blocked for {blocked:.0f} ms")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
