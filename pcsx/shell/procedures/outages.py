"""Measure a service's downtime during a drill, by probing it repeatedly from this node."""

import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from pcsx.catalog.tables import ADDRESS_AGENTS
from pcsx.checker.attempts import attempt_of
from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import configuration, primitives, resource, value_of
from pcsx.cib.resources.health_checks import Check, configured

PROBE_INTERVAL_S: Final = 0.02
_LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "::1", "0.0.0.0")


def downtime_checks(cib: Cib, id: str) -> Iterator[Check]:
    """Yield the checks that can reach the service *id* on whichever node it runs, best first.

    A health check of 127.0.0.1 is redirected to the service's virtual IP. The last resort is to
    ping that IP.
    """
    service = resource(configuration(cib.tree), id)
    members = primitives(service) if service is not None else ()
    addresses = [
        address
        for member in members
        if member.get("type") in ADDRESS_AGENTS
        and (address := value_of(member, "instance_attributes", "ip"))
    ]

    for check in (entry.check for entry in configured(cib, id)):
        if check.kind not in ("http", "https", "tcp") or check.is_warning_only:
            continue
        if not check.option("timeout"):  # the long default would add to the measured outage
            check = replace(check, options=(*check.options, ("timeout", "2s")))
        url = urlsplit(check.target)
        if url.hostname not in _LOCAL_HOSTS:
            yield check
            continue

        user, at, _ = url.netloc.rpartition("@")
        for host in (f"[{ip}]" if ":" in ip else ip for ip in addresses):
            netloc = f"{user}{at}{host}{f':{url.port}' if url.port else ''}"
            yield replace(check, target=url._replace(netloc=netloc).geturl())

    yield from (Check(f"ping:{ip}", options=(("timeout", "100ms"),)) for ip in addresses)


def find_downtime_check(cib: Cib, id: str) -> Check | None:
    """Return the best check of *id* that currently passes from this node, or None."""
    return next((check for check in downtime_checks(cib, id) if not attempt_of(check)()), None)


class OutageMeter(threading.Thread):
    """A thread that repeats *check* until `end` is called, and adds up the downtime."""

    def __init__(self, check: Check) -> None:
        super().__init__(daemon=True)
        self.check = check
        self.last_error = ""
        """Why the last attempt failed, or ""."""
        self.last_success_s = time.monotonic()
        """When the last successful attempt began."""
        self._downtime_s = 0.0
        self._stop_requested = threading.Event()

    def run(self) -> None:
        """Count each outage from the last success before it to the first success after it."""
        attempt = attempt_of(self.check)
        while not self._stop_requested.wait(PROBE_INTERVAL_S):
            began_s = time.monotonic()
            had_missed = bool(self.last_error)
            self.last_error = attempt()
            if not self.last_error:
                if had_missed:
                    self._downtime_s += time.monotonic() - self.last_success_s
                self.last_success_s = began_s

    def end(self) -> float:
        """Stop, and return the downtime in seconds, including an outage that is still ongoing."""
        self._stop_requested.set()
        self.join()
        return self._downtime_s + (time.monotonic() - self.last_success_s if self.last_error else 0)
