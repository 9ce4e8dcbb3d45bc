"""The faults and commands that a step can be. To add one, add a row."""

from collections.abc import Callable
from typing import Final

from tests.sim import cluster_faults, fence_races, gray_failures, hand_moves, roles, volumes
from tests.sim.administrators import DEEDS, Administrators, administrators_of
from tests.sim.cluster_faults import Scene
from tests.sim.swarm import service_faults, watchdog_faults
from tests.sim.swarm.commands import command
from tests.sim.swarm.traits import (
    DEVICE,
    FENCING,
    FOUR_OR_MORE,
    REMOTE_OR_GUEST,
    SILENCING,
    THREE_OR_MORE,
    TWO_OR_MORE,
    Alternatives,
    Event,
)

_CARRIER: Final = (*REMOTE_OR_GUEST, "bundle")
_ROLES: Final = ("promotable",)
_MONITOR: Final = ("monitor",)
_TICKET: Final = ("ticket",)
_VOLUME: Final = ("volume",)
_RENAMES: Final = ("administrators", "admin-rename")
"""A renamed node's copy is rebuilt, so losing the other one meanwhile would leave none."""
_WATCHDOG: Final = ("watchdog",)
_LEASES: Final = ("watchdog-fencing",)


def _name_of(function: Callable[..., object]) -> str:
    return function.__name__.strip("_").replace("_", "-")


def _fault(act: Callable[[Scene], bool | None], *needs: Alternatives, **more) -> Event:
    return Event(_name_of(act), act, needs=needs, **more)


def _command(name: str, line: str, undo: str = "", *needs: Alternatives, **more) -> Event:
    return Event(name, command(line), undo=command(undo) if undo else None, needs=needs, **more)


def _request(deed: Callable[[Administrators], None]) -> Event:
    def act(scene: Scene) -> None:
        administrators = administrators_of(scene)
        administrators.chance = scene.chance
        deed(administrators)

    name = f"admin-{_name_of(deed)}"
    needs = (THREE_OR_MORE,) if name == "admin-remove" else ()
    excludes = ("7-nodes",) if name.startswith("admin-join") else ()
    return Event(name, act, share=0.6, needs=needs, excludes=excludes, needs_cleanup=True)


REQUESTS: Final = tuple(map(_request, dict.fromkeys(DEEDS)))
"""Requests that bypass the shell's checks, and do not wait for their result."""
_ADMINISTRATORS: Final = ("administrators", *(event.name for event in REQUESTS))

FAULTS: Final = (
    # --- the network
    _fault(cluster_faults.split, TWO_OR_MORE, undo=cluster_faults.heal),
    _fault(
        service_faults.isolate,
        TWO_OR_MORE,
        undo=cluster_faults.heal,
        reaches_remotes=True,
        share=2,
    ),
    _fault(cluster_faults.oneway, TWO_OR_MORE),
    _fault(cluster_faults.bridge, THREE_OR_MORE),
    _fault(cluster_faults.flap, TWO_OR_MORE),
    _fault(cluster_faults.narrow, TWO_OR_MORE),
    _fault(cluster_faults.unplug, reaches_remotes=True),
    _fault(fence_races.cut_link, ("2-nodes",), share=0.5),
    _fault(fence_races.reboot_switch, ("2-nodes",), DEVICE, share=0.5),
    _fault(service_faults.cut_from_ring, TWO_OR_MORE, _CARRIER, undo=cluster_faults.heal),
    _fault(service_faults.cut_connection, REMOTE_OR_GUEST, undo=cluster_faults.heal),
    _fault(service_faults.cut_witness, ("witness",)),

    # --- machines and daemons
    _fault(cluster_faults.power, reaches_remotes=True),
    _fault(service_faults.power_off, reaches_remotes=True),
    _fault(cluster_faults.panic),
    _fault(cluster_faults.blackout),
    _fault(cluster_faults.minority),
    _fault(cluster_faults.restart, reaches_remotes=True, share=2),
    _fault(service_faults.crash, reaches_remotes=True, share=2),
    _fault(service_faults.crash_all, share=2),
    _fault(service_faults.stall, reaches_remotes=True),
    _fault(cluster_faults.wall),
    _fault(cluster_faults.share_power),
    _fault(service_faults.break_device, DEVICE, reaches_remotes=True),
    _fault(cluster_faults.strike_fencer, DEVICE, TWO_OR_MORE),
    _fault(gray_failures.copy),
    # Administrators give nodes other addresses themselves.
    _fault(gray_failures.move, excludes=(*_ADMINISTRATORS, "two-links", "remove-node")),
    # These can keep a daemon from stopping its services, so without fencing nothing is promised.
    _fault(cluster_faults.kill, SILENCING, reaches_remotes=True),
    _fault(cluster_faults.pause, SILENCING, reaches_remotes=True),
    _fault(cluster_faults.stand, FENCING),
    _fault(cluster_faults.hang_brain, SILENCING),
    _fault(cluster_faults.hang_heart, SILENCING),
    _fault(cluster_faults.gather_garbage, SILENCING),
    _fault(cluster_faults.starve, FENCING, reaches_remotes=True, needs_cleanup=True),
    _fault(cluster_faults.stall_between, FENCING),

    # --- watchdogs
    _fault(watchdog_faults.stall_watchdog, _WATCHDOG, recovery_ms=20_000),
    _fault(watchdog_faults.fail_watchdog, _WATCHDOG),
    _fault(watchdog_faults.early_watchdog, _WATCHDOG, share=0.6),
    _fault(watchdog_faults.isolate_and_hang, (*_LEASES, "leases-only"), share=0.6),
    _fault(watchdog_faults.network_outage, (*_LEASES, "leases"), share=0.6),
    _fault(watchdog_faults.lose_lease_with_bad_stops, _LEASES, needs_cleanup=True),
    _fault(watchdog_faults.pause_while_stopping, _LEASES, share=0.6),
    _fault(watchdog_faults.cut_off_as_maintenance_changes, _LEASES, ("cluster-maintenance",),
           share=0.6),

    # --- disks. Nothing is promised if a second one loses its data.
    _fault(cluster_faults.fill, FENCING, group="failing disk"),
    _fault(gray_failures.fail_disk, group="failing disk"),
    _fault(gray_failures.hang_disk),
    _fault(cluster_faults.slow_disk),
    _fault(cluster_faults.rot, TWO_OR_MORE, group="lost disk"),
    _fault(cluster_faults.backup, THREE_OR_MORE, group="lost disk"),

    # --- services
    _fault(service_faults.crash_service, _MONITOR),
    _fault(service_faults.crash_loop, _MONITOR, ("setup-defaults",)),
    _fault(service_faults.fail_monitor, _MONITOR, needs_cleanup=True),
    _fault(service_faults.fail_start, _MONITOR, needs_cleanup=True),
    _fault(service_faults.fail_stop, _MONITOR, FENCING, needs_cleanup=True),
    _fault(service_faults.fail_demote, _ROLES, FENCING, needs_cleanup=True, share=0.6),
    _fault(service_faults.fail_guest_stop, ("guest",), FENCING, needs_cleanup=True, share=0.6),
    _fault(service_faults.slow_operations, FENCING, reaches_remotes=True, recovery_ms=12_000),
    _fault(service_faults.end_container, ("bundle",), share=0.6),
    _fault(service_faults.expire_ticket, _TICKET),
    _fault(roles.restart_in_operation, _ROLES, FENCING, share=0.6),
    _fault(roles.new_view_in_operation, _ROLES, share=0.6),
    _fault(roles.delete_in_restart, _ROLES, FENCING, share=0.6),

    # --- volumes
    _fault(volumes.cut_mirror, _VOLUME, share=0.3),
    _fault(volumes.cut_mirror_and_crash, _VOLUME, share=0.3),
    _fault(volumes.fail_copy, _VOLUME, share=0.2, needs_cleanup=True, excludes=_RENAMES),
    _fault(volumes.erase_copy, _VOLUME, share=0.2, excludes=_RENAMES),
    _fault(volumes.roll_back_copy, _VOLUME, share=0.3, excludes=_RENAMES),
    _fault(volumes.request_verification, _VOLUME, share=0.2),
    _fault(volumes.relocate_copy, _VOLUME, share=0.2),
    _fault(volumes.delete_record, _VOLUME, share=0.1),

    # --- operators who use the API
    _fault(cluster_faults.standby),
    _fault(cluster_faults.maintenance),
    _fault(cluster_faults.rotate),
    _fault(cluster_faults.options),
    _fault(cluster_faults.remove, FOUR_OR_MORE, share=0.5),
    _fault(cluster_faults.fence, FENCING, reaches_remotes=True),
    # Nobody else may end the maintenance while the service is being moved.
    _fault(hand_moves.move_by_hand, FENCING, TWO_OR_MORE,
           excludes=("administrators", "admin-maintain")),
)  # fmt: skip

COMMANDS: Final = (
    _command("cluster-maintenance", "maintenance on", "maintenance off", share=2),
    _command("node-maintenance", "node maintenance {node}", "node unmaintenance --all",
             reaches_remotes=True, share=2),
    _command("service-maintenance", "resource meta {service} maintenance=true",
             "resource meta {service} maintenance="),
    _command("unmanage", "resource unmanage {service}", "resource manage {service}"),
    _command("unmanage-carrier", "resource unmanage {carrier}", "resource manage {carrier}",
             _CARRIER),
    _command("node-standby", "node standby {node}", "node unstandby --all", TWO_OR_MORE,
             reaches_remotes=True),
    _command("drain", "node drain {node}", "node unstandby --all", TWO_OR_MORE,
             reaches_remotes=True),
    _command("move-service", "resource move db", "", TWO_OR_MORE),
    _command("ban", "resource ban db {node}", "resource clear db", TWO_OR_MORE,
             reaches_remotes=True),
    _command("ban-carrier", "resource ban {carrier} {node}", "resource clear {carrier}", _CARRIER,
             TWO_OR_MORE),
    _command("disable", "resource disable {service}", "resource enable {service}"),
    _command("disable-carrier", "resource disable {carrier}", "resource enable {carrier}",
             _CARRIER),
    _command("restart-carrier", "resource restart {carrier}", "", _CARRIER, share=0.6),
    _command("update", "resource update db state=/run/other"),
    _command("regroup", "resource group add data db", "resource ungroup data"),
    _command("cleanup", "resource cleanup"),
    _command("refresh", "resource refresh", share=2),
    _command("refresh-service", "resource refresh {service}"),
    _command("refresh-carrier", "resource refresh {carrier}", "", _CARRIER),
    # An undo would also take back the acknowledged change of a writer.
    _command("delete", "resource delete {service}", "undo", excludes=("writers",)),
    _command("delete-carrier", "resource delete {carrier}", "", _CARRIER, share=0.6),
    _command("remove-remote", "cluster node delete-{kind} {remote}", "", REMOTE_OR_GUEST),
    _command("stop-node", "cluster stop {node}", "cluster start --all", TWO_OR_MORE),
    _command("stop-cluster", "cluster stop --all", "cluster start --all", share=2),
    _command("remove-node", "cluster node remove {node}", "", THREE_OR_MORE),
    _command("disable-device", "stonith disable power", "stonith enable power", DEVICE),
    _command("enable-watchdogs", "stonith watchdog enable", "stonith watchdog disable",
             ("unarmed-watchdog",), (*THREE_OR_MORE, "witness"), recovery_ms=20_000),
    _command("lengthen-watchdogs", "quorum update watchdog_timeout=12s",
             "quorum update watchdog_timeout=auto", _WATCHDOG, share=0.6, recovery_ms=35_000),
    _command("shorten-detection", "quorum update failure_timeout=2s",
             "quorum update failure_timeout=8s", ("slow-detection",)),
    _command("clear-fence-history", "stonith history cleanup"),
    _command("ticket-standby", "ticket standby site", "ticket activate site", _TICKET),
    _command("ticket-revoke", "ticket revoke site --force", "ticket grant site --force", _TICKET),
)  # fmt: skip
"""No command overrides a safety check. A ticket's `--force` only replaces a question."""

EVENTS: Final = (*FAULTS, *REQUESTS, *COMMANDS)
