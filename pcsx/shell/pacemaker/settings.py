"""Parse the votes in corosync.conf, and SBD's settings."""

import re
from collections.abc import Mapping
from typing import Final

from pcsx.readiness.pacemaker.fencing import SbdDaemonConfig
from pcsx.readiness.pacemaker.quorum import CorosyncVotes
from pcsx.sbd.settings import parse_variables
from pcsx.shell.foreign.corosync_conf import Section, parse
from pcsx.values import count_of

_DEFAULT_WATCHDOG_S: Final = 5


def parse_votes(text: str, names: Mapping[str, str]) -> CorosyncVotes | None:
    """Return the votes in a corosync.conf, or None if it does not use votequorum.

    *names* maps node ids to Pacemaker's names.
    """
    root = parse(text)
    quorum = _section(root, "quorum")
    options = dict(quorum.keys)
    device = _section(quorum, "device")
    if options.get("provider") != "corosync_votequorum":
        return None

    votes: dict[str, int] = {}
    for node in (dict(section.keys) for section in _section(root, "nodelist").inside):
        name = names.get(node.get("nodeid", "")) or node.get("name") or node.get("ring0_addr", "")
        votes[name] = count_of(node.get("quorum_votes", ""), 1)

    has_device = "model" in dict(device.keys)
    device_votes = 0
    if has_device:
        is_lms = dict(_section(device, "net").keys).get("algorithm") == "lms"
        device_votes = count_of(dict(device.keys).get("votes", ""), len(votes) - 1 if is_lms else 1)

    # With a node list, Corosync uses expected_votes only to raise the sum.
    listed = sum(votes.values()) + device_votes if votes else 0
    expected = max(listed, count_of(options.get("expected_votes", ""))) or len(names)

    tie_breakers = _tie_breakers(options, names)
    is_pair = len(votes or names) <= 2 and not (has_device or tie_breakers)
    is_two_node = is_pair and options.get("two_node") == "1"
    return CorosyncVotes(
        votes,
        expected,
        is_two_node,
        has_device=has_device,
        device_votes=device_votes,
        tie_breakers=tie_breakers,
    )


def _section(parent: Section, name: str) -> Section:
    return next((section for section in parent.inside if section.name == name), Section(name))


def _tie_breakers(options: Mapping[str, str], names: Mapping[str, str]) -> list[str]:
    if options.get("auto_tie_breaker") != "1":
        return []
    ids = sorted(names, key=count_of)
    choice = options.get("auto_tie_breaker_node", "lowest")
    chosen = {"lowest": ids[:1], "highest": ids[-1:]}.get(choice, choice.split())
    return [names[id] for id in chosen if id in names]


def parse_sbd(text: str) -> SbdDaemonConfig | None:
    """Return the settings in /etc/sysconfig/sbd, or None if *text* has none."""
    values = parse_variables(text)
    if not values:
        return None
    disks = values.get("SBD_DEVICE", "").replace(";", " ").split()
    disks += re.findall(r"(?:^|\s)-d\s*(\S+)", values.get("SBD_OPTS", ""))
    timeout_s = count_of(values.get("SBD_WATCHDOG_TIMEOUT", ""), _DEFAULT_WATCHDOG_S)
    return SbdDaemonConfig(tuple(disks), timeout_s)
