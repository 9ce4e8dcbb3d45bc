"""`cluster import`: import the configuration of a Pacemaker cluster, and show what changes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from pcsx.errors import Finding, NoCluster
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.cib.takeover import TakeoverRow

_TOTEM: Final = {
    "token": "timers come from --profile: fast, standard, vm or wan",
    "transport": "links use encrypted UDP",
    "version": "not needed",
    "cluster_uuid": "a new one is made",
    "cluster_name": "",
    "crypto_cipher": "always on: AES-GCM, keys made by setup",
    "crypto_hash": "always on",
    "ip_version": "the addresses determine it",
    "link_mode": "the best link is used, the others are spare",
}
_QUORUM: Final = {
    "provider": "quorum is the majority of votes",
    "two_node": "two nodes: one goes on after it has fenced the other",
    "expected_votes": "the sum of the nodes' votes",
}
_QUORUM_OPTIONS: Final = (
    "wait_for_all", "auto_tie_breaker", "auto_tie_breaker_node", "last_man_standing",
    "last_man_standing_window",
)  # fmt: skip


def register(level: CommandGroup) -> None:
    """Add the commands of this file to *level*."""
    level.verb(
        "import",
        usage="CIB.xml",
        options={"corosync_conf": "Read the nodes from this corosync.conf too."},
    )(take_over)


def take_over(run: Run, words: list[str]) -> None:
    """Import the configuration of a Pacemaker cluster, and show what happens to each part.

    The CIB is upgraded to the newest schema and checked, and becomes the configuration of this
    cluster (or of the file of -f, which is created if it does not exist). Nodes keep the ids that
    they have here. With --corosync_conf the settings of the ring are checked too, and the command
    that creates the same cluster is printed. An error stops the import, unless --force is given;
    so does a fence device, sbd or a quorum device that would stop working. --dry-run only shows
    the table.

    \b
    Example: only show the table
        pcsx --dry-run cluster import --corosync_conf /etc/corosync/corosync.conf cib.xml
    """
    from pcsx.cib import takeover
    from pcsx.cib.members import members_of
    from pcsx.shell.sources.file import FileSource

    taken, rows = takeover.take_over(FileSource(words[0]).written())
    founding = ""
    if run.option("corosync_conf"):
        more, founding = ring_rows(run.option("corosync_conf"), dict(members_of(taken)))
        rows += more
    installed = installed_agents(run)
    rows += missing_agents(taken, installed)
    if run.is_live:
        _require_cluster(run, words[0])
        run.judge(_other_managers(run))
        taken, more = takeover.with_members(taken, run.cib())
        rows += more
    show_rows(run, rows, founding)
    faults = [
        Finding.error("import-fault", row.what, row.why, force="import-fault")
        for row in rows
        if row.verdict == takeover.FAULT
    ]
    run.judge([*faults, *_lost_protection(run, taken, rows, installed)])
    _commit(run, taken)


def _require_cluster(run: Run, path: str) -> None:
    """Raise `NoCluster`, with a command that needs no cluster, if this node is not in one."""
    try:
        run.cib()
    except NoCluster as error:
        hint = f"To see the table without a cluster: pcsx -f new.xml cluster import {path}"
        raise NoCluster(f"{error}, so there is no cluster to import into", hint) from error


def _other_managers(run: Run) -> list[Finding]:
    """Return a finding for each other cluster manager that still runs here."""
    from pcsx.protocol import LobbyInfo

    info = run.source.call(LobbyInfo(managers=True))
    return [Finding.from_json(each) for each in info.get("managers", ())]


def _commit(run: Run, taken: Cib) -> None:
    from pcsx.cib.sections import with_configuration

    if run.file is not None and not Path(run.file).exists():
        run.changed = True
        run.write_file(run.file, taken.to_bytes())
        return
    run.is_import = True
    run.change(lambda base: with_configuration(base, taken))


def _lost_protection(
    run: Run, taken: Cib, rows: list[TakeoverRow], installed: set[str]
) -> list[Finding]:
    """Return an error for each fence device, sbd or quorum device that nothing here replaces."""
    from pcsx.protocol import GetStatus, QuorumInfo
    from pcsx.shell.takeover import fencing

    lost = list(fencing.lost_devices(taken, installed if run.is_live else None))
    lost += fencing.missing_readers(taken, run.cib() if run.is_live else None)
    sbd = list(fencing.imported_sbd(taken))
    if sbd and run.is_live:
        status = run.source.call(GetStatus())
        is_armed = all(node.get("watchdog_ms") for node in status["nodes"])
        sbd = [] if is_armed else sbd
    device = list(fencing.lost_quorum_device(rows, is_running=False))
    if device and run.is_live and run.source.call(QuorumInfo(()))["witness"]:
        device = []
    return [*lost, *sbd, *device]


def installed_agents(run: Run) -> set[str]:
    """Return the full names of the agents on this node."""
    from pcsx.shell.agents import Agents

    return {str(name) for name in Agents(run).names()}


def missing_agents(taken: Cib, installed: set[str]) -> list[TakeoverRow]:
    """Return a row for each agent that could run here, but is not *installed*."""
    from pcsx.cib.takeover import KEPT, UNSUPPORTED, TakeoverRow
    from pcsx.cib.unsupported_agents import is_sbd_device, unusable_devices
    from pcsx.fence_kinds import is_plugin

    rows, unusable = [], unusable_devices(taken)
    for element in taken.tree.iter("primitive", "template"):
        parts = (element.get("class"), element.get("provider"), element.get("type"))
        name, id = ":".join(part for part in parts if part), element.get("id")
        if parts[0] in ("ocf", "stonith") and name not in installed and id not in unusable:
            why = f"{name} is not installed on this node"
            needs_more = is_sbd_device(element) or is_plugin(parts[2] or "")
            verdict = UNSUPPORTED if needs_more else KEPT
            rows.append(TakeoverRow(f"{element.tag} {id}", verdict, why))
    return rows


def show_rows(run: Run, rows: list[TakeoverRow], founding: str = "") -> None:
    """Print what happens to each part, and the command that creates the same cluster."""
    width = max((len(row.what) for row in rows), default=0)
    middle = max((len(row.verdict) for row in rows), default=0)
    for row in rows:
        run.print(f"{row.what:<{width}}  {row.verdict:<{middle}}  {row.why}".rstrip())
    if founding:
        run.print(f"\nTo create a cluster of the same nodes:\n  {founding}")
    run.give({"rows": [asdict(row) for row in rows], "setup": founding})


def ring_rows(path: str, names: Mapping[str, str]) -> tuple[list[TakeoverRow], str]:
    """Return what happens to each setting of a corosync.conf, and the command for the same cluster.

    *names* are the nodes' names by their ids in Pacemaker.
    """
    from pcsx.cib.takeover import CHANGED, UNSUPPORTED, TakeoverRow
    from pcsx.shell.foreign.corosync_nodes import nodes_of, read_corosync_conf

    root = read_corosync_conf(path)
    rows: list[TakeoverRow] = []
    sections = {section.name: section for section in root.inside}
    for name, table in (("totem", _TOTEM), ("quorum", _QUORUM)):
        for key, value in _keys(sections.get(name)):
            row = table.get(key)
            if name == "quorum" and key in _QUORUM_OPTIONS:
                row = f"set it in the new cluster: pcsx quorum update {key}={value}"
            if row is None:
                rows.append(TakeoverRow(f"{name}.{key}={value}", UNSUPPORTED, "has no counterpart"))
            elif row:
                rows.append(TakeoverRow(f"{name}.{key}={value}", CHANGED, row))
    for section in root.inside:
        if section.name not in ("totem", "quorum", "nodelist"):
            rows.append(TakeoverRow(section.name, UNSUPPORTED, "has no counterpart"))
        for inner in section.inside if section.name in ("totem", "quorum") else ():
            why = "use a witness instead: pcsx quorum witness add" if inner.name == "device" else ""
            rows.append(
                TakeoverRow(
                    f"{section.name}.{inner.name}", UNSUPPORTED, why or "pcsx tests links itself"
                )
            )
    nodes = [f"{name}={','.join(addresses)}" for name, addresses in nodes_of(root, names)]
    cluster = dict(_keys(sections.get("totem"))).get("cluster_name", "cluster")
    return rows, f"pcsx cluster setup {cluster} {' '.join(nodes or ['NODE=ADDRESS...'])}"


def _keys(section: Any) -> list[tuple[str, str]]:
    return [] if section is None else list(section.keys)
