"""The features and lasting faults that a seed can enable. To add one, add a row.

Features are applied in the order of their rows.
"""

from typing import Final

from pcsx.common.fencing_hardware import LATEST_RESET
from tests.sim import configurations as xml
from tests.sim import fence_races, roles, volumes
from tests.sim.swarm import set_up, workloads
from tests.sim.swarm.traits import (
    DEVICE,
    FENCING,
    THREE_OR_MORE,
    TWO_OR_MORE,
    Feature,
    LastingFault,
)

REMOTE_RECOVERY_MS: Final = 60_000
"""A connection that is being started waits this long for its node."""
RETRY_MS: Final = 40_000
"""A service that has used up its failures is started again within this time."""
_MOVES: Final = ("node-standby", "ban", "move-service", "drain", "stop-node")
_LOSSES: Final = ("isolate", "power-off", "fence", "cut-link", "reboot-switch")
_NODE_REMOVALS: Final = ("remove", "remove-node", "admin-remove", "administrators")
_FENCES: Final = (DEVICE, TWO_OR_MORE, _LOSSES)
_RACE: Final = (
    "2-nodes",
    "fence-device",
    "fast",
    "group",
    "clone",
    "writers",
    "host-list",
    "cut-link",
    "reboot-switch",
    "flap",
    "standby",
    "delay_ms",
    "sync_ms",
    "drift",
    "fence_late_ms",
    "fence_unverified_ms",
)
"""S17 is promised only if nothing keeps a node from noticing the cut in time."""


def _size(count: int, share: float) -> Feature:
    name = f"{count}-nodes" if count > 1 else "1-node"
    return Feature(name, share=share, group="size", arguments={"count": count})


def _quorum_option(name: str, **more: str) -> Feature:
    options = ((name.replace("-", "_"), "1"), *more.items())
    return Feature(name, share=0.08, group="quorum", arguments={"options": options})


def _policy(name: str) -> Feature:
    return Feature(name, share=0.15, group="policy", properties={"no-quorum-policy": name})


def _run_db_in_container(resources: str) -> str:
    opening = '<primitive id="db" class="ocf" '
    return resources.replace(
        f'{opening}provider="pcsx" type="dummy"', f'{opening}provider="heartbeat" type="podman"'
    )


FEATURES: Final = (
    # --- the ring. Large clusters and fast heartbeats cost the most processor time.
    _size(1, 0.08), _size(2, 0.45), _size(3, 0.5), _size(4, 0.03), _size(5, 0.01), _size(7, 0.002),
    Feature("fast", share=0.04, arguments={"profile": "fast"}),
    Feature("two-links", share=0.06, arguments={"links": 2}),
    _quorum_option("last-man-standing", last_man_standing_window="2000"),
    _quorum_option("wait-for-all"),
    _quorum_option("auto-tie-breaker"),
    _quorum_option("allow-downscale"),
    Feature("slow-detection", share=0.04, group="quorum",
            arguments={"options": (("failure_timeout", "8s"),)}, recovery_ms=30_000),
    Feature("witness", share=0.08, group="quorum", needs=(("2-nodes", "4-nodes"),),
            set_up=lambda scene: scene.cluster.add_witness()),
    _policy("freeze"),
    _policy("demote"),

    # --- fencing
    Feature("fence-device", share=0.65, group="fencing"),
    Feature("no-fencing", share=0.4, group="fencing", properties={"stonith-enabled": "false"}),
    Feature("sbd", share=0.1, group="fencing", needs=(("watchdog",),),
            rewrite=lambda text: text.replace("fence_pcsx_demo", "fence_sbd"),
            before_boot=set_up.run_sbd_readers, recovery_ms=20_000),
    Feature("watchdog-fencing", share=0.15, group="fencing",
            needs=(("watchdog",), (*THREE_OR_MORE, "witness")),
            properties={"stonith-watchdog-timeout": "-1"},
            rewrite=lambda text: text.replace(xml.POWER, ""), recovery_ms=20_000),
    # A lease covers no guest or container, and needs three voters and the default policy.
    Feature("leases-only", share=0.2, group="fencing", needs=(("leases",),),
            excludes=("guest", "remote", "bundle", "freeze", "demote", "witness", "upgrade",
                      "last-man-standing", "allow-downscale", "options", *_NODE_REMOVALS),
            rewrite=lambda text: text.replace(xml.POWER, ""), recovery_ms=20_000),
    # A machine whose clock stands still keeps the rest of its lease.
    Feature("leases", share=0.4, needs=((*THREE_OR_MORE, "witness"),), excludes=("stand",),
            before_boot=set_up.provide_filters),
    Feature("watchdog", share=0.08, arguments={"watchdog_ms": 5000}, needs_power_on=True),
    Feature("discovered-watchdog", share=0.5, needs=(("watchdog-fencing",),),
            properties={"arm-watchdog": "hardware"}, before_boot=set_up.discover_watchdogs),
    Feature("unarmed-watchdog", share=0.5, needs=(("watchdog",), ("no-fencing", *DEVICE)),
            before_boot=set_up.discover_watchdogs),
    Feature("automatic-watchdog", share=0.5, needs=(("watchdog",),),
            set_up=set_up.let_watchdogs_follow_failure_timeout),
    Feature("host-list", share=0.7, needs=(("fence-race",),), rewrite=fence_races.with_host_list),
    Feature("fence-race", share=0.03, allows_only=_RACE,
            needs=(("fence_late_ms", "fence_unverified_ms"), ("cut-link", "reboot-switch")),
            rewrite=fence_races.with_foreign_agent, before_boot=fence_races.judge_survival),
    Feature("second-device", share=0.2, needs=(DEVICE,), resources=xml.SECOND),
    Feature("power-reports", share=0.25, needs=(DEVICE,), before_boot=set_up.report_power),

    # --- services, beside `db`
    Feature("group", share=0.18, rewrite=lambda text: xml.GROUP + text),
    Feature("clone", share=0.12, rewrite=xml.with_clone),
    Feature("promotable", share=0.5, needs=(("clone",),),
            resources=roles.RESOURCES.format(notify="false"), constraints=roles.CONSTRAINTS,
            before_boot=lambda scene: roles.judge_roles(scene.cluster)),
    Feature("notify", share=0.4, needs=(("promotable",),), meta={"stores": {"notify": "true"}}),
    # Only an administrator who accepts a loss helps once the last current copy is gone for good.
    Feature("volume", share=0.04, needs=((*FENCING, "leases-only"), TWO_OR_MORE),
            excludes=(*_NODE_REMOVALS, "shutdown-lock"),
            resources=volumes.RESOURCES, constraints=volumes.CONSTRAINTS,
            before_boot=volumes.add_volume, recovery_ms=volumes.RECOVERY_MS),
    Feature("monitor", share=0.5, rewrite=xml.with_monitor),
    # This follows the other rewrites of `db`, which look for its usual agent.
    Feature("killable", share=0.5, needs=(("watchdog-fencing",),), rewrite=_run_db_in_container),
    Feature("migration", share=0.12, needs=(TWO_OR_MORE, _MOVES), evidence="migrate_to",
            meta={"db": {"allow-migrate": "true"}}),
    Feature("stay", share=0.5, needs=(("migration_fails",),), evidence="migration_fails",
            meta={"db": {"pcsx-failed-migration": "stay"}}),
    Feature("failure-timeout", share=0.2, meta={"db": {"failure-timeout": "10s"}}),
    Feature("setup-defaults", share=0.15, set_up=set_up.add_setup_defaults, recovery_ms=RETRY_MS),
    Feature("duplicable", share=0.12, resources=xml.BALANCER),
    Feature("shutdown-lock", share=0.15, properties={"shutdown-lock": "true"}),
    Feature("ticket", share=0.1, set_up=set_up.add_ticket),

    # --- other kinds of node
    Feature("guest", share=0.1, set_up=set_up.add_guest, recovery_ms=REMOTE_RECOVERY_MS),
    Feature("migrating-guest", share=0.4, needs=(("guest",),), set_up=set_up.allow_guest_migration),
    Feature("remote", share=0.1, set_up=set_up.add_remote, recovery_ms=REMOTE_RECOVERY_MS),
    Feature("second-remote", share=0.1, needs=(("remote",),), set_up=set_up.add_remote),
    Feature("reconnect-interval", share=0.3, needs=(("remote",),),
            set_up=set_up.set_reconnect_interval, recovery_ms=20_000),
    Feature("bundle", share=0.04, needs=(TWO_OR_MORE,), set_up=set_up.add_bundle,
            recovery_ms=REMOTE_RECOVERY_MS),
    Feature("displaced", share=0.35, needs=(TWO_OR_MORE,), set_up=set_up.displace),
    Feature("slow-probes", share=0.2, set_up=set_up.slow_down_probes),

    # --- what goes on beside the steps
    Feature("forecasts", share=0.05, before_boot=set_up.enable_forecasts),
    Feature("upgrade", share=0.12, before_boot=workloads.mix_releases,
            before_step=workloads.restart_for_upgrade),
    Feature("hung-workers", share=0.08, before_step=workloads.hang_workers),
    Feature("administrators", share=0.04, after_step=workloads.administer, needs_cleanup=True),
    Feature("writers", share=0.2, after_step=workloads.write),
)  # fmt: skip

LASTING_FAULTS: Final = (
    LastingFault("loss", share=0.2, values=(0.02, 0.02, 0.1, 0.1, 0.3)),
    LastingFault("burst", share=0.08, values=(0.02, 0.1, 0.3)),
    LastingFault("delay_ms", share=0.3, values=((1, 20), (0, 80))),
    LastingFault("long_ms", share=0.1, values=(100, 1000)),
    LastingFault("clog_ms", share=0.1, values=(300, 2000, 5000)),
    LastingFault("duplicate", share=0.2, values=(0.05,)),
    LastingFault("corrupt", share=0.12, values=(0.001, 0.05)),
    LastingFault("sync_ms", share=0.3, values=((1, 40),)),
    LastingFault("drift", share=0.3, values=(1e-3,)),
    LastingFault("wall_s", share=0.15, values=(2, 3600, 86_400)),
    LastingFault("agent_ms", share=0.35, values=((5, 800), (5, 800), (5, 1500), (5, 4000))),
    # Without fencing, a stop that fails or hangs leaves the service running on a lost node.
    LastingFault("agent_fails", share=0.12, values=(0.05, 0.2), needs=(FENCING,),
                 evidence="agent_fails", needs_cleanup=True),
    LastingFault("agent_hangs", share=0.08, values=(0.03, 0.15), needs=(FENCING,),
                 evidence="agent_hangs", needs_cleanup=True),
    LastingFault("migration_fails", share=0.5, values=(0.5, 1.0), needs=(("migration",),),
                 evidence="migration_fails"),
    LastingFault("watchdog_call_ms", share=0.3, values=((1, 300), (500, 1200), (200, 2000)),
                 needs=(("watchdog",),)),
    # `stonith watchdog test` accepts both. A watchdog that fires later is not relied on.
    LastingFault("watchdog_fires", share=0.3, values=(0.75, LATEST_RESET), needs=(("watchdog",),)),
    LastingFault("fence_ms", share=0.08, values=((20, 3000), (8000, 8000)), needs=_FENCES,
                 evidence="fencing"),
    LastingFault("fence_lingers_ms", share=0.08, values=(2000, 6000), needs=_FENCES,
                 evidence="fencing"),
    LastingFault("fence_fails", share=0.1, values=(0.3, 1.0), needs=_FENCES,
                 evidence="fence_fails"),
    LastingFault("fence_hangs", share=0.06, values=(0.2, 0.7), needs=_FENCES,
                 evidence="fence_hangs"),
    LastingFault("fence_late_ms", share=0.08, values=((500, 8000), *fence_races.DEVICE_MS),
                 group="late device", needs=_FENCES, evidence="fencing"),
    # A device that reports success too early breaks S1, unless the fence race checks the power.
    LastingFault("fence_unverified_ms", share=0.12, values=fence_races.DEVICE_MS,
                 group="late device", needs=(("fence-race",),), evidence="fencing"),
)  # fmt: skip
