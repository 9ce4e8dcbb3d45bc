"""`resource check`: health checks of a service by HTTP, TCP or a command, and network checks."""

from dataclasses import asdict
from datetime import UTC, datetime
from typing import Final

from pcsx.catalog.tables import GUEST_AGENTS
from pcsx.change.intent import Intent
from pcsx.cib.edit import checks, read
from pcsx.cib.resources.health_checks import PREFIX, Check, ConfiguredCheck, configured, from_words
from pcsx.errors import Failed, Finding, Refused
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.text.redact import masked
lazy from pcsx.pe.read.working_set import working_set
lazy from pcsx.pe.recovery.virtual_machines import REBOOT_TIME, reboot_time_ms
lazy from pcsx.protocol import GetStatus
lazy from pcsx.shell.change.idempotence import require_update
lazy from pcsx.shell.nodes.checks import try_checks, try_each
lazy from pcsx.status.check_status import check_objects

_GUEST_REBOOT_MS: Final = 60_000
"""A health check of a virtual machine should tolerate a reboot of at least this length."""


def register(level: CommandGroup) -> None:
    """Add the commands of this file to *level*."""
    check = CommandGroup(
        "check",
        """Manage health checks, which monitor service responses and network connectivity.

        A service whose health check fails is restarted or moved, unless the check fails on every
        node. If a network check fails, the service is moved to a node where the check passes.

        \b
        Example:
            pcsx resource check add web http://127.0.0.1/health
            pcsx resource check add vip link:eth1
        """,
        default="list",
    )
    check.verb("add", usage="ID CHECK...", intent=Intent.CONFIG)(add)
    check.verb(
        "remove",
        "delete",
        usage="ID [CHECK]...",
        intent=Intent.CONFIG | Intent.DELETES,
        options={"all": "Remove all health checks."},
    )(remove)
    check.verb("list", "config", usage="[ID]", intent=Intent.CONFIG)(show)
    check.verb("run", usage="ID [node=NODE]")(run_once)
    level.add_command(check)


def add(run: Run, words: list[str]) -> None:
    """Add a health check to a resource, without restarting it.

    \b
    Service checks run on the node that runs the service:
        http://HOST[:PORT][/PATH], https://…   the HTTP status is 200 to 399
        tcp://HOST:PORT                        the port accepts a connection
        udp://HOST:PORT                        a local socket is listening
        -- COMMAND                             the command exits with status 0
    Network checks run on every node:
        link:DEVICE                            the device is up and has a carrier
        ping:HOST                              the host responds

    \b
    Put options after the check. If the check is a command, put them before the --:
        interval=1s timeout=10s  both default to 500ms for network checks
        misses=3                 consecutive failed attempts before the check fails
        start=60s                grace period after the service starts
        role=Promoted            check only in this role (or Unpromoted)
        on-fail=warn             only warn; never restart or move the service
        status=200-399 contains=TEXT verify=false   for HTTP and HTTPS
        host=NAME                the Host header, and the default for sni
        sni=NAME                 the TLS server name

    \b
    Example: a page that must contain a specific string
        pcsx resource check add web http://127.0.0.1/health contains=ok
    Example: a virtual host
        pcsx resource check add web https://127.0.0.1/ host=www.example.com
    Example: a command
        pcsx resource check add web timeout=5s -- test -e /srv/www/index.html
    Example: move the virtual IP off a node that cannot reach the gateway
        pcsx resource check add vip ping:192.0.2.1
    """
    id = words[0]
    check = _parse_check(run, words)
    base = run.cib()
    new = checks.add(base, id, check)

    existing = checks.twin_of(base, id, check)
    if existing is not None and not run.flag("idempotent") and new == base:
        text = f"{existing.resource} already has the check {check.label}"
        raise Refused([Finding.error("check-exists", existing.resource, text)])
    if existing is not None and existing.check != check:
        _require_update(run, existing, check)

    is_new = run.change(lambda cib: checks.add(cib, id, check))
    added = checks.twin_of(run.cib(), id, check)
    assert added is not None
    if not is_new:
        return

    if added.resource != id:
        run.note(f"The check was added to {added.resource}, which is a member of {id}.")
    _warn_of_guest_reboots(run, added)
    if run.is_live and not run.flag("dry-run"):
        _warn_if_failing(run, added)


def _parse_check(run: Run, words: list[str]) -> Check:
    """Parse the check in *words*, restoring the `--` that the option parser removed."""
    command_length = len(run.argv) - run.argv.index("--") - 1 if "--" in run.argv else 0
    command_start = len(words) - command_length
    if command_length and command_start > 0:
        return from_words([*words[1:command_start], "--", *words[command_start:]])
    return from_words(words[1:])


def _require_update(run: Run, existing: ConfiguredCheck, check: Check) -> None:
    """Raise unless the user asked to change the options of the *existing* check."""
    if not run.flag("idempotent"):
        text = f"{existing.resource} already has the check {check.label}, with different options"
        raise Refused([Finding.error("check-exists", existing.resource, text)])
    require_update(
        run, existing.resource, run.cib(), checks.add(run.cib(), existing.resource, check)
    )


def _warn_of_guest_reboots(run: Run, added: ConfiguredCheck) -> None:
    """Warn if the check would take a reboot from inside a virtual machine for a failure."""
    id = added.resource
    check = added.check
    if check.is_of_network or check.is_warning_only:
        return

    is_guest = read.agent_of(run.cib(), id) in GUEST_AGENTS
    limit_ms = max(check.misses * check.interval_ms, reboot_time_ms(read.meta(run.cib(), id)))
    if is_guest and limit_ms < _GUEST_REBOOT_MS:
        text = (
            f"The check can fail after only {limit_ms / 1000:g} s, so {id} might be powered off "
            "if you reboot it from inside the guest. To allow 90 s for a reboot, run: "
            f"pcsx resource meta {id} {REBOOT_TIME}=90s"
        )
        run.warn(text, code="check-too-strict", subject=id)


def _warn_if_failing(run: Run, added: ConfiguredCheck) -> None:
    """Run a new check once, so that a typo in it is noticed at once."""
    id = added.resource
    check = added.check

    for result in try_each(run, [added]):
        if result.holds is None:
            text = f"The check cannot be run on {result.node}: {result.answer}"
            run.warn(text, code="check-untried", subject=id)
        elif not result.holds:
            text = f"The check is currently failing on {result.node}: {result.answer}."
            if check.can_restart:
                text += f" {_describe_consequence(run, added)}"
            run.warn(f"{text} To revert this, run: pcsx undo", code="check-fails", subject=id)


def _unproven_checks(run: Run) -> list[str]:
    """Return the keys of the checks that have not passed since they were added or changed."""
    if not run.is_live:
        return []
    return run.source.call(GetStatus())["cluster"].get("unproven_checks", [])


def _describe_consequence(run: Run, added: ConfiguredCheck) -> str:
    """Return what a new check that keeps failing does."""
    id = added.resource
    start_s = added.check.start_ms / 1000
    if added.key in _unproven_checks(run):
        return f"Until it has passed once, it will not restart {id}."
    return f"{id} will be restarted unless the check passes within {start_s:g} s."


def remove(run: Run, words: list[str]) -> None:
    """Remove a health check, specified by its definition or its number. --all removes all checks.

    \b
    Example:
        pcsx resource check remove web http://127.0.0.1/health
    """
    id = words[0]
    is_specified = len(words) > 1
    if run.flag("all") == is_specified:  # both, or neither
        raise args.wrong_words(
            f"specify one check from pcsx resource check list {id}, or use --all"
        )

    read.require_resource(run.cib(), id)
    selected = configured(run.cib(), id)
    if is_specified:
        selected = _specified_checks(run, selected, words)

    if not selected:
        text = (
            f"{id} does not have this health check"
            if is_specified
            else f"{id} has no health checks"
        )
        hint = f"pcsx resource check list {id}"
        raise Refused([Finding.error("no-such-check", id, text, hint=hint)])

    # Several members of a group can have the same check.
    owners = dict.fromkeys(entry.resource for entry in selected)
    if is_specified and len(owners) > 1:
        raise Failed(
            f"this check is configured on {' and '.join(owners)}; specify one of them instead of "
            f"{id}"
        )

    run.change(lambda cib: checks.remove(cib, selected))


def _specified_checks(
    run: Run, candidates: list[ConfiguredCheck], words: list[str]
) -> list[ConfiguredCheck]:
    """Return the *candidates* that the words after the id specify, by number or by definition."""
    if len(words) == 2:
        numbered = [entry for entry in candidates if entry.name.removeprefix(PREFIX) == words[1]]
        if numbered or words[1].isdecimal():
            return numbered

    # A definition need not repeat all options.
    check = _parse_check(run, words)
    return [
        candidate
        for candidate in candidates
        if candidate.check.label == check.label and {*check.options} <= {*candidate.check.options}
    ]


def show(run: Run, words: list[str]) -> None:
    """List the health checks of one or all resources, and the nodes where they are failing.

    \b
    Example:
        pcsx resource check list web
    """
    if words:
        read.require_resource(run.cib(), words[0])

    entries = configured(run.cib(), *words)
    work = working_set(run.cib(), datetime.now(UTC))
    objects = check_objects(work, entries, _unproven_checks(run))

    rows = []
    for entry, value in zip(entries, objects, strict=True):
        options = {name: masked(name, text) for name, text in entry.check.options}
        rows.append({**value, "options": options})
        parts = [entry.resource, value["number"], entry.check.label]
        parts += [f"{name}={text}" for name, text in options.items()]
        if value["fails"]:
            parts.append(f"(is failing on {', '.join(value['fails'])})")
        if value["unchecked"]:
            parts.append(f"(is not running on {', '.join(value['unchecked'])})")
        run.print("  ".join(parts))
    run.give(rows)

    if not entries:
        run.note("No health checks are configured. To add one, see: pcsx resource check add --help")


def run_once(run: Run, words: list[str]) -> None:
    """Run a resource's health checks once and show the results, without restarting anything.

    The exit status is 1 unless all of them pass.

    \b
    Example:
        pcsx resource check run web
    """
    run.live_only("it queries the nodes")
    id = words[0]
    options = args.pairs(words[1:])
    if set(options) - {"node"}:
        raise args.misused(run.usage)

    read.require_resource(run.cib(), id)
    if not configured(run.cib(), id):
        raise Failed(f"{id} has no health checks", "pcsx resource check add --help")
    if not run.acts(f"run the health checks of {id}"):
        return

    results = try_checks(run, id, options.get("node", ""))
    if not results:
        raise Failed(f"{id} is not running, so its checks cannot be run", f"pcsx why {id}")

    run.give([asdict(result) for result in results])
    for result in results:
        if result.holds is None:
            outcome = f"cannot be run: {result.answer}"
        else:
            outcome = "passes" if result.holds else f"fails: {result.answer}"
        run.print(f"{result.resource} on {result.node}: {result.check} {outcome}")
    run.set_exit_status(0 if all(result.holds for result in results) else 1)
