"""Preview a change: its difference in crm syntax, and the actions that the cluster would take.

The difference shows whole definitions (a primitive, a constraint, a set of options), so that a
changed value appears in context; secrets are hidden. The plan has the actions that the scheduler
computes for the new configuration, but not for the old one.
"""

import difflib
import re
from collections.abc import Collection, Iterator
from dataclasses import field
from datetime import datetime
from typing import Final

from pcsx.cib.changes.patch import diff
from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.cib.pacemaker.of_pacemaker import for_predictions, pacemaker_version
from pcsx.common.lean import dataclass
from pcsx.shell.crm.printing import show
lazy from pcsx.cib.edit.read import resource_ids
lazy from pcsx.cib.edit.tree import Element as XmlElement
lazy from pcsx.pe.explain.why import intended_stop
lazy from pcsx.pe.output.summary import changes, fencings
lazy from pcsx.pe.read.working_set import working_set
lazy from pcsx.pe.schedule import decide
lazy from pcsx.pe.simulation.injections import InjectedEvents
lazy from pcsx.pe.simulation.whatif import inject_events
lazy from pcsx.readiness.known_faults import without_outdated_faults
lazy from pcsx.shell.output.running import primitive_ids

_OPERATION_ID: Final = re.compile(r"^(\top \S+ )\$id=\S+ ")
"""Ids of operations, which are not useful to a reader."""
_HIDDEN: Final = "# a hidden value differs"


@dataclass(frozen=True, slots=True)
class PlanStep:
    """One planned action: what to do (*do*: start, move, fence, …) and the resource."""

    do: str
    resource: str
    details: str
    because: str = ""

    @property
    def sentence(self) -> str:
        """Return the action as a sentence."""
        tail = f" {self.because}" if self.because else ""
        where = f" ({self.details})" if self.details else ""
        return f"{self.do} {self.resource}{where}{tail}"

    def to_json(self) -> dict[str, str]:
        """Return the action for `--json`."""
        return {
            "do": self.do,
            "resource": self.resource,
            "details": self.details,
            "because": self.because,
        }


@dataclass(frozen=True, slots=True)
class Difference:
    """The definitions that differ: text *before* and *after*, and *lines* marked with - and +."""

    before: str = ""
    after: str = ""
    lines: tuple[str, ...] = ()

    def to_json(self) -> dict[str, str]:
        """Return the difference in the form of Ansible's diff mode."""
        return {"before": self.before, "after": self.after}


@dataclass(slots=True)
class _DiffBuilder:
    before: list[str] = field(default_factory=list)
    after: list[str] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)

    def add(self, old: list[str], new: list[str]) -> None:
        self.before += old
        self.after += new
        marked = list(_diff_lines(old, new))
        if old == new:
            marked.append(f"~ {_HIDDEN}")
        self.lines += marked


def difference(old: Cib, new: Cib, private: Collection[str]) -> Difference:
    """Return the difference between two configurations, in crm's language and without secrets.

    *private* has the parameters that agents declare private (`secrets.private_names`).
    """
    if old == new:
        return Difference()

    # Compare without masks, so that a changed secret counts, but show only masked text.
    unmasked_old = _definition_lines(old, None)
    unmasked_new = _definition_lines(new, None)
    masked_old = _definition_lines(old, private)
    masked_new = _definition_lines(new, private)

    builder = _DiffBuilder()
    for name in dict.fromkeys([*unmasked_old, *unmasked_new]):
        if unmasked_old.get(name) != unmasked_new.get(name):
            builder.add(masked_old.get(name, []), masked_new.get(name, []))
    if not builder.lines:  # only an order, an attribute of the root or a generated id differs
        names = option_names(old, private) | option_names(new, private)
        builder.lines = list(
            diff(_without_empty_sections(old), _without_empty_sections(new)).summary(names)
        )
    return Difference(_text(builder.before), _text(builder.after), tuple(builder.lines))


def option_names(cib: Cib, private: Collection[str]) -> dict[str, str]:
    """Map each `nvpair` id in *cib* to its option name, except for *private* options."""
    names = {str(pair.get("id")): str(pair.get("name")) for pair in cib.tree.iter("nvpair")}
    return {id: name for id, name in names.items() if name not in private}


def _without_empty_sections(cib: Cib) -> Cib:
    """Return *cib* without empty sections, which have no meaning."""

    def change(tree: XmlElement) -> None:
        for section in list(tree.iterfind("configuration/*")):
            parent = section.getparent()
            if parent is not None and not (len(section) or section.attrib):
                parent.remove(section)

    return cib.edited(change)


def _definition_lines(cib: Cib, private: Collection[str] | None) -> dict[str, list[str]]:
    """Return the lines of each definition, keyed by its first two words.

    Secrets are masked unless *private* is None.
    """
    blocks: dict[str, list[str]] = {}
    current: list[str] = []
    masked = private is not None
    text = show(unseal(cib), masked=masked, private=private or (), brief=True)

    for line in text.splitlines():
        if masked:
            line = _OPERATION_ID.sub(r"\1", line)
        starts_definition = bool(line) and not line.startswith((" ", "\t"))
        if starts_definition or not current:
            words = line.split(" ", 2)
            name = " ".join(words[:2])
            while name in blocks:  # definitions can begin with the same two words
                name += "'"
            current = blocks.setdefault(name, [])
        current.append(line)
    return blocks


def _diff_lines(old: list[str], new: list[str]) -> Iterator[str]:
    matcher = difflib.SequenceMatcher(None, old, new, autojunk=False)
    for tag, i1, i2, j1, j2 in matcher.get_opcodes():
        if tag == "equal":
            yield from (f"  {line}" for line in old[i1:i2])
        else:
            yield from (f"- {line}" for line in old[i1:i2])
            yield from (f"+ {line}" for line in new[j1:j2])


def _text(lines: list[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def plan(old: Cib, new: Cib, wall: datetime) -> list[PlanStep]:
    """Return the actions that the cluster would take because of the change.

    A configuration without a status section has no online nodes, so it causes no actions.
    """
    if pacemaker_version(old):
        old = for_predictions(old)
        new = for_predictions(new)
    before = planned(old, wall)
    after = planned(without_outdated_faults(old, new), wall)
    return [step for step in after if step not in before]


def plan_cleanup(cib: Cib, id: str, node: str, wall: datetime) -> list[PlanStep]:
    """Return the actions that follow a cleanup of the resource *id* on *node*; "" means all."""
    ids = primitive_ids(cib, id) if id else resource_ids(cib)
    events = InjectedEvents(cleaned=tuple(f"{name}@{node}" for name in ids))
    return plan(cib, inject_events(cib, events, wall, start_is_fatal=True).cib, wall)


def planned(cib: Cib, wall: datetime) -> list[PlanStep]:
    """Return all actions that the cluster takes for *cib*."""
    work = working_set(cib, wall)
    decide(work)
    steps = [PlanStep("fence", text, "") for text in fencings(work)]
    for change in changes(work):
        details = " ".join(change.details.split())
        because = " ".join(change.because.split())
        # Pacemaker's summary gives "node availability" as the reason for these stops.
        if change.word == "Stop" and (cause := intended_stop(work.by_id.get(change.resource))):
            because = f"because {cause}"
        steps.append(PlanStep(change.word.lower(), change.resource, details, because))
    return steps


def outlook_lines(difference: Difference, steps: list[PlanStep]) -> list[str]:
    """Return the difference and the planned actions as text."""
    if not difference.lines:
        return ["Nothing would change."]
    lines = ["Would change:", *(f"  {line}" for line in difference.lines)]
    if steps:
        lines += ["Resulting actions:", *(f"  {step.sentence}" for step in steps)]
    return lines


def as_json(difference: Difference, steps: list[PlanStep]) -> dict[str, object]:
    """Return the difference and the planned actions for `--json`."""
    return {"diff": difference.to_json(), "plan": [step.to_json() for step in steps]}
