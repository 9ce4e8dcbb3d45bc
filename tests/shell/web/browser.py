"""A real browser without a window, driven by the DevTools protocol."""

# ruff: noqa: ASYNC110, ASYNC240 (another process is waited for, by what it writes and shows)

import asyncio
import base64
import json
import os
import shutil
from pathlib import Path

import aiohttp

from tests.waiting import TimedOut

SWITCHES = (
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--hide-scrollbars",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--remote-debugging-port=0",
)


def chromium() -> str | None:
    """Return the browser's program, or None where there is none."""
    return shutil.which("chromium")


class Browser:
    """One browser with one page; an async context manager."""

    def __init__(self, place: Path, *, width: int = 1280, height: int = 800, dark: bool = False):
        self._place = place
        self._size = width, height
        self._dark = dark
        self._number = 0
        self._answers: dict[int, asyncio.Future] = {}
        self.errors: list[str] = []
        """What the page complained of: exceptions, refused loads, violated policies."""

    async def __aenter__(self) -> Browser:
        self._place.mkdir(parents=True, exist_ok=True)
        root = ["--no-sandbox"] if os.geteuid() == 0 else []
        self._process = await asyncio.create_subprocess_exec(
            chromium(),
            *SWITCHES,
            *root,
            f"--user-data-dir={self._place}",
            "about:blank",
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
        )
        port = await self._port()
        self._session = aiohttp.ClientSession()
        async with self._session.get(f"http://127.0.0.1:{port}/json") as answer:
            pages = [each for each in await answer.json() if each["type"] == "page"]
        self._socket = await self._session.ws_connect(
            pages[0]["webSocketDebuggerUrl"], max_msg_size=0
        )
        self._reader = asyncio.create_task(self._read())
        await self.resize(*self._size, dark=self._dark)
        for domain in ("Page", "Runtime", "Log"):
            await self.send(f"{domain}.enable")
        return self

    async def __aexit__(self, *_: object) -> None:
        self._reader.cancel()
        await self._session.close()
        self._process.kill()
        await self._process.wait()
        shutil.rmtree(self._place, ignore_errors=True)

    async def _port(self) -> int:
        port_file = self._place / "DevToolsActivePort"
        async with asyncio.timeout(60):
            while not (port_file.exists() and "\n" in port_file.read_text()):
                assert self._process.returncode is None, "the browser ended"
                await asyncio.sleep(0.05)
        return int(port_file.read_text().split()[0])

    async def _read(self) -> None:
        async for message in self._socket:
            reply = json.loads(message.data)
            if "id" in reply:
                self._answers.pop(reply["id"]).set_result(reply)
            elif reply["method"] == "Runtime.exceptionThrown":
                self.errors.append(str(reply["params"]["exceptionDetails"]))
            elif reply["method"] == "Log.entryAdded":
                entry = reply["params"]["entry"]
                if entry["level"] == "error":
                    self.errors.append(f"{entry['text']} {entry.get('url', '')}")

    async def send(self, method: str, **params: object) -> dict:
        """Return the result of a DevTools command."""
        self._number += 1
        answer = self._answers[self._number] = asyncio.get_running_loop().create_future()
        await self._socket.send_json({"id": self._number, "method": method, "params": params})
        reply = await asyncio.wait_for(answer, 60)
        assert "result" in reply, reply
        return reply["result"]

    async def resize(self, width: int, height: int, *, dark: bool = False) -> None:
        """Give the page that size, and the colours that the user's system asks for."""
        await self.send(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=width < 600,
        )
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        await self.send("Emulation.setEmulatedMedia", features=[scheme])

    async def open(self, url: str) -> None:
        """Go to *url*."""
        await self.send("Page.navigate", url=url)

    async def run(self, script: str) -> object:
        """Return the value of the JavaScript expression *script*; a promise is waited for."""
        reply = await self.send(
            "Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True
        )
        assert "exceptionDetails" not in reply, reply["exceptionDetails"]
        return reply["result"].get("value")

    async def text(self, selector: str = "body") -> str:
        """Return what a person reads in the first element that *selector* finds."""
        # A row that has just come into view has no text until the next frame has been drawn.
        await self.run(
            "new Promise((go) => requestAnimationFrame(() => requestAnimationFrame(go)))"
        )
        found = await self.run(f"document.querySelector({json.dumps(selector)})?.innerText ?? ''")
        return str(found)

    async def until(self, script: str, *, seconds: float = 30) -> None:
        """Wait until *script* is true."""
        found = None
        try:
            async with asyncio.timeout(seconds):
                while not (found := await self.run(f"Boolean({script})")):
                    await asyncio.sleep(0.05)
        except TimeoutError:
            raise TimedOut(f"{script} stayed {found!r}:\n{await self.text()}") from None

    async def key(self, key: str) -> None:
        """Press and release *key*."""
        text = {"text": "\r"} if key == "Enter" else {"text": key} if len(key) == 1 else {}
        code = {"Enter": 13, "Escape": 27}.get(key, 0)
        for type in ("keyDown", "keyUp"):
            more = text if type == "keyDown" else {}
            await self.send(
                "Input.dispatchKeyEvent", type=type, key=key, windowsVirtualKeyCode=code, **more
            )

    async def mouse(self, type: str, x: float, y: float) -> None:
        """Move, press or release the mouse there."""
        button = "none" if type == "mouseMoved" else "left"
        await self.send(
            "Input.dispatchMouseEvent", type=type, x=x, y=y, button=button, clickCount=1
        )

    async def middle(self, selector: str) -> tuple[float, float]:
        """Return the middle of the first element that *selector* finds."""
        box = f"document.querySelector({json.dumps(selector)}).getBoundingClientRect()"
        x, y = await self.run(f"(b => [b.x + b.width / 2, b.y + b.height / 2])({box})")
        return x, y

    async def click(self, selector: str) -> None:
        """Click on the first element that *selector* finds."""
        x, y = await self.middle(selector)
        for type in ("mouseMoved", "mousePressed", "mouseReleased"):
            await self.mouse(type, x, y)

    async def press(self, label: str, within: str = "body") -> None:
        """Wait for the button with that *label* in the element *within*, and press it."""
        buttons = f"[...document.querySelectorAll({json.dumps(f'{within} button')})]"
        button = f"{buttons}.find((button) => button.textContent === {json.dumps(label)})"
        await self.until(f"(button => (button?.click(), button))({button})", seconds=60)

    async def until_text(self, selector: str, text: str, *, seconds: float = 60) -> None:
        """Wait until the first element that *selector* finds shows *text*."""
        element = f"document.querySelector({json.dumps(selector)})"
        await self.until(f"{element}?.innerText.includes({json.dumps(text)})", seconds=seconds)

    async def drag(self, selector: str, to: str) -> None:
        """Take the first element that *selector* finds to where *to* finds one."""
        x, y = await self.middle(selector)
        end_x, end_y = await self.middle(to)
        await self.mouse("mousePressed", x, y)
        for part in (0.2, 0.6, 1.0):
            await self.mouse("mouseMoved", x + (end_x - x) * part, y + (end_y - y) * part)
        await self.mouse("mouseReleased", end_x, end_y)

    async def picture(self, file: Path) -> None:
        """Write what is seen to *file*, as PNG."""
        reply = await self.send("Page.captureScreenshot", format="png")
        file.write_bytes(base64.b64decode(reply["data"]))
