"""Which resources should be running, and which of those are not."""

from collections.abc import Iterator, Sequence

lazy from pcsx.common.status_model import Status, StatusPrimitive, StatusResource


def stopped_resources(value: Status) -> list[str]:
    """Return the services that should be running and are not, even if they are about to start."""
    online = {node["name"] for node in value["nodes"] if node["online"]}
    expected = [*expected_to_run(value["resources"], online)] if value["observed"] else []
    up = {rsc["name"] for rsc in expected if rsc["pending"] != "start" and is_running(rsc, online)}
    return sorted({rsc["name"] for rsc in expected if not rsc["agent"].startswith("stonith:")} - up)


def severity_of(value: Status) -> int:
    """Return the exit status for monitoring systems: 0 is OK, 1 warning, 2 critical."""
    severities = {problem["severity"] for problem in value["problems"]}
    if "critical" in severities:
        return 2
    return 1 if "warning" in severities else 0


def is_running(resource: StatusPrimitive, online: set[str]) -> bool:
    """Return whether *resource* is healthy on one of the *online* nodes."""
    return not resource["failed"] and not online.isdisjoint(resource["nodes"])


def expected_to_run(
    resources: Sequence[StatusResource], online: set[str]
) -> Iterator[StatusPrimitive]:
    """Yield the resources that should run; for a clone that runs, only its running instances."""
    for resource in resources:
        if "children" not in resource:
            if not resource["disabled"] and resource["managed"]:
                yield resource
            continue
        inner = list(expected_to_run(resource["children"], online))
        if resource["kind"] in ("clone", "promotable"):
            inner = [instance for instance in inner if is_running(instance, online)] or inner
        yield from inner
