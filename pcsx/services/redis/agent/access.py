"""Find out whether a server that answers the agent on loopback would turn remote clients away."""

import contextlib
import re

from pcsx.services.ocf.tools import read_virtual_ip
from pcsx.services.redis.config import value_of

from .client import Info, LocalClient, NoAnswer, Rejected


def find_lockout(info: Info, client: LocalClient) -> str:
    """Return why no remote client can use the server, or an empty string."""
    with contextlib.suppress(NoAnswer, Rejected):  # `describe_server` reports a server that stalls
        running = client.settings | client.running_settings("bind", "protected-mode")
        bound = {word.lstrip("-") for word in " ".join(running.get("bind", ())).split()}
        if bound and bound <= {"127.0.0.1", "::1", "localhost"}:
            return "listens only on the loopback address"
        is_numeric = all(re.fullmatch(r"[\d.]+|.*:.*", host) for host in bound)
        if bound and is_numeric and bound.isdisjoint(("0.0.0.0", "::", "::*")):
            ip = read_virtual_ip()
            if ip and ip not in bound:
                return f"does not listen on {ip}; check bind"
        # Before Redis 7, any `bind` turns the protected mode off.
        is_exempt = bound and info["redis_version"].startswith("6.")
        is_protected = value_of(running, "protected-mode", "yes").lower() == "yes" and not is_exempt
        if is_protected and _lacks_password(client):
            return "denies remote clients, because it is in protected mode and has no password"
    return ""


def _lacks_password(client: LocalClient) -> bool:
    # ACL comes last, because each forbidden attempt would add to the server's ACL log.
    if value_of(client.settings | client.running_settings("requirepass"), "requirepass"):
        return False
    return "nopass" in client.call("ACL", "GETUSER", "default").split("\0")
