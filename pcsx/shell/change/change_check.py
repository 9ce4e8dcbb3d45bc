"""Validate a change before it is committed, with the same rules for files and running clusters.

`Run.change` calls this for every command. A change that the cluster's leader would refuse is also
refused on a file and in a dry run. An edit cannot add or remove members of a running cluster, so
the node list is restored.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from pcsx.cib import members
from pcsx.cib.secrets import starred_names, with_secrets
from pcsx.errors import Finding, Severity
from pcsx.shell.agents.secrets import learn_private_words, private_in
from pcsx.shell.change.keep_maintenance import with_holds_inherited, with_maintenance_kept
from pcsx.shell.change.likely_mistakes import new_mistakes
from pcsx.shell.core.called import is_called

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.context import CommandContext


_WARNINGS: Final = frozenset(
    (
        "never-promoted", "against-group", "order-loop", "fence-host", "option-no-effect",
        "option-overridden", "option-rule", "option-too-long",
    )
)  # fmt: skip
"""The warnings that every command prints. The others appear only in `verify`."""


def validate_change(run: CommandContext, base: Cib, new: Cib, *, shape: bool) -> Cib:
    """Validate *new* and return it ready to replace *base*; raise `Refused` with all errors.

    *shape* also validates against the schema, which is needed unless *new* was built with
    `cib.edit`. On a running cluster, the leader validates the commit itself, because it can see
    parts that this user may not read.
    """
    from pcsx.cib.change_check import check_change
    from pcsx.cib.clone_checks import check_promotable_agents

    new = with_maintenance_kept(run, base, with_members(run, base, new))
    new = with_holds_inherited(run, base, new)
    learn_private_words(run, new)
    # Secrets that were printed as asterisks and loaded back keep their stored values.
    if starred := starred_names(new):
        new = with_secrets(new, base, private_in(run, new, starred))
    new = _with_check_helpers(run, base, new)
    is_checked_by_leader = run.is_live and not run.flag("dry-run")
    reported = {(finding.code, finding.text) for finding in run.findings}
    # Print the selected warnings and raise the errors, except errors that the user has accepted
    # or that the leader will report.
    run.judge(
        finding
        for finding in check_change(base, new, schema=shape and not is_checked_by_leader)
        if (finding.code, finding.text) not in reported
        and (
            finding.code in _WARNINGS
            if finding.severity is not Severity.ERROR
            else not (is_checked_by_leader or finding.force in run.accepted)
        )
    )
    run.judge(_guard_findings(run, base, new))
    handled = {finding.code for finding in run.findings} | run.accepted
    run.judge(error for error in check_promotable_agents(new, base) if error.code not in handled)
    run.judge(mistake for mistake in new_mistakes(base, new) if mistake not in run.findings)
    _warn_of_utilization(run, base, new)
    _warn_if_confirm_time_lacks_unit(run)
    return new


def _guard_findings(run: CommandContext, base: Cib, new: Cib) -> Iterator[Finding]:
    """Yield the findings of the checks in `shell.validation` that are not printed yet."""
    from pcsx.shell.validation.change import as_warning
    from pcsx.shell.validation.deletions import check_deletions
    from pcsx.shell.validation.exports import check_exports
    from pcsx.shell.validation.fence_devices import check_shared_switches
    from pcsx.shell.validation.other_manager import check_other_manager
    from pcsx.shell.validation.regrouping import check_regrouping
    from pcsx.shell.validation.virtual_ips import check_virtual_ips

    reported = {(finding.code, finding.text) for finding in run.findings}
    harmful = [*check_shared_switches(new, base), *check_exports(base, new)]
    for finding in (
        *(map(as_warning, harmful) if run.is_import or is_called("pcs", "crm") else harmful),
        *check_other_manager(run, base, new),
        *check_virtual_ips(run, base, new),
        *check_regrouping(run, base, new),
        *check_deletions(run, base, new),
    ):
        is_accepted = run.force or finding.force in ("", *run.accepted)
        if not (is_accepted and (finding.code, finding.text) in reported):
            yield finding


def _with_check_helpers(run: CommandContext, base: Cib, new: Cib) -> Cib:
    """Return *new* with exactly the helper clone and constraints that its health checks need."""
    from pcsx.cib.edit import checks

    if not checks.is_touched(base, new):
        return new
    completed = checks.with_helpers(new, base)
    deleted = set(checks.helper_ids(base)) - set(checks.helper_ids(new))
    if kept := sorted(deleted.intersection(checks.helper_ids(completed))):
        run.note(
            f"These resources were kept, because health checks need them: {', '.join(kept)}. See "
            "pcsx resource check list."
        )
    return completed


def _warn_if_confirm_time_lacks_unit(run: CommandContext) -> None:
    """Warn if `--confirmed` is a small number without a unit, likely meant as minutes or hours."""
    text = run.option("confirmed")
    if text.isdecimal() and len(text) <= 2:
        run.warn(
            f"The change will be undone after {text} seconds. If you meant minutes or hours, use "
            f"{text}m or {text}h."
        )


def _warn_of_utilization(run: CommandContext, base: Cib, new: Cib) -> None:
    """Warn about new utilization values that are not integers, which count as 0."""
    from pcsx.cib.evaluate import integer_of

    def invalid_values(cib: Cib) -> set[tuple[str, str]]:
        return {
            (str(pair.get("name")), str(pair.get("value")))
            for pairs in cib.tree.iter("utilization")
            for pair in pairs.iterchildren("nvpair")
            if integer_of(pair.get("value")) is None
        }

    for name, value in sorted(invalid_values(new) - invalid_values(base)):
        text = f"the utilization value {name}={value} is not an integer, and is treated as 0"
        run.warn(text, code="utilization-value", subject=name)


def with_members(run: CommandContext, base: Cib, new: Cib) -> Cib:
    """Return *new* with the running cluster's node list; on a file, return *new* unchanged."""
    if not run.is_live or members.same_members(base, new):
        return new
    from pcsx.protocol import GetStatus

    ring = {str(node["name"]): str(node["id"]) for node in run.source.call(GetStatus())["nodes"]}
    restored = members.with_ring(new, base, ring)
    parts = []
    if restored.kept:
        parts.append(f"kept {', '.join(restored.kept)}")
    if restored.left_out:
        parts.append(f"left out {', '.join(restored.left_out)}")
    if parts:
        run.warn(
            f"An edit cannot change the cluster's membership: {'; '.join(parts)}",
            code="members-changed",
            hint=(
                "To add a node, use pcsx cluster join. To remove one, use pcsx cluster node remove."
            ),
        )
    for name in restored.left_out:
        if name not in ring and (settings := _settings_of(new, name)):
            run.warn(
                f"{name} is not a member of this cluster, so its {settings} were left out. To "
                f"apply them, add {name} to the cluster and run this command again.",
                code="members-changed",
                subject=name,
            )
    if not members.same_members(base, restored.cib):  # the CIB lacked a member, which this adds
        run.accepted.add(members.CHANGED)
    return restored.cib


def _settings_of(cib: Cib, node: str) -> str:
    """Return the names of the attributes and the utilization of *node* as text, or ""."""
    from pcsx.cib.attributes import permanent_attributes

    kinds = (("attributes", "instance_attributes"), ("utilization values", "utilization"))
    return " and ".join(
        f"{word} ({', '.join(names)})"
        for word, tag in kinds
        if (names := permanent_attributes(cib, node, tag))
    )
