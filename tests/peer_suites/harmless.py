"""Differences from the peers that are intended, each with the reason why it does no harm."""

import re
from typing import NamedTuple

from tests.peer_suites.verdicts import Verdict


class Harmless(NamedTuple):
    """Calls of *suite* that match *call* may have the differences that match *difference*."""

    suite: str
    call: str
    difference: str
    reason: str


HARMLESS = (
    Harmless(
        "cts-cli",
        r"cibadmin --upgrade",
        r"nvpair\[requires\]|instance_attributes id-ref=",
        "the parameter `requires` of an operation in schema 2.10 stays where it is",
    ),
    Harmless("pcs", r"booth setup", r"^[-+] .*[^ -~]|^[-+] [^=]*$", "the key is random"),
    Harmless(
        "pcs",
        r"property (set .*maintenance-mode=( |$)|unset .*maintenance-mode)",
        r"^- .*nvpair\[maintenance-mode\] value=false",
        "pcs writes the default where pcsx deletes the property",
    ),
    Harmless(
        "crmsh",
        r"property maintenance-mode=true|node maintenance",
        r"^\+ .*nvpair\[(maintenance|is-managed)\]",
        "crm -F also deletes the maintenance of single resources and nodes; pcsx keeps it",
    ),
    Harmless(
        "crmsh",
        r"resource (un)?trace",
        r"trace_ra|pcsx-trace|^- .*/op\[\w+\] interval=0s",
        "pcsx traces by a meta attribute, which restarts nothing",
    ),
)


def harmless_reason(suite, case):
    """Return why all differences of a silently wrong *case* are harmless, or an empty string."""
    if case.verdict is Verdict.WRONG:
        for entry in HARMLESS:
            is_call = entry.suite == suite and re.search(entry.call, case.call)
            if is_call and all(re.search(entry.difference, line) for line in case.evidence):
                return entry.reason
    return ""
