"""The parameter `encryption` of a database, and the certificate with which its server replicates.

No authority signs it, and it never expires. Each agent has its own way to authenticate a peer.
"""

from typing import Final
lazy from datetime import UTC, datetime

from pcsx.services.ocf.call import NOT_CONFIGURED, ActionFailed, as_caller, get_parameter
from pcsx.services.ocf.files import read
from pcsx.system.files import write_atomically
lazy from pcsx.system.certificates import generate_certificate

_NAME: Final = "pcsx-replication"
"""Galera's state transfer fails if this has a space."""


def wants_tls() -> bool:
    """Return whether replication must be encrypted. Resources from before 0.8 do not say so."""
    return get_parameter("encryption") == "tls"


def check_encryption() -> None:
    """Raise `ActionFailed` if the parameter is invalid."""
    if get_parameter("encryption", "none") not in ("tls", "none"):
        raise ActionFailed("encryption must be tls or none", NOT_CONFIGURED)


def provide_certificate(path: str) -> str:
    """Create a key and its certificate in the file *path* unless it has them; return the latter."""
    if not (text := read(path)):
        # Agents run without site-packages, to start faster. Only root may be able to read those.
        with as_caller():
            import site  # which the agent has run without so far

            site.main()
            text = create_certificate()

        write_atomically(path, text)
    return text[text.find("-----BEGIN CERTIFICATE") :]


def create_certificate() -> str:
    """Return a new key and its certificate as PEM."""
    # A node whose clock is wrong must still replicate.
    start = datetime(1970, 1, 2, tzinfo=UTC)
    end = datetime(9999, 12, 31, tzinfo=UTC)
    return generate_certificate(_NAME, _NAME, start, end).decode()
