"""Shows views of the web page in Chromium 80, which Qt 5.15.0 contains. Playwright cannot drive one so old.

    python old_chrome.py ADDRESS VIEW=TEXT...

Signs in with the address, and waits in each view for its text. Prints the browser's name, then every error.
"""

import os
import sys
import time

os.environ.update(QT_QPA_PLATFORM="offscreen", QT_QUICK_BACKEND="software")
os.environ["QTWEBENGINE_CHROMIUM_FLAGS"] = "--no-sandbox --disable-gpu"

from PyQt5.QtCore import QEventLoop, QTimer, QUrl
from PyQt5.QtWebEngineWidgets import QWebEnginePage, QWebEngineProfile, QWebEngineView
from PyQt5.QtWidgets import QApplication

PATIENCE = 60


class ReportingPage(QWebEnginePage):
    def javaScriptConsoleMessage(self, level, message, line, source):
        if level == QWebEnginePage.ErrorMessageLevel:
            print(f"{source}:{line}: {message}")

    def evaluate(self, script):
        """The script's value, or `None` if it has none within a moment."""
        loop, answers = QEventLoop(), [None]
        self.runJavaScript(script, answers.append)
        QTimer.singleShot(100, loop.quit)
        loop.exec()
        return answers[-1]

    def wait_for(self, text):
        end, shown = time.monotonic() + PATIENCE, ""
        while text not in shown and time.monotonic() < end:
            shown = self.evaluate("document.body ? document.body.innerText : ''") or shown
        if text not in shown:
            print(f"{text!r} is not in {shown!r}")
        if error := self.evaluate("document.getElementById('lost').textContent"):
            print(error)
        if self.evaluate("document.documentElement.scrollWidth > innerWidth"):
            print(f"the view with {text!r} is wider than the screen")


def main(address, *views):
    application, window = QApplication(["old-chrome", "--lang=en"]), QWebEngineView()
    page = ReportingPage(QWebEngineProfile(application), window)
    print(page.profile().httpUserAgent())
    window.setPage(page)
    window.resize(360, 740)
    window.show()
    page.load(QUrl(address))
    page.wait_for("Running now")
    for view, _, text in (view.rpartition("=") for view in views):
        page.evaluate(f"document.dispatchEvent(new CustomEvent('navigate', {{ detail: '/?view={view}' }}))")
        page.wait_for(text)
    sys.stdout.flush()
    # Qt's own end may crash, depending on the order in which Python frees its objects.
    os._exit(0)


if __name__ == "__main__":
    main(*sys.argv[1:])
