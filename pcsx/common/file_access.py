"""What the daemon and its file service agree on, to admit a connection."""

import hmac
from typing import Final

GREETING: Final = b"pcsx files 1"
"""The first message of a TCP connection that the daemon passes to its file service."""
CHALLENGE_BYTES: Final = 32


def derive_agent_key(cluster_key: bytes) -> bytes:
    """Return the key that the agents and file services of all nodes share."""
    return hmac.digest(cluster_key, b"pcsx agents", "sha256")


def derive_session_key(agent_key: bytes, challenge: bytes) -> bytes:
    """Return the key for the one connection on which a file service has sent *challenge*."""
    return hmac.digest(agent_key, GREETING + challenge, "sha256")
