"""Show the demo in a browser, by running `pcsx web` against a node that will survive."""

import json
import os
import selectors
import subprocess
import time
from typing import Any

from pcsx.errors import Failed
from pcsx.system.interpreter import python_command


class DemoPage:
    """The web UI's server, which runs as a separate process."""

    def __init__(self, socket: str) -> None:
        """Start the server as a client of the daemon at *socket*; raises `Failed`."""
        self._process = subprocess.Popen(
            [*python_command(), "-m", "pcsx", "--json", "web"],
            env={**os.environ, "PCSX_SOCKET": socket},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            bufsize=0,  # `select` does not see data that is already in a buffer
        )
        self.link = str(self._wait_for("link", 30)["link"])

    def wait_until_opened(self, seconds: float) -> bool:
        """Return whether the link was opened within *seconds*."""
        return bool(self._wait_for("entered", seconds))

    def _wait_for(self, event: str, seconds: float) -> dict[str, Any]:
        """Return the next *event*, or an empty dict if it does not come within *seconds*."""
        out = self._process.stdout
        assert out is not None
        deadline = time.monotonic() + seconds

        with selectors.DefaultSelector() as selector:
            selector.register(out, selectors.EVENT_READ)
            while selector.select(max(deadline - time.monotonic(), 0)):
                line = out.readline()
                if not line:
                    raise Failed("the web server has exited")
                message: dict[str, Any] = json.loads(line)
                if "error" in message:
                    raise Failed(message["error"]["message"], message["error"]["hint"])
                if message.get("event") == event:
                    return message
        return {}

    def close(self) -> None:
        """Stop the server."""
        self._process.terminate()
        try:
            self._process.wait(5)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
