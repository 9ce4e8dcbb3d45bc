"""The failover readiness lines of `pcsx status`.

*readiness* is the `reserve` field of the JSON status. For each service and standby node, and for
the fencing of each node, it has a verdict (`answer`): tested, checked, unverified or will-fail.
"""

from collections.abc import Iterator

lazy from pcsx.common.readiness_model import NodeRating, Readiness


def hint_lines(readiness: Readiness, *, has_problems: bool) -> Iterator[str]:
    """Yield setup advice for a new cluster, or else the reason why failover is unverified."""
    for step in readiness.get("advice", ()):
        yield from (f"Next: {step['text']}", f"    {step['next']}")
    is_unexplained = not (has_problems or readiness.get("advice"))
    # "whole" means that no fault is known; `why` then says what could not be verified.
    has_no_known_fault = readiness.get("state") == "whole"
    if is_unexplained and has_no_known_fault and readiness.get("why"):
        yield f"Not verified: {readiness['why']}."


def table_lines(readiness: Readiness) -> list[str]:
    """Return a row for each service on each standby node, and for the fencing of each node."""
    rows = [
        (service["service"], f"on {standby['node']}", _describe(standby))
        for service in readiness.get("services", ())
        for standby in service["standbys"]
    ]
    rows += [
        ("fencing", f"of {row['node']}", _describe(row)) for row in readiness.get("fencing", ())
    ]
    subject_width, node_width = (
        max((len(row[column]) for row in rows), default=0) for column in (0, 1)
    )
    return [
        f"  {subject:<{subject_width}}  {node:<{node_width}}  {verdict}"
        for subject, node, verdict in rows
    ]


def _describe(row: NodeRating) -> str:
    if row["tested_at"]:
        return f"tested {row['tested_at'][:16].replace('T', ' ')} UTC"
    verdict = row["answer"].replace("-", " ")
    return f"{verdict}: {row['why']}" if row["why"] else verdict
