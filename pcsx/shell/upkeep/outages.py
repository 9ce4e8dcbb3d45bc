"""Measures from this node for how long a service does not answer."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from pcsx.checker.attempts import attempt_of
from pcsx.cib.checks import Check, configured
from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import configuration, primitives, resource, value_of

EVERY_S: Final = 0.02
_LOCAL: Final = ("localhost", "127.0.0.1", "::1", "0.0.0.0")


def gauges(cib: Cib, id: str) -> Iterator[Check]:
    """Yield the checks that may follow the service *id* from node to node, the best first.

    A check of 127.0.0.1 goes to the service's address instead. Last comes a ping of that address.
    """
    found = resource(configuration(cib.tree), id)
    addresses = [
        address
        for each in (primitives(found) if found is not None else ())
        if each.get("type") in ("IPaddr", "IPaddr2")
        and (address := value_of(each, "instance_attributes", "ip"))
    ]
    for check in (each.check for each in configured(cib, id)):
        if check.kind not in ("http", "https", "tcp") or check.is_warning_only:
            continue
        if not check.option("timeout"):  # the long default would add to the measured outage
            check = replace(check, options=(*check.options, ("timeout", "2s")))
        url = urlsplit(check.target)
        if url.hostname not in _LOCAL:
            yield check
            continue
        user, at, _ = url.netloc.rpartition("@")
        for host in (f"[{each}]" if ":" in each else each for each in addresses):
            netloc = f"{user}{at}{host}{f':{url.port}' if url.port else ''}"
            yield replace(check, target=url._replace(netloc=netloc).geturl())
    yield from (Check(f"ping:{each}", options=(("timeout", "100ms"),)) for each in addresses)


def gauge_of(cib: Cib, id: str) -> Check | None:
    """Return the best check of *id* that holds from here now, or None."""
    return next((check for check in gauges(cib, id) if not attempt_of(check)()), None)


class OutageMeter(threading.Thread):
    """Repeats *check* until `end`."""

    def __init__(self, check: Check) -> None:
        super().__init__(daemon=True)
        self.check = check
        self.answer = ""
        """Why the last attempt failed, or ""."""
        self.held_s = time.monotonic()
        """When the last attempt that held began."""
        self._away_s = 0.0
        self._ending = threading.Event()

    def run(self) -> None:
        """Add up the times from each last answer to the next one."""
        attempt = attempt_of(self.check)
        while not self._ending.wait(EVERY_S):
            began_s, had_missed = time.monotonic(), bool(self.answer)
            self.answer = attempt()
            if not self.answer:
                self._away_s += time.monotonic() - self.held_s if had_missed else 0
                self.held_s = began_s

    def end(self) -> float:
        """Stop, and return the outage in seconds; one that lasts is counted until now."""
        self._ending.set()
        self.join()
        return self._away_s + (time.monotonic() - self.held_s if self.answer else 0)
