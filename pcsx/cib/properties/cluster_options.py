"""The cluster's options as one typed value, for the scheduler, the daemon, the shell and checks.

`cluster_options` is the only function that reads them. It resolves property sets, scores, rules and
aliases, and normalizes case and whitespace. An invalid value is replaced by the default, and
reported by `check`.
"""

from collections.abc import Mapping
from datetime import datetime
from enum import StrEnum
from functools import lru_cache
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.upgrade import upgraded
from pcsx.cib.properties.options import CLUSTER
from pcsx.cib.properties.property_sets import Setting, in_effect
from pcsx.common.fencing_hardware import ARM_WATCHDOG, WatchdogSearch
from pcsx.common.lean import dataclass
from pcsx.values import TIMER_MS_MAX


class QuorumPolicy(StrEnum):
    """The behaviour of a partition without quorum."""

    STOP = "stop"
    FREEZE = "freeze"
    IGNORE = "ignore"
    DEMOTE = "demote"
    FENCE = "fence"


@dataclass(frozen=True, slots=True)
class ClusterOptions:
    """The options that have an effect. `options.CLUSTER` describes them. Choices are lower case."""

    cluster_name: str | None
    no_quorum_policy: QuorumPolicy
    symmetric: bool
    maintenance_mode: bool
    """If no time is given to evaluate rules, this is true whenever a rule could make it true."""
    stop_all: bool
    stop_removed_resources: bool
    cancel_removed_actions: bool
    start_failure_is_fatal: bool
    startup_probes: bool
    shutdown_lock: bool
    shutdown_lock_limit_ms: int
    shutdown_escalation_ms: int
    enable_acl: bool

    fencing_enabled: bool
    fencing_action: str
    """`reboot` or `off`."""
    fencing_timeout_ms: int
    fencing_attempts_max: int
    fence_reaction: str
    have_watchdog: bool
    have_leases: bool
    lease_fencing: bool
    watchdog_search: WatchdogSearch
    watchdog_timeout_ms: int
    """0: fencing does not rely on watchdogs. -1: derive the time from each node's watchdog."""
    concurrent_fencing: bool
    startup_fencing: bool
    priority_fencing_delay_ms: int
    node_pending_timeout_ms: int
    fence_remote_without_quorum: bool
    unfenced_takeover: str
    unsafe_two_node: bool

    placement_strategy: str
    health_strategy: str
    health_base: int
    health_green: int
    health_yellow: int
    health_red: int

    dc_deadtime_ms: int
    recheck_interval_ms: int
    """0: run the scheduler only after events."""
    transition_delay_ms: int
    cluster_delay_ms: int
    batch_limit: int
    migration_limit: int
    node_action_limit: int
    load_threshold: int


def cluster_options(
    cib: Cib, wall: datetime | None = None, turns: list[int] | None = None
) -> ClusterOptions:
    """Return the options of *cib*, with rules evaluated at the time *wall*.

    *turns* collects the times at which a date rule's result will change.
    """
    section = cib.section("crm_config")
    text = b"" if section is None else etree.tostring(section, with_tail=False)
    if b"id-ref" in text or (wall is not None and b"<rule" in text):
        return options_from(in_effect(upgraded(cib), wall, turns))
    return _options_in(text, str(cib.attributes.get("validate-with", "")))


@lru_cache(maxsize=8)
def _options_in(text: bytes, schema: str) -> ClusterOptions:
    """Return the options in the section *text*, which does not refer to other sections."""
    tree = etree.fromstring(b"<cib><configuration>%s</configuration><status/></cib>" % text)
    tree.set("validate-with", schema)
    return options_from(in_effect(upgraded(Cib(tree))))


def options_from(settings: Mapping[str, Setting]) -> ClusterOptions:
    """Return the options that *settings* give, by `Setting.key`."""

    def value(name: str) -> int | str:
        return CLUSTER[name].value_of(settings[name].value if name in settings else None)

    def flag(name: str) -> bool:
        return bool(value(name))

    def text(name: str) -> str:
        return str(value(name))

    def number(name: str) -> int:
        return int(value(name))

    def timer_ms(name: str) -> int:
        return max(0, min(TIMER_MS_MAX, number(name)))

    def timeout_ms(name: str) -> int:
        """Return a time limit. Nothing could succeed within 0, so that means the default."""
        return timer_ms(name) or int(CLUSTER[name].value_of(None))

    return ClusterOptions(
        cluster_name=text("cluster-name") if "cluster-name" in settings else None,
        no_quorum_policy=QuorumPolicy(text("no-quorum-policy")),
        symmetric=flag("symmetric-cluster"),
        maintenance_mode=flag("maintenance-mode"),
        stop_all=flag("stop-all-resources"),
        stop_removed_resources=flag("stop-orphan-resources"),
        cancel_removed_actions=flag("stop-orphan-actions"),
        start_failure_is_fatal=flag("start-failure-is-fatal"),
        startup_probes=flag("enable-startup-probes"),
        shutdown_lock=flag("shutdown-lock"),
        shutdown_lock_limit_ms=max(0, number("shutdown-lock-limit")),
        shutdown_escalation_ms=timeout_ms("shutdown-escalation"),
        enable_acl=flag("enable-acl"),
        fencing_enabled=flag("stonith-enabled"),
        fencing_action=text("stonith-action"),
        fencing_timeout_ms=timeout_ms("stonith-timeout"),
        fencing_attempts_max=number("stonith-max-attempts"),
        fence_reaction=text("fence-reaction"),
        have_watchdog=flag("have-watchdog"),
        have_leases=flag("have-leases"),
        lease_fencing=flag("lease-fencing"),
        watchdog_search=WatchdogSearch[text(ARM_WATCHDOG).upper()],
        watchdog_timeout_ms=max(-1, min(TIMER_MS_MAX, number("stonith-watchdog-timeout"))),
        concurrent_fencing=flag("concurrent-fencing"),
        startup_fencing=flag("startup-fencing"),
        priority_fencing_delay_ms=timer_ms("priority-fencing-delay"),
        node_pending_timeout_ms=max(0, number("node-pending-timeout")),
        fence_remote_without_quorum=flag("fence-remote-without-quorum"),
        unfenced_takeover=text("unfenced-takeover"),
        unsafe_two_node=flag("unsafe-two-node"),
        placement_strategy=text("placement-strategy"),
        health_strategy=text("node-health-strategy"),
        health_base=number("node-health-base"),
        health_green=number("node-health-green"),
        health_yellow=number("node-health-yellow"),
        health_red=number("node-health-red"),
        dc_deadtime_ms=timer_ms("dc-deadtime"),
        recheck_interval_ms=timer_ms("cluster-recheck-interval"),
        transition_delay_ms=timer_ms("transition-delay"),
        cluster_delay_ms=timer_ms("cluster-delay"),
        batch_limit=number("batch-limit"),
        migration_limit=number("migration-limit"),
        node_action_limit=number("node-action-limit"),
        load_threshold=number("load-threshold"),
    )


DEFAULTS: Final = options_from({})
"""The options of a cluster that sets none."""
