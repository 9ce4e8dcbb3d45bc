"""Decide what the results of a node's start checks mean.

A problem is reported as a fault only if it is certain. If something is missing that another
resource may provide, such as a file system or a VIP, the failure is excused and the resource counts
as unverified.
"""

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.agents.outcome import CONFIGURED, INSTALLED, last_words, outcome_of
from pcsx.agents.types import Exit
from pcsx.catalog.model import UNAVAILABLE, UNPROVABLE
from pcsx.common.health import CAUSE_PREFIX
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.excuses import PATH_PATTERN, Excuse, ExcuseFinder, parse_addresses
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.servers import ServerTest
from pcsx.readiness.machine.service_checks import StartCommand
from pcsx.readiness.reports import EXCUSED, FAILED, FATAL, FAULTS, INVALID, LATE, RISKS, UNCHECKED
from pcsx.readiness.round_model import Activity, CheckRemark
from pcsx.readiness.start_checks import TIMEOUT_MS, StartCheck

_UNIMPLEMENTED: Final = 3
_PROGRAM_PARAMETER: Final = re.compile(r"bin|exec|prog|script|daemon|httpd|cmd|command")
_CONFIG_PARAMETER: Final = re.compile(r"conf|cfg|cnf|cert|xml|yaml")
_RUNTIME_PARAMETER: Final = re.compile(r"pid|log|state|lock|sock|tmp|dir$")
"""Names of parameters for files that a service creates at run time."""
_LOG_PREFIX: Final = re.compile(r"^.*?\b(?:ERROR|WARNING): *|^\d[\d/]+ [\d:]+ (?=\[)|\d+#\d+: ")
"""Times and process ids, which would make the same fault differ between nodes and rounds."""
PORT_IN_USE: Final = "port {}, which it may need, is in use"


def compared_files(check: StartCheck) -> Iterator[tuple[str, str, bool]]:
    """Yield (parameter, path, whether its content is compared) for each file in a parameter.

    Programs differ during upgrades, and a clone's files by node, so they only have to exist.
    """
    for name, path in check.params:
        is_config = bool(_CONFIG_PARAMETER.search(name.lower()))
        is_input = is_config or _PROGRAM_PARAMETER.search(name.lower())
        if (
            is_input
            and not _RUNTIME_PARAMETER.search(name.lower())
            and PATH_PATTERN.fullmatch(path)
        ):
            yield name, path, is_config and not check.is_clone


def check_ports(
    check: StartCheck,
    node: MachineFacts,
    excuses: ExcuseFinder,
    listeners: Sequence[tuple[str, int]],
    activity: Activity,
) -> Iterator[CheckRemark]:
    """Yield a result for each port that is in use. *listeners* are those of a known server."""
    if "ports" in check.skipped:
        return
    for address, _ in listeners:
        if _is_lost(address, check, node):
            text = f"it listens on {address}, which would not be assigned when it starts"
            yield CheckRemark(FAULTS, text, FAILED)

    # The port may legitimately be held by the resource itself, or by one that it excludes.
    must_be_free = activity.is_stopped(check.resource) and activity.active.isdisjoint(check.rivals)
    if not must_be_free:
        return
    for address, port in dict.fromkeys(listeners):
        for unmet in needs.free_port(node, address, port):
            excuse = excuses.for_missing(*unmet.lacks) if unmet.lacks else None
            # For a VIP, `free_port` has already checked everything that could conflict.
            if excuse is None or not excuse.is_certain:
                yield classify_unmet(unmet, excuses)

    if listeners:
        return  # the real ports are known, so there is no need to guess
    for port in check.probable_ports:
        if any(node.port(address, port) == "taken" for address in ("127.0.0.1", "::")):
            yield CheckRemark(UNCHECKED, PORT_IN_USE.format(port), EXCUSED)


def _is_lost(address: str, check: StartCheck, node: MachineFacts) -> bool:
    """Return whether a server can bind *address* now, but could not after the change."""
    if {*parse_addresses([address])}.isdisjoint(parse_addresses(check.lost_addresses)):
        return False
    family = "ipv6" if ":" in address else "ipv4"
    return node.lines(f"/proc/sys/net/{family}/ip_nonlocal_bind") != ["1"]


def classify_unmet(unmet: Unmet, excuses: ExcuseFinder) -> CheckRemark:
    """Return the result for a requirement that the node does not meet."""
    if unmet.is_unknown:
        return CheckRemark(UNCHECKED, unmet.text)
    if unmet.lacks and (excuse := excuses.for_missing(*unmet.lacks)):
        return excused_result(excuse, unmet.text)
    if not unmet.is_risk:
        return CheckRemark(FAULTS, unmet.text, FATAL if unmet.is_fatal else FAILED)
    if unmet.fix:
        return CheckRemark(RISKS, f"{unmet.text}. Run there: {unmet.fix}", need=unmet.text)
    return CheckRemark(RISKS, unmet.text)


def classify_validation(exit: Exit, excuses: ExcuseFinder) -> CheckRemark | None:
    """Return the result of an agent's `validate-all`, or None if it has passed."""
    if exit.code in (0, _UNIMPLEMENTED):
        return None
    result = classify_failure(exit, "validate-all", excuses.for_output(output_of(exit)))
    if result.kind == FAULTS and exit.code not in (INSTALLED, None):
        return CheckRemark(INVALID, result.text, FATAL if exit.code == CONFIGURED else FAILED)

    cause = re.search(rf"(?m)^{CAUSE_PREFIX}([a-z-]+)$", output_of(exit))
    return result._replace(cause=cause[1]) if cause and result.kind == FAULTS else result


def classify_proof(exit: Exit, *, has_own_proof: bool) -> CheckRemark | None:
    """Return the result of an address mover's `validate-all`, or None if it has passed.

    *has_own_proof* says whether the administrator has added a check for the resource.
    """
    if exit.code == 0 or (exit.code == UNPROVABLE and has_own_proof):
        return None
    if exit.code == UNPROVABLE:
        return CheckRemark(UNCHECKED, _failure_reason(exit))
    # An API that is down is no fault of this node, and must not keep the service away from it.
    if exit.code == UNAVAILABLE:
        return CheckRemark(UNCHECKED, _failure_reason(exit), LATE)
    return classify_failure(exit, "validate-all", None)


def classify_config_test(
    exit: Exit, server: ServerTest, command: StartCommand, excuses: ExcuseFinder
) -> CheckRemark:
    """Return the result of the failed configuration test of the *server* that *command* starts."""
    test = shlex.join(server.test_command(command.argv))
    output = output_of(exit)
    excuse = excuses.for_output(server.errors_in(output))
    if command.is_prepared and excuse is None:
        excuse = Excuse(f"{test} fails when run outside its systemd unit", is_certain=False)
    result = classify_failure(exit, test, excuse, _LOG_PREFIX.sub("", server.first_error(output)))
    is_fatal = command.is_fatal and result.kind == FAULTS
    return result._replace(severity=FATAL) if is_fatal else result


def classify_failure(
    exit: Exit, program: str, excuse: Excuse | None, reason: str = ""
) -> CheckRemark:
    """Return the result of the failed *program*. By default, its output gives the *reason*."""
    if exit.errno is not None:
        return CheckRemark(FAULTS, f"{program} cannot be run: {os.strerror(exit.errno)}", FAILED)
    if exit.code is None:
        outcome = (
            f"did not finish within {TIMEOUT_MS // 1000} s" if exit.timed_out else "was killed"
        )
        return CheckRemark(UNCHECKED, f"{program} {outcome}", LATE)
    reason = reason or _failure_reason(exit) or f"{program} exited with status {exit.code}"
    return excused_result(excuse, reason) if excuse else CheckRemark(FAULTS, reason, FAILED)


def excused_result(excuse: Excuse, reason: str) -> CheckRemark:
    if excuse.is_certain:
        return CheckRemark(UNCHECKED, excuse.why)
    return CheckRemark(UNCHECKED, f"{reason.removesuffix('.')}, but {excuse.why}", EXCUSED)


def output_of(exit: Exit) -> str:
    return (exit.stderr + exit.stdout).decode(errors="replace")


def _failure_reason(exit: Exit) -> str:
    """Return the reason that a program has given, or else its last line."""
    reason = outcome_of("ocf", "validate-all", exit).reason or last_words(exit)
    return _LOG_PREFIX.sub("", reason).strip()
