"""Turn the impact of an operation into errors, which `--force` overrides, and warnings."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from pcsx.change.impact.lost_slots import SlotLoss
from pcsx.change.impact.planner import Impact, NodeFaults, Outage, Relocation
from pcsx.change.impact.rehearsal import Place
from pcsx.change.impact.unmanaged_dependents import BrokenOrder
from pcsx.errors import Finding, Severity
from pcsx.text.listing import listed


class FindingRules(NamedTuple):
    """What the user expects of an operation."""

    target: str = ""
    """The node that the user has chosen. A start that is certain to fail there is an error."""
    evacuates: bool = False
    """Whether services are to move, so that one with nowhere to go is an error."""
    restarts: frozenset[Place] = frozenset()
    """The instances that are to be restarted."""
    moves: Severity | None = Severity.WARNING
    """How to announce moves, if at all."""


def impact_findings(impact: Impact, faults: NodeFaults, rules: FindingRules) -> Iterator[Finding]:
    """Yield the findings on *impact*, which was planned with *faults*."""
    # The restart would fail, after it has stopped the rest of the group for nothing.
    if stuck := sorted({id for id, _ in rules.restarts - impact.stops}):
        text = f"{listed(stuck)} would not stop (unmanaged, or needed by an unmanaged resource)"
        hint = f"pcsx why {stuck[0]}"
        yield Finding.error("cannot-stop", stuck[0], text, hint=hint, force="cannot-stop")
        return

    yield from _unmanaged_dependents(impact.broken_orders)
    yield from map(_refuse_slot_loss, impact.slot_losses)

    withheld = [place for place in impact.withheld_promotions if place[1] == rules.target]
    if withheld or impact.stale_promotions:
        id, node = (withheld or impact.stale_promotions)[0]
        effect = "it cannot be promoted there" if withheld else "promoting it could lose writes"
        text = f"{id} on {node} is not known to be up to date, so {effect}"
        hint = "Nothing was changed. Wait until it has caught up, as pcsx status shows."
        yield Finding.error("stale-copy", id, text, hint=hint, force="stale-copy")
        return

    yield from _outages(impact.outages, rules)
    # The cause of an outage already names the starts that fail.
    if all(outage.is_intended for outage in impact.outages):
        yield from _failing_starts(impact, faults, rules.target)
    restarted = {id for id, _ in rules.restarts}
    side_effects = [
        relocation
        for relocation in impact.relocations
        if relocation.part.primitive not in restarted or relocation.source != relocation.target
    ]
    yield from _interruptions(side_effects, rules.moves)


def _refuse_slot_loss(loss: SlotLoss) -> Finding:
    hint = "Nothing was changed. To accept that, use --force."
    return Finding.error("drops-slot", loss.id, loss.text, hint=hint, force="drops-slot")


def _unmanaged_dependents(orders: Sequence[BrokenOrder]) -> Iterator[Finding]:
    """Yield a finding for each unmanaged resource that would lose something that it needs."""
    labels: dict[tuple[str, str, bool], list[str]] = {}
    for dependent, node, needed, is_local in orders:
        label = f"the primary of {needed.primitive}" if needed.is_promoted else needed.primitive
        labels.setdefault((dependent, node, is_local), []).append(label)
    for (dependent, node, is_local), names in labels.items():
        text = (
            f"{dependent} is unmanaged, and would keep running on {node} while the cluster stops "
            f"{listed(names)}, which it needs"
        )
        hint = (
            f"To have it stopped first, run pcsx resource manage {dependent}, or end its "
            f"maintenance. If you have stopped it by hand, run pcsx resource refresh {dependent}."
        )
        if is_local:
            force = "needed-by-unmanaged"
            yield Finding.error("needed-by-unmanaged", dependent, text, hint=hint, force=force)
        else:
            yield Finding.warning("needed-by-unmanaged", dependent, text)


class _Consequence(NamedTuple):
    """What a finding says about its services. Outages with the same one share a finding."""

    is_refused: bool
    is_certain: bool
    loses_only_primary: bool
    cause: str


def _outages(outages: Sequence[Outage], rules: FindingRules) -> Iterator[Finding]:
    # If a clone stops altogether, the loss of its primary goes without saying.
    stopped = {outage.part.primitive for outage in outages if not outage.part.is_promoted}
    outages = [
        candidate
        for candidate in outages
        if not (candidate.part.is_promoted and candidate.part.primitive in stopped)
    ]

    # All resources of a group that stops have the group's name, which is reported only once.
    first_by_name: dict[tuple[str, bool], Outage] = {}
    for outage in outages:
        first_by_name.setdefault((outage.name, _is_refused(outage, rules)), outage)

    alike: dict[_Consequence, list[Outage]] = {}
    for (_, is_refused), outage in first_by_name.items():
        key = _Consequence(is_refused, outage.is_certain, outage.part.is_promoted, outage.cause)
        alike.setdefault(key, []).append(outage)

    for (is_refused, is_certain, loses_only_primary, cause), group in alike.items():
        subject = group[0].service
        names = [*map(_label, group)]
        if is_refused:
            verb = "would"
        else:
            verb = "will" if is_certain else "might"
        effect = "be left without a primary" if loses_only_primary else "stop"
        text = f"{listed(names)} {verb} {effect}" + (f", because {cause}" if cause else "")

        if is_refused:
            hint = "Nothing was changed. Fix the cause first, or use --force to accept the outage."
            if group[0].is_intended:
                hint += f" To accept it always: pcsx resource meta {subject} pcsx-reserve=false"
            else:
                hint += (
                    f" If it is a past failure that you have fixed: pcsx resource cleanup {subject}"
                )
            yield Finding.error("causes-outage", subject, text, hint=hint, force="causes-outage")
        else:
            yield Finding.warning("stops-service", subject, text)


def _label(outage: Outage) -> str:
    return outage.name if outage.name == outage.service else f"{outage.name} in {outage.service}"


def _is_refused(outage: Outage, rules: FindingRules) -> bool:
    """Return whether *outage* is an error, and not just a warning.

    An outage that the configuration asks for is an error only if the user wanted services to move.
    One that a fault causes is an error only if the fault is certain, so that nothing is refused
    that would have worked.
    """
    if outage.is_intended:
        return rules.evacuates and outage.needs_failover
    return outage.is_certain


def _failing_starts(impact: Impact, faults: NodeFaults, target: str) -> Iterator[Finding]:
    for id, node in sorted(impact.starts & faults.starts.keys()):
        fault = faults.starts[id, node]
        text = f"{id} cannot start on {node} ({fault.why})"
        if node == target and fault.is_certain:
            yield Finding.error("cannot-start", id, text, force="cannot-start")
        else:
            yield Finding.warning("start-risk", id, f"{text}, but the cluster will try that node")


def _interruptions(relocations: Sequence[Relocation], moves: Severity | None) -> Iterator[Finding]:
    """Yield one finding for all services that restart or move between the same nodes."""
    labels_by_route: dict[tuple[tuple[str, ...], tuple[str, ...]], dict[str, str]] = {}
    for name, part, source, target in relocations:
        # A clone's instances come before its primary, which needs no mention if they move too.
        label = f"the primary of {name}" if part.is_promoted else name
        labels_by_route.setdefault((source, target), {}).setdefault(name, label)
    for (source, target), labels in labels_by_route.items():
        who = listed([*labels.values()])
        subject = next(iter(labels))
        if source == target:
            text = f"{who} will be restarted on {listed(source)}"
            yield Finding.warning("interrupts-service", subject, text)
        elif moves is not None:
            text = f"{who} will move from {listed(source)} to {listed(target)}"
            yield Finding(moves, "interrupts-service", subject, text)
