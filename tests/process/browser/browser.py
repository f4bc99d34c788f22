# SPDX-License-Identifier: Apache-2.0
"""browser.py -- drives a headless Chromium through chromedriver, with nothing but HTTP."""

from __future__ import annotations

import base64
import http.client
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import types
import typing

# Chromium looks for its maker's hosts otherwise.
OPTIONS = ("--headless", "--disable-gpu", "--disable-quic", "--no-first-run",
           "--disable-background-networking", "--disable-component-update", "--disable-sync",
           "--hide-scrollbars")
TAB, ENTER = "\ue004", "\ue007"


class Browser:
    """A browser with one window.  Use it in a `with` statement."""

    def __init__(self) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="lockd-browser-")
        self.driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE,
                                       stderr=subprocess.DEVNULL, text=True)
        try:
            self.port = self._port()
            self.session = self._open_session()
        except BaseException:
            self._end()
            raise

    def __enter__(self) -> Browser:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: types.TracebackType | None) -> None:
        try:
            self._request("DELETE", f"/session/{self.session}")
        finally:
            self._end()

    def _end(self) -> None:
        self.driver.terminate()
        self.driver.wait()
        self.folder.cleanup()

    def _port(self) -> int:
        assert self.driver.stdout is not None
        for line in self.driver.stdout:
            found = re.search(r"started successfully on port (\d+)", line)
            if found:
                return int(found[1])
        raise AssertionError("chromedriver didn't start")

    def _open_session(self) -> str:
        options = [*OPTIONS, f"--user-data-dir={self.folder.name}"]
        if os.geteuid() == 0:
            options.append("--no-sandbox")  # Chromium doesn't start as root otherwise.
        chrome = {"binary": shutil.which("chromium"), "args": options}
        reply = self._request("POST", "/session", {
            "capabilities": {"alwaysMatch": {"goog:chromeOptions": chrome,
                                             "acceptInsecureCerts": True}}})
        return str(reply["sessionId"])

    def _request(self, method: str, path: str, body: typing.Any = None) -> typing.Any:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            connection.request(method, path, None if body is None else json.dumps(body),
                               {"Content-Type": "application/json"})
            reply = connection.getresponse()
            value = json.loads(reply.read())["value"]
        finally:
            connection.close()
        assert reply.status == 200, value
        return value

    def _command(self, name: str, **parameters: typing.Any) -> typing.Any:
        """Sends a command of Chromium's own protocol."""
        return self._request("POST", f"/session/{self.session}/goog/cdp/execute",
                             {"cmd": name, "params": parameters})

    def show(self, width: int, height: int, dark: bool) -> None:
        """Sets the size of the window, and the scheme that its user prefers."""
        self._command("Emulation.setDeviceMetricsOverride", width=width, height=height,
                      deviceScaleFactor=1, mobile=width < 600)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self._command("Emulation.setEmulatedMedia", features=[scheme])

    def open(self, url: str) -> None:
        self._request("POST", f"/session/{self.session}/url", {"url": url})

    def run(self, script: str) -> typing.Any:
        """Runs a script in the page, and returns its result."""
        return self._request("POST", f"/session/{self.session}/execute/sync",
                             {"script": script, "args": []})

    def type(self, keys: str) -> None:
        """Presses keys, such as letters, TAB and ENTER."""
        presses = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self._request("POST", f"/session/{self.session}/actions",
                      {"actions": [{"type": "key", "id": "keyboard", "actions": presses}]})

    def shoot(self, path: pathlib.Path, whole: bool = True) -> None:
        """Writes a picture of the whole page, or only of the window."""
        picture = self._command("Page.captureScreenshot", captureBeyondViewport=whole)
        path.write_bytes(base64.b64decode(picture["data"]))
