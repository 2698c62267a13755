"""Headless Chromium that shows a page for as long as a test needs it, spoken to over its debugging pipe."""

import base64
import json
import os
import pathlib
import signal
import subprocess
import time
from typing import Any

from harness import check
from support import nightly_dependency

# What the browser says when a page is left while it is asked, and how often the next page is asked in its place.
LEFT = ("navigated or closed", "context was destroyed", "Cannot find context", "Cannot find default execution context")
TRIES = 20


def chromium():
    """The path of the browser."""
    return nightly_dependency("chromium", "chromium-browser", "google-chrome")


class Page:
    """A page that stays open, for those that go on loading or change by themselves."""

    def __init__(self, workspace, url):
        read_there, self.requests = os.pipe()
        self.answers, write_there = os.pipe()
        # The browser reads at descriptor 3 and writes at 4, whatever numbers the pipes have.
        connect = f'exec {{input}}<&{read_there} {{output}}>&{write_there}; exec "$@" 3<&$input 4>&$output'
        self.process = subprocess.Popen(
            ["bash", "-c", connect, "bash", chromium(), "--headless", "--no-sandbox", "--disable-gpu",
             f"--user-data-dir={workspace.directory}/page", "--remote-debugging-pipe"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True, pass_fds=(read_there, write_there))
        os.close(read_there)
        os.close(write_there)
        self.unread = b""
        self.last, self.session = 0, None
        target = self.call("Target.createTarget", url=url)["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]

    def call(self, method, **parameters):
        """What the browser answers to a request of its DevTools protocol."""
        for _ in range(TRIES):
            answer = self.ask(method, parameters)
            if method != "Runtime.evaluate" or not any(words in str(answer.get("error")) for words in LEFT):
                break
            time.sleep(0.1)
        check("result" in answer, f"{method}: {answer}")
        return answer["result"]

    def ask(self, method: str, parameters: dict[str, Any]) -> dict[str, Any]:
        self.last += 1
        request = {"id": self.last, "method": method, "params": parameters} | ({"sessionId": self.session} if self.session else {})
        os.write(self.requests, json.dumps(request).encode() + b"\0")
        while True:
            answer = json.loads(self.next())
            if answer.get("id") == self.last:
                return answer

    def next(self):
        """The next message of the browser."""
        while b"\0" not in self.unread:
            part = os.read(self.answers, 1 << 16)
            check(part, "the browser ended")
            self.unread += part
        message, self.unread = self.unread.split(b"\0", 1)
        return message

    def text(self):
        """The page as it is now, as HTML."""
        return self.call("Runtime.evaluate", expression="document.documentElement?.outerHTML ?? ''")["result"]["value"]

    def value(self, expression: str) -> Any:
        """What an expression of JavaScript comes to in the page."""
        answer = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        check("exceptionDetails" not in answer, f"{expression}: {answer}")
        return answer["result"].get("value")

    def resize(self, width: int, height: int, scheme: str = "light") -> None:
        """As on a screen of this size, light or dark."""
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setScrollbarsHidden", hidden=True)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def photograph(self, path: pathlib.Path) -> None:
        """Saves the whole page as a PNG."""
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot", captureBeyondViewport=True)["data"]))

    def close(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self.requests)
        os.close(self.answers)
