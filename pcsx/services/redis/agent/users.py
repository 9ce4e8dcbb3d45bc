"""Compare a replica's ACL users with those of its primary. Redis does not replicate them.

The replica asks the primary itself, because a checksum in a node attribute would help to guess the
passwords.
"""

import contextlib
import socket
import threading
import time
from collections.abc import Mapping
from typing import Final

from pcsx.common.health import AgentHealth, warning
from pcsx.services.redis.config import value_of

from .client import Info, LocalClient, NoAnswer, Rejected
from .history import CopyHistory

_INTERVAL_S: Final = 10
_FORBIDDEN_INTERVAL_S: Final = 3600
"""Each forbidden attempt adds to the server's ACL log."""
_ANSWER_S: Final = 0.3
"""A monitor that waits for a dead primary would delay the failover."""
_NAMES_MAX: Final = 5


def compare_users(history: CopyHistory, info: Info, client: LocalClient) -> None:
    """Update the differences in *history* when that is due. They stay if a server is silent."""
    is_following = history.copy.phase == "following" and info.get("master_host") == history.source
    now_s = time.monotonic()
    if not is_following or info["master_link_status"] != "up" or now_s < history.users_due_s:
        return

    history.users_due_s = now_s + _INTERVAL_S
    try:
        own_list = client.call("ACL", "LIST")
    except Rejected as error:
        if error.is_forbidden:
            history.users_due_s = now_s + _FORBIDDEN_INTERVAL_S
            history.lacking_users = history.extra_users = ()
        return

    if answer := _ask_primary(info, client):
        version, primary_list = answer
        own, primary = (
            _parse_users(text, client, has_permissions=version == info["redis_version"])
            for text in (own_list, primary_list)
        )
        history.lacking_users = sorted(name for name in primary if primary[name] != own.get(name))
        history.extra_users = sorted(own.keys() - primary.keys())


def describe_users(history: CopyHistory) -> AgentHealth:
    """Return the health of a replica with the differences in *history*."""
    if names := ", ".join(history.lacking_users[:_NAMES_MAX]):
        text = f"lacks ACL users of the primary, or defines them differently ({names})"
        return warning(text).with_replica({"serves": False})
    if names := ", ".join(history.extra_users[:_NAMES_MAX]):  # as after a failover
        return warning(f"has ACL users that the primary lacks ({names})")
    return AgentHealth()


def _ask_primary(info: Info, client: LocalClient) -> tuple[str, str] | None:
    """Return the primary's version and its ACL LIST; None unless it answers promptly."""
    answers: list[tuple[str, str]] = []

    def ask() -> None:
        host = info["master_host"].encode()
        port = info["master_port"]
        with contextlib.suppress(OSError, Rejected):
            for *_, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
                primary = LocalClient(client.settings | {"bind": [str(address[0])]}, port)
                with contextlib.suppress(NoAnswer):
                    answers.append((primary.info()["redis_version"], primary.call("ACL", "LIST")))
                    return

    thread = threading.Thread(target=ask, daemon=True)  # a name lookup has no timeout
    thread.start()
    thread.join(_ANSWER_S)
    return answers[0] if answers else None


def _parse_users(
    text: str, client: LocalClient, *, has_permissions: bool
) -> Mapping[str, set[str]]:
    """Return the rules of each enabled user. Each release spells permissions in its own way."""
    users = {}
    for line in text.encode(errors="replace").decode().split("\0"):
        _, name, *words = line.split(" ")
        passwords = {word for word in words if word.startswith("#") or word == "nopass"}
        # A restart adds this flag.
        rules = {*words} - {"sanitize-payload"} if has_permissions else passwords
        # Replication itself tests this password, which is changed on one node at a time.
        if name == (value_of(client.settings, "masteruser") or "default"):
            rules = rules - passwords
        if "on" in words:
            users[name] = rules
    return users
