"""Answers of the API that all addresses on a node share, so that their number costs no requests."""

import hashlib
import json
import os
import time
from collections.abc import Callable
from contextlib import suppress

from pcsx.services.ocf import files
from pcsx.text.typed_json import decode


class AnswerCache:
    """Files in the run directory. Those of another *owner*, such as an old token, do not count."""

    def __init__(self, owner: str) -> None:
        self._directory = f"{os.environ.get('PCSX_RUN_DIR') or '/run/pcsx'}/agents"
        self._owner = hashlib.sha256(owner.encode(errors="replace")).hexdigest()

    def get[T](self, name: str, kind: type[T], fetch: Callable[[], T], max_age_s: float) -> T:
        """Return the answer *name*. Call *fetch* unless there is a recent one."""
        path = f"{self._directory}/hetzner-{name}.json"
        with suppress(OSError, ValueError):
            owner, stored_s, stored = decode(
                tuple[str, float, object], json.loads(files.read(path))
            )
            if owner == self._owner and 0 <= time.monotonic() - stored_s < max_age_s:
                return decode(kind, stored)

        # If the request fails, the outdated answer must not be used by a less strict caller.
        with suppress(OSError):
            files.remove(path)
        answer = fetch()

        with suppress(OSError):  # a full disk only costs requests
            os.makedirs(self._directory, exist_ok=True)
            files.write(path, json.dumps([self._owner, time.monotonic(), answer]))
        return answer
