"""Find the parts of a Pacemaker cluster that protect its data, and would stop working under pcsx.

These are fence devices that pcsx cannot use, sbd where no reader (pcsx's own service that watches
the SBD disks) replaces it, and a quorum device. `cluster takeover` and `cluster import` report each
of them as an error, with a hint.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fencing import devices_of
from pcsx.cib.nodes.members import members_of
from pcsx.cib.pacemaker.takeover import TakeoverRow
from pcsx.cib.properties.attributes import property_of
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.validation.unsupported_agents import (
    NO_READER,
    reader_reports,
    sbd_devices,
    unusable_findings,
)
from pcsx.errors import Finding
from pcsx.shell.takeover import instructions

QUORUM_DEVICE: Final = "quorum.device"
"""The name of a corosync.conf's quorum device in the takeover report (`TakeoverRow.what`)."""


def lost_devices(cib: Cib, installed: Collection[str] | None) -> Iterator[Finding]:
    """Yield an error for each fence device that pcsx cannot use.

    *installed* are the agents of this node; None if it is not a node of the cluster.
    """
    unusable = unusable_findings(cib)
    yield from (replace(finding, force=finding.code) for finding in unusable)
    if installed is None:
        return
    devices = (e for e in cib.tree.iter("primitive", "template") if e.get("class") == "stonith")
    for element in devices:
        id = element.get("id", "")
        type_ = element.get("type")
        if f"stonith:{type_}" not in installed and all(
            finding.subject != id for finding in unusable
        ):
            text = f"{id} cannot fence any node, because {type_} is not installed on this node"
            yield _error(
                "fence-device-unusable",
                id,
                text,
                "Install the agent on all nodes, or delete the device.",
            )


def uses_sbd(cib: Cib) -> bool:
    """Return whether *cib* is from a Pacemaker that has detected sbd or uses watchdog fencing."""
    options = cluster_options(cib)
    is_pcsx = property_of(cib, "cluster-uuid") is not None  # only pcsx sets this property
    return not is_pcsx and (options.have_watchdog or options.watchdog_timeout_ms != 0)


def running_sbd(cib: Cib, *, runs_here: bool) -> Iterator[Finding]:
    """Yield an error if sbd is needed and no reader can replace it.

    *runs_here* means that sbd is running on this node. Then diskless sbd cannot be overridden.
    """
    if devices := sbd_devices(cib):
        if not runs_here:
            text = f"{devices[0]} cannot fence any node, because sbd is not running on this node"
            hint = (
                "Either start sbd on all nodes, so that pcsx can take over from it, or delete the "
                "device."
            )
            yield _error("fence-device-unusable", devices[0], text, hint)
    elif runs_here or uses_sbd(cib):
        text = (
            "sbd is running in diskless mode and will stop when Corosync stops, so its watchdogs "
            "could reset the nodes during the takeover"
        )
        force = "" if runs_here else "sbd-lost"
        hint = instructions.for_diskless_sbd(
            has_devices=bool(devices_of(cib).devices), is_pair=len(members_of(cib)) == 2
        )
        yield Finding.error("sbd-lost", "sbd", text, hint=hint, force=force)


def missing_readers(cib: Cib, running: Cib | None) -> Iterator[Finding]:
    """Yield an error for each sbd device of *cib*, unless all nodes of *running* have a reader."""
    reports = reader_reports(running) if running is not None else {}
    if not reports or None in reports.values():
        hint = (
            f"{NO_READER.advice}; then repeat the import. If you are importing into a file, use "
            "--force."
        )
        for id in sbd_devices(cib):
            yield _error("fence-device-unusable", id, NO_READER.sentence(id), hint)


def imported_sbd(cib: Cib) -> Iterator[Finding]:
    """Yield an error if *cib* relies on diskless sbd. Call this unless watchdogs are armed."""
    if uses_sbd(cib) and not sbd_devices(cib):
        text = (
            "this configuration relies on watchdog fencing by sbd, which cannot run without "
            "Corosync"
        )
        hint = (
            "pcsx can feed the watchdogs itself. To enable this, run pcsx stonith watchdog "
            "enable, and repeat the import. A two-node cluster also needs a witness or a fence "
            "device. If you are importing into a file, use --force."
        )
        yield _error("sbd-lost", "sbd", text, hint)


def lost_quorum_device(rows: Iterable[TakeoverRow], *, is_running: bool) -> Iterator[Finding]:
    """Yield an error if *rows* include a quorum device.

    *is_running* is true for the takeover of a running cluster, and false for an import.
    """
    if any(row.what == QUORUM_DEVICE for row in rows):
        text = "the quorum device would stop voting, because it works only with Corosync"
        hint = (
            "To replace it with a witness, run pcsx witness on the quorum device's host, and then "
            "run the following on this node: pcsx quorum witness add TOKEN. Then repeat the "
            "import. If you are importing into a file, use --force."
        )
        hint = instructions.QUORUM_DEVICE if is_running else hint
        yield _error("quorum-device-lost", QUORUM_DEVICE, text, hint)


def _error(code: str, subject: str, text: str, hint: str) -> Finding:
    return Finding.error(code, subject, text, hint=hint, force=code)
