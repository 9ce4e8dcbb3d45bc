"""The verdict on a call, from the answers of the peer and of pcsx."""

import re
from enum import StrEnum
from typing import NamedTuple

from tests.peer_suites.differences import differences


class Verdict(StrEnum):
    """How the answer of pcsx compares. README.md explains each."""

    SAME = "same"
    OUTPUT = "other output"
    STATUS = "other status"
    REFUSED = "refused"
    ACCEPTED = "accepted"
    WRONG = "silently wrong"
    CRASHED = "crashed"
    NOT_APPLICABLE = "not applicable"


class Case(NamedTuple):
    """One call of a suite, with its verdict."""

    name: str
    call: str
    verdict: Verdict
    evidence: list[str]


def summarize(answer):
    """Return the first lines of the errors of *answer*, or else of its output."""
    text = answer["err"] or answer["out"]
    text = "\n".join(re.findall(r"<error>(.*?)</error>", text, re.DOTALL)) or text
    return " | ".join(line.strip() for line in text.strip().splitlines()[:3])[:300]


def judge(before, peer, ours, *, compares_output, compares_status=False):
    """Return the verdict and its evidence. *before* has the text of the files before the call."""
    if ours["status"] < 0 or re.search(r"Traceback \(most|[Ii]nternal error|a bug", ours["err"]):
        return Verdict.CRASHED, [summarize(ours), *ours["err"].strip().splitlines()[-1:]]
    if peer["status"] < 0 or "Traceback (most" in peer["err"]:
        return Verdict.NOT_APPLICABLE, ["the peer crashed"]

    def compare_files(files, *, ids=True):
        pairs = ((files[name], ours["files"].get(name, "")) for name in sorted(files))
        return [line for pair in pairs for line in differences(*pair, constraint_ids=ids)]

    if ours["status"] and not peer["status"]:
        changes = compare_files(before)
        verdict = Verdict.WRONG if changes else Verdict.REFUSED
        return verdict, [f"exit {ours['status']}: {summarize(ours)}", *changes]
    if peer["status"] and not ours["status"]:
        messages = [f"peer, exit {peer['status']}: {summarize(peer)}", f"pcsx: {summarize(ours)}"]
        return Verdict.ACCEPTED, [*messages, *(compare_files(before) or ["no change"])]
    if changes := compare_files(peer["files"], ids=False):
        if ours["status"] and not compare_files(before):
            return Verdict.SAME, []  # both fail, and only the peer leaves half a change
        return Verdict.WRONG, changes
    if compares_status and peer["status"] != ours["status"]:
        return Verdict.STATUS, [f"peer {peer['status']}, pcsx {ours['status']}: {summarize(ours)}"]
    if changes := compare_files(peer["files"]):
        return Verdict.OUTPUT, ["only the ids of constraints differ", *changes]
    changes = differences(peer["out"], ours["out"]) if compares_output else []
    return (Verdict.OUTPUT, changes) if changes and not peer["status"] else (Verdict.SAME, [])
