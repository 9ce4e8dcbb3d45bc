"""Read from the status why a resource cannot start, according to the nodes' readiness checks."""

from pcsx.common.readiness_model import RemarkKind
from pcsx.common.status_model import DaemonFacts
from pcsx.readiness.decoding import decode_facts
from pcsx.readiness.reports import FAULTS, INVALID, reasons_by_place


def start_faults(live: DaemonFacts, *, with_invalid: bool = False) -> dict[tuple[str, str], str]:
    """Return the reasons in an answer to `GetStatus`, by resource and node.

    *with_invalid* includes those of validations that have passed on no node.
    """
    facts = decode_facts(live.get("reserve_facts"))
    kinds: list[RemarkKind] = [FAULTS, INVALID] if with_invalid else [FAULTS]
    return reasons_by_place(facts["readiness"], kinds) if facts else {}
