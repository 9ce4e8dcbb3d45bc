"""Ask the nodes about an application that is a job: its timer and its time zone."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from pcsx.apps.keys import invalid_value
from pcsx.cib.elements import RESOURCES
from pcsx.errors import Finding, PcsxError
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.compose.launchers import find_unit_launch, read_unit
from pcsx.services.job.build import AGENT, JobSpec
from pcsx.services.job.config import TimerSettings
from pcsx.shell.services.recipes.recipe import Site


def resolve_job[SpecT: JobSpec](spec: SpecT, site: Site) -> SpecT:
    """Decide whether *spec* is a job, and in which time zone."""
    service = site.configured.find(spec.with_)
    is_other = service and service.tag in RESOURCES and service.id not in (spec.id, spec.server_id)
    if spec.with_ and site.read_cib and not is_other:
        raise invalid_value("with", f"with={spec.with_} is not another resource", "pcsx status")

    if spec.has_timer:
        reason = _find_reason_for_plain_timer(spec, site)
        spec = replace(spec, runs_timer=not reason)
        if reason:
            text = f"{spec.unit} is managed as a plain unit, because {reason}"
            hint = "A move can then repeat or miss a run of its job, without a report."
            site.findings.append(Finding.warning("recipe-value", "unit", text, hint=hint))

    if not spec.is_job:
        return spec

    if spec.runs_timer:
        site.findings += _check_containers(spec, site)
    else:
        site.findings += _check_user_field(spec.command, site.nodes)
    return replace(spec, timezone=spec.timezone or _choose_timezone(spec, site))


def _find_reason_for_plain_timer(spec: JobSpec, site: Site) -> str:
    """Return why the timer must stay what it was up to release 0.6, or "" if it can be a job."""
    if spec.requires:
        return "it has requires=nothing"
    if spec.runs_timer:
        return ""

    is_requested = spec.timezone or spec.drain_timeout or spec.with_
    if site.configured.agent(spec.server_id) == f"systemd:{spec.unit}" and not is_requested:
        return "it was created as one. To convert it, add drain_timeout=5min --update"

    for node in site.nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            settings = TimerSettings.parse(node.query("timer", spec.unit).out)
            if settings is not None and not settings.is_recurring:
                return "it does not start a service repeatedly"
    return ""


def _check_containers(spec: JobSpec, site: Site) -> Iterator[Finding]:
    """Refuse a timer whose service starts a container, which a stop of the job would not end."""
    # The playbook of an existing job keeps working.
    if site.configured.params(spec.server_id).get("timer") == spec.unit:
        return

    for node in site.nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            settings = TimerSettings.parse(node.query("timer", spec.unit).out)
            if settings and (launch := find_unit_launch(node, read_unit(node, settings.service))):
                yield Finding.error("recipe-value", "unit", launch.job_text, force="recipe-value")
                return


def _check_user_field(command: str, nodes: Sequence[MachineFacts]) -> Iterator[Finding]:
    """Warn if *command* begins with a user, as the lines in /etc/cron.d do after the schedule."""
    match = re.match(r"\s*([a-z][\w-]*)\s", command)
    if match is None or not nodes:
        return

    word = match[1]
    with suppress(PcsxError):  # the survey reports a node that does not respond
        if not nodes[0].program(word) and nodes[0].query("user", word).status == 0:
            text = f"the command begins with the user {word}. Remove that, and add user={word}"
            yield Finding.warning("recipe-value", "command", text)


def _choose_timezone(spec: JobSpec, site: Site) -> str:
    """Return the job's present time zone, or else that of the nodes."""
    if site.configured.agent(spec.server_id) == AGENT:
        return site.configured.params(spec.server_id).get("timezone", "UTC")

    timezones = {}
    for node in site.nodes:
        with suppress(PcsxError):
            timezones[node.name] = read_timezone(node)

    if len(set(timezones.values())) > 1:
        listing = ", ".join(f"{timezone} on {node}" for node, timezone in timezones.items())
        text = f"the nodes differ in their time zone: {listing}"
        site.findings.append(
            Finding.error("recipe-value", "timezone", text, hint="Specify timezone=.")
        )
    return next(iter(timezones.values()), "UTC")


def read_timezone(node: MachineFacts) -> str:
    match = re.search(r"/zoneinfo/(?:posix/|right/)?(.+)", node.real_path("/etc/localtime"))
    name = match[1] if match else next(iter(node.lines("/etc/timezone")), "UTC")
    return name.removeprefix("Etc/") if name.endswith("UTC") else name
