"""Live migration in the simulator: a service goes from one machine to another without a stop."""

from typing import Final

from pcsx.agents.types import Exit, Invocation
lazy from tests.sim.cluster import Cluster
lazy from tests.sim.machine import Machine

TASKS: Final = ("migrate_to", "migrate_from")
FAILURES: Final = ("refused", "timeout", "arrived", "unconfirmed")
"""The service stays in the first two. In the others it arrives, but one of the halves fails."""
REFUSAL: Final = "Unsafe migration: the storage is not shared"


def is_move(invocation: Invocation) -> bool:
    """Return whether *invocation* is one half of a migration."""
    return invocation.argv[-1] in TASKS


def begin(cluster: Cluster, machine: Machine, invocation: Invocation) -> None:
    """Begin a migration: sometimes the service arrives long before the agent has ended."""
    if invocation.argv[-1] == "migrate_to":
        target = _target(cluster, invocation)
        target_id = target.id if target is not None else 0
        cluster.migrating[_resource(invocation)] = (machine.id, target_id)
        faults = cluster.faults
        chance = cluster.random
        fails = faults.migration_fails and chance.random() < faults.migration_fails
        failure = chance.choice(faults.migration_failures or FAILURES) if fails else ""
        cluster.migration_failures[_resource(invocation)] = failure
        if failure:
            cluster.observed.add("migration_fails")
        if chance.random() < faults.early_arrivals and failure not in ("refused", "timeout"):
            _carry_out(cluster, machine, invocation)


def move(cluster: Cluster, machine: Machine, invocation: Invocation) -> Exit:
    """Do what the agent of a virtual machine would do on *machine*, and return how it exits."""
    failure = cluster.migration_failures.get(_resource(invocation), "")
    if failure == "refused":
        return Exit(code=1, stderr=f"ocf-exit-reason:{REFUSAL}\n".encode(), took_ms=50)
    if failure == "timeout":
        return Exit(timed_out=True, took_ms=invocation.timeout_ms)
    exit = _carry_out(cluster, machine, invocation)
    if (failure, invocation.argv[-1]) in zip(("arrived", "unconfirmed"), TASKS, strict=True):
        return Exit(code=1, stderr=b"ocf-exit-reason:the connection was closed\n", took_ms=50)
    return exit


def _resource(invocation: Invocation) -> str:
    return dict(invocation.env)["OCF_RESOURCE_INSTANCE"]


def _carry_out(cluster: Cluster, machine: Machine, invocation: Invocation) -> Exit:
    """The first half sends the service away, the second one sees whether it came."""
    resource = _resource(invocation)
    if invocation.argv[-1] == "migrate_to":
        target = _target(cluster, invocation)
        if target is not None and resource in target.services:
            return Exit(code=0, took_ms=50)  # it was quick
        is_open = target is not None and cluster.migrating.get(resource) == (machine.id, target.id)
        if resource not in machine.services or target is None or not is_open or not target.powered:
            return Exit(code=1, stderr=b"it cannot be moved", took_ms=50)
        target.services[resource] = machine.services.pop(resource)
        cluster.judge.moved(machine, target, resource)
        cluster.moved += 1
        return Exit(code=0, took_ms=50)
    return Exit(code=0 if resource in machine.services else 1, took_ms=50)


def _target(cluster: Cluster, invocation: Invocation) -> Machine | None:
    name = dict(invocation.env)["OCF_RESKEY_CRM_meta_migrate_target"]
    return next((each for each in cluster.machines.values() if each.name == name), None)
