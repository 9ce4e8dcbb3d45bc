"""Run the health checks of a resource once, on the nodes where they apply."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.resources.health_checks import CHECKER, CHECKER_AGENT, ConfiguredCheck, configured
from pcsx.common.lean import dataclass
from pcsx.errors import Failed, NotAuthorised, Refused
from pcsx.pe.health.checks import instances_on
from pcsx.pe.read.working_set import working_set
from pcsx.protocol import RunAgent
lazy from pcsx.shell.context import CommandContext

STARTUP_MS: Final = 20_000
"""Extra time for starting the program that runs a check, in ms."""


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of a health check on *node*.

    *holds* is whether it passed, or None if it could not run. *answer* is its output or error.
    """

    resource: str
    check: str
    node: str
    holds: bool | None
    answer: str


def try_checks(run: CommandContext, id: str, node: str = "") -> list[CheckResult]:
    """Run the checks of resource *id*, or all if it is empty. A failure has no side effects."""
    return try_each(run, configured(run.cib(), id), node)


def try_each(
    run: CommandContext, checks: Sequence[ConfiguredCheck], node: str = ""
) -> list[CheckResult]:
    """Run *checks* on *node*, or else on the nodes that run the service.

    By default, network checks run on all online nodes.
    """
    work = working_set(run.source.cib(), datetime.now(UTC))
    online = [member for member in work.nodes if member.online and not member.is_bundle]
    results = []
    for entry in checks:
        targets = (
            n.name for n in online if entry.check.is_of_network or instances_on(work, entry, n)
        )
        nodes = [node] if node else targets
        results += [try_on_node(run, entry, name) for name in nodes]
    return results


def try_on_node(run: CommandContext, entry: ConfiguredCheck, node: str) -> CheckResult:
    """Run one check on *node*."""
    check = entry.check
    limit_ms = entry.check.timeout_ms + STARTUP_MS
    params = (("check", check.text),)
    request = RunAgent(
        agent=":".join(CHECKER_AGENT),
        task="try",
        resource=CHECKER,
        params=params,
        meta=(),
        timeout_ms=limit_ms,
        node=node,
    )

    try:
        response = run.source.call(request, (limit_ms + STARTUP_MS) / 1000)
    except (Failed, NotAuthorised, Refused) as error:
        return CheckResult(entry.resource, check.label, node, None, str(error))

    has_run = not response["status"] and (response["rc"] == 0 or response["reason"])
    has_passed = response["rc"] == 0 if has_run else None
    return CheckResult(
        entry.resource, check.label, node, has_passed, response["reason"] or response["stderr"]
    )
