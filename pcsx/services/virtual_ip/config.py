"""Parse the parameter `via` of `ocf:pcsx:move-address`, for the agent and the recipes."""

import re
import shlex
from typing import NamedTuple


class ViaCommand(NamedTuple):
    """A command that moves an address."""

    argv: tuple[str, ...]


class ViaAgent(NamedTuple):
    """An OCF agent that moves an address."""

    provider: str
    type: str
    parameters: tuple[tuple[str, str], ...]


def parse_via(text: str) -> ViaCommand | ViaAgent:
    """Parse *text*, or raise `ValueError`. The message omits the text, which may have a secret."""
    if not text.isprintable():
        raise ValueError("via has a newline or a control character")
    try:
        first, *arguments = shlex.split(text) or [""]
    except ValueError:
        raise ValueError("via has an unclosed quote or ends with a backslash") from None

    if first.startswith("/"):
        return ViaCommand((first, *arguments))

    agent = re.fullmatch(r"ocf:(\w[\w.-]*):(\w[\w.-]*)", first, re.ASCII)
    if agent is None:
        raise ValueError("via must begin with the absolute path of a command, or ocf:PROVIDER:TYPE")
    if agent[1] == "pcsx":
        raise ValueError("via cannot be one of the agents ocf:pcsx")

    parameters = []
    for argument in arguments:
        pair = re.fullmatch(r"(\w[\w-]*)=(.*)", argument, re.ASCII)
        if pair is None:
            raise ValueError(f"in via, each word after {first} must be NAME=VALUE")
        parameters.append((pair[1], pair[2]))
    return ViaAgent(agent[1], agent[2], tuple(parameters))
