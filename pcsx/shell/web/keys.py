"""Authentication for the web UI.

A browser tab logs in with the secret of a single-use link, and receives a bearer key. A read-only
wall display has a permanent link instead.
"""

import hashlib
import ipaddress
import re
import secrets
import time
from collections import deque
from collections.abc import Callable, Collection
from typing import Final
from urllib.parse import urlsplit

LINKS_MAX: Final = 16
LINK_LIFETIME_S: Final = 300
"""An unused link stays in a terminal's scrollback, and in logs of the session."""
TABS_MAX: Final = 256


def _uptime_s() -> float:
    """Return a monotonic time that also advances while the machine is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class TabKeys:
    """The unused links and the tabs that are logged in; only hashes are stored."""

    def __init__(self, permanent_secret: str = "", clock: Callable[[], float] = _uptime_s) -> None:
        """*permanent_secret* is the secret of the permanent link, and also serves as its key."""
        self._permanent_hash = _sha256(permanent_secret) if permanent_secret else None
        self._clock = clock
        self._links: dict[bytes, float] = {}
        """When each unused link expires, the oldest first."""
        self._tabs: deque[bytes] = deque(maxlen=TABS_MAX)

    def new_link(self) -> str:
        """Return the secret of a new link."""
        secret = secrets.token_urlsafe(24)
        self._links[_sha256(secret)] = self._clock() + LINK_LIFETIME_S
        if len(self._links) > LINKS_MAX:
            del self._links[next(iter(self._links))]
        return secret

    def log_in(self, secret: str) -> str | None:
        """Return a browser tab's key in exchange for a link's *secret*; None if it is invalid."""
        if self.is_permanent(secret):
            return secret

        expiry_s = self._links.pop(_sha256(secret), None)
        if expiry_s is None or self._clock() >= expiry_s:
            return None

        key = secrets.token_urlsafe(32)
        self._tabs.append(_sha256(key))
        return key

    def is_permanent(self, key: str) -> bool:
        """Return whether *key* is that of the permanent link."""
        return _sha256(key) == self._permanent_hash

    def is_authorized(self, authorization: str) -> bool:
        """Return whether the header *authorization* has the key of a tab that is logged in."""
        scheme, _, key = authorization.partition(" ")
        return scheme == "Bearer" and (_sha256(key) in self._tabs or self.is_permanent(key))


def permanent_secret_of(link: str) -> str:
    """Return the secret in the stored *link*, or a new one if it has none that is long enough."""
    secret = link.strip().partition("#")[2]
    return secret if re.fullmatch(r"[\w-]{32,}", secret, re.ASCII) else secrets.token_urlsafe(32)


def _sha256(secret: str) -> bytes:
    return hashlib.sha256(secret.encode("utf-8", "replace")).digest()


def is_allowed_host(host: str, names: Collection[str]) -> bool:
    """Return whether the `Host` header *host* is an IP address, or one of this server's *names*.

    This prevents DNS rebinding: any other name may belong to an attacker who has pointed it at this
    machine to read the responses.
    """
    try:
        name = urlsplit(f"//{host}").hostname or ""
    except ValueError:
        return False
    if name.lower() in names:
        return True
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True


def is_same_origin(origin: str | None, site: str | None, own_origin: str) -> bool:
    """Return whether a request comes from *own_origin*, or not from a web page at all.

    *origin* and *site* are the headers `Origin` and `Sec-Fetch-Site`.
    """
    return origin in (None, own_origin) and site in (None, "same-origin", "none")
