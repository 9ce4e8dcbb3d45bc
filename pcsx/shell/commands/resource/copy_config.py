"""`resource copy-config`, which copies a service's configuration files to its standbys."""

from __future__ import annotations

import secrets
import time
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Final, TypedDict

from pcsx.errors import Failed, Finding, Refused
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.text.listing import listed

if TYPE_CHECKING:
    from pcsx.common.readiness_model import StartReport
    from pcsx.readiness.drift import Drift
    from pcsx.shell.nodes.config_copy import ConfigCopier, PlannedCopy

BACKUP_ROOT: Final = "/var/lib/pcsx-replaced"
FILES_MAX: Final = 200
"""The most files that one run copies to a node."""
_ROUNDS_MAX: Final = 3
"""A new unit can name an environment file, which is compared only once the unit is there."""
_CHECK_TIMEOUT_S: Final = 120.0
_CODE: Final = "config-not-copied"


class CopiedFile(TypedDict):
    """An entry of the command's JSON. *kept* is where the previous version is, if there was one."""

    node: str
    path: str
    action: str
    kept: str | None


def register(level: CommandGroup) -> None:
    """Add this module's subcommand to the command group *level*."""
    options = {"from=NODE": "Copy the files of this node, and not those of the active one."}
    level.verb("copy-config", usage="ID [NODE...]", options=options)(copy_config)


def copy_config(run: Run, words: list[str]) -> None:
    """Copy a service's configuration files from the active node to the others, or to NODEs.

    This copies the files that pcsx status reports as different, with their owners and modes, and
    removes those that the source lacks. The previous versions are kept in /var/lib/pcsx-replaced.
    Files in pcsx-ignore-files are left alone. Nothing is restarted. --dry-run lists the files.

    \b
    Example:
        pcsx resource copy-config shop --dry-run
    """
    run.live_only("the files are on the nodes")
    _CopyRun(run, words[0], words[1:]).carry_out()


class _CopyRun:
    """Copies the files of the resource *id* to the *targets*, or to all nodes if there are none."""

    def __init__(self, run: Run, id: str, targets: Sequence[str]) -> None:
        from pcsx.cib.edit import read

        cib = run.cib()
        read.require_resource(cib, id)
        source = run.option("from", "")
        nodes = read.node_names(cib)
        run.judge(
            Finding.no_such("no-such-node", "node", name, nodes)
            for name in (*targets, source)
            if name and name not in nodes
        )

        self._run = run
        self._id = id
        self._primitives = {name for name, _ in read.agents_in(cib, id)}
        self._source = source
        self._targets = targets
        self._nodes = nodes
        self._copied: list[CopiedFile] = []
        self._handled: set[tuple[str, str]] = set()
        """The nodes and paths that have been copied or left alone."""

    def carry_out(self) -> None:
        from pcsx.shell.nodes.config_copy import ConfigCopier, call_daemon

        run = self._run
        run.give(self._copied)
        reports = self._compare()
        self._source = self._source or self._find_active_node(reports)

        for _ in range(_ROUNDS_MAX):
            self._require_source(reports)
            copier = ConfigCopier(self._source, call_daemon)
            copies = self._plan(copier, reports)
            if not copies:
                break
            if run.flag("dry-run"):
                self._preview(copies)
                break
            self._apply(copier, copies)
            reports = self._compare()  # this also clears the warning in the status

        run.mark_changed_if(bool(self._copied))
        self._conclude(reports)

    def _compare(self) -> dict[str, StartReport]:
        """Have all nodes read their files again, and return the reports of those that respond."""
        from pcsx.protocol import CheckReadiness
        from pcsx.shell.agents.precheck import collect_reports

        reports, missing = collect_reports(None, (), _CHECK_TIMEOUT_S)
        if missing and not reports:
            self._run.source.call(CheckReadiness())  # raises the cause, such as a lack of rights
        return reports

    def _find_active_node(self, reports: Mapping[str, StartReport]) -> str:
        active = [
            node
            for node, report in reports.items()
            for id, config in report.get("configs", {}).items()
            if id in self._primitives and config["is_running"]
        ]
        if len(set(active)) == 1:
            return active[0]

        self._require_compared(reports.values())
        raise Failed(
            f"{self._id} is not running on exactly one node, so the right files are unknown",
            f"pcsx resource copy-config {self._id} --from NODE",
        )

    def _require_source(self, reports: Mapping[str, StartReport]) -> None:
        if self._source not in reports:
            raise Failed(f"{self._source} is not online, or has not responded")
        self._require_compared([reports[self._source]])

    def _require_compared(self, reports: Collection[StartReport]) -> None:
        if all(self._primitives.isdisjoint(report.get("configs", {})) for report in reports):
            raise Failed(
                f"the configuration files of {self._id} are not compared, so none can be copied",
                "pcsx compares those of enabled resources that are not cloned. The meta attribute "
                "pcsx-compare-files adds paths.",
            )

    def _find_unreached(self, reports: Mapping[str, StartReport]) -> list[str]:
        wanted = self._targets or self._nodes
        return [node for node in wanted if node not in reports or reports[node]["fault"]]

    def _find_drift(self, reports: Mapping[str, StartReport]) -> list[Drift]:
        from pcsx.readiness.drift import find_drift

        return [
            drift
            for drift in find_drift(reports, reference=self._source)
            if drift.resource in self._primitives and drift.node in (self._targets or reports)
        ]

    def _plan(self, copier: ConfigCopier, reports: Mapping[str, StartReport]) -> list[PlannedCopy]:
        """Return the copies to make. If any cannot be made, refuse them all."""
        from pcsx.shell.nodes.config_copy import PathLeftAlone

        # A file that any resource accepts as different is not copied for another.
        configs = reports[self._source].get("configs", {}).values()
        accepted = [pattern for config in configs for pattern in config["ignored"]]

        copies: dict[tuple[str, str], PlannedCopy] = {}
        errors: list[Finding] = []
        for drift in self._find_drift(reports):
            self._require_plannable(drift)
            for path in drift.paths:
                # Some services also compare things that are not files.
                if (drift.node, path) in self._handled or not path.startswith("/"):
                    continue
                self._handled.add((drift.node, path))

                try:
                    planned = copier.plan(drift.node, path, accepted)
                except PathLeftAlone as reason:
                    text = f"{path} is not copied to {drift.node}, because {reason}"
                    self._run.judge([Finding.warning(_CODE, drift.resource, text)])
                except Failed as error:
                    hint = "Copy it yourself, or accept the difference with pcsx-ignore-files."
                    errors.append(Finding.error(_CODE, drift.resource, str(error), hint=hint))
                else:
                    copies |= {(copy.node, copy.path): copy for copy in planned}

        if errors:
            raise Refused([*dict.fromkeys(errors)])
        return [*copies.values()]

    def _require_plannable(self, drift: Drift) -> None:
        if not drift.paths:
            raise Failed(
                f"the files on {drift.node} cannot be compared with those on {self._source} now",
                "Try again when the key rotation or configuration change has finished.",
            )
        if len(drift.paths) > FILES_MAX:
            raise Failed(
                f"more than {FILES_MAX} files of {drift.resource} differ on {drift.node}",
                "Install the service there first, with its package or with rsync.",
            )

    def _preview(self, copies: Sequence[PlannedCopy]) -> None:
        for copy in copies:
            self._copied.append(_describe(copy, backup_directory=""))
            self._run.print(f"Would {copy.effect} {copy.path} on {copy.node}")
        if any(_is_unit(copy.path) for copy in copies):
            self._run.print("Files that only the new unit names would be copied too.")

    def _apply(self, copier: ConfigCopier, copies: Sequence[PlannedCopy]) -> None:
        stamp = time.strftime("%Y%m%d-%H%M%S", time.gmtime())
        backup_directory = f"{BACKUP_ROOT}/{stamp}-{secrets.token_hex(2)}"

        with_new_units: set[str] = set()
        try:
            for copy in copies:
                copier.apply(copy, backup_directory)
                self._run.mark_changed()
                self._run.mark_acted()
                if _is_unit(copy.path):
                    with_new_units.add(copy.node)

                entry = _describe(copy, backup_directory)
                self._copied.append(entry)
                kept = f" (the old version is in {entry['kept']})" if entry["kept"] else ""
                self._run.print(f"{copy.effect.capitalize()}d {copy.path} on {copy.node}{kept}")
        finally:
            for node in sorted(with_new_units):
                copier.reload_systemd(node)

    def _conclude(self, reports: Mapping[str, StartReport]) -> None:
        """Report what is still to do."""
        run = self._run
        warnings = []
        if unreached := self._find_unreached(reports):
            warnings.append(f"{listed(unreached)} did not respond; run this command again later")

        if not (run.flag("dry-run") and self._copied):
            warnings += (
                f"{drift.node} still differs from {self._source} in {listed(drift.paths)}"
                for drift in self._find_drift(reports)
                if drift.paths
            )
        run.judge(Finding.warning(_CODE, self._id, text) for text in warnings)

        if not self._copied and not warnings:
            run.print(f"The files of {self._id} are already the same as on {self._source}.")


def _is_unit(path: str) -> bool:
    return "/systemd/" in path or path.endswith(".service")


def _describe(copy: PlannedCopy, backup_directory: str) -> CopiedFile:
    kept = backup_directory if backup_directory and copy.effect != "create" else None
    return CopiedFile(node=copy.node, path=copy.path, action=copy.effect, kept=kept)
