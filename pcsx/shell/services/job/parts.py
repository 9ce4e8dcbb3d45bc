"""The parts of the recipe `app` for a job: `schedule=`, a timer in `unit=`, and `with=`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from pcsx.catalog.job import JOB_AGENT
from pcsx.cib.changes.equivalence import without
from pcsx.cib.document import Cib
from pcsx.cib.edit import tree
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.errors import Finding, PcsxError
from pcsx.readiness.machine import unit_stops
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.compose.launchers import find_unit_launch, read_unit
from pcsx.services.job.config import PARAMETERS, SCHEDULE_PARAMETERS, Job, TimerSettings
from pcsx.shell.crm.lexer import quote
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.template import (
    ANY_TEXT,
    Values,
    invalid_value,
)
from pcsx.values import parse_bool

HINT: Final = "pcsx recipe app --help"
_MARGIN_S: Final = 30
"""The time that a stop has left once the job is killed."""


class ScheduledJob(RecipePart):
    """Makes the resource `ID-server` a job. It must be listed before the part that defines that.

    It sets the variable `is_job`, and then the server's `agent`, `start_s` and `stop_s`.
    """

    patterns = {"schedule": ANY_TEXT}

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        if values["unit"].endswith(".timer") and not values["schedule"]:
            if reason := _find_reason_for_plain_timer(values, cib, nodes):
                text = f"{values['unit']} is managed as a plain unit, because {reason}"
                hint = "A move can then repeat or miss a run of its job, without a report."
                return {}, [Finding.warning("recipe-value", "unit", text, hint=hint)]
        elif not values["schedule"]:
            return {}, []

        timezone, findings = _choose_timezone(values, cib, nodes)
        if values["unit"]:
            findings += _check_containers(values, cib, nodes)
        else:
            findings += _check_user_field(values["command"], nodes)
        return {"is_job": "true", "job_timezone": timezone}, findings

    def derive(self, values: Values) -> Values:
        if not values.get("is_job"):
            for name in ("timezone", "drain_timeout", "with"):
                if values[name]:
                    raise invalid_value(name, f"{name}= is only for a job with a schedule", HINT)
            return {}

        _require_values_of_job(values)
        params = {name: values.get(name, "") for name in PARAMETERS}
        params["timer"] = values["unit"]
        params["timezone"] = values["job_timezone"]
        params["schedule"] = " ".join(values["schedule"].split())
        params["command"] = _join_lines(values["command"])
        try:
            job = Job.parse(params)
        except ValueError as error:
            raise invalid_value("schedule", str(error), HINT) from None

        kill_s = unit_stops.DEFAULT_TIMEOUT_S
        if job.application is not None:
            kill_s = job.application.stop_timeout_ms // 1000

        pairs = " ".join(f"{name}={quote(value)}" for name, value in params.items() if value)
        return {
            "agent": f"{':'.join(JOB_AGENT)} params {pairs}",
            "start_s": "60",
            "stop_s": str(int(job.drain_timeout_s) + kill_s + _MARGIN_S),
        }

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        return {f"{values['id']}-server": SCHEDULE_PARAMETERS}


class JobPlacement(RecipePart):
    """The value `with`: the service on whose node a job runs."""

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        name = values["with"]
        if not name or cib is None:
            return {}, []

        service = tree.resource(tree.configuration(cib.tree), name)
        if service is None or name in (values["id"], f"{values['id']}-server"):
            raise invalid_value("with", f"with={name} is not another resource", "pcsx status")

        # A job follows the primary, also if the user names the primitive inside the clone.
        outermost = [service, *service.iterancestors("clone", "master")][-1]
        promotable = tree.value_of(outermost, "meta_attributes", "promotable")
        is_promotable = outermost.tag == "master" or parse_bool(promotable or "")
        return {
            "with_id": outermost.get("id", ""),
            "with_primary": "true" if is_promotable else "",
        }, []

    def lines(self, values: Values) -> Iterable[str]:
        if not values["with"]:
            return

        id = values["id"]
        service = values.get("with_id", values["with"])
        role = ":Promoted" if values.get("with_primary") else ""
        action = "promote" if values.get("with_primary") else "start"
        # Without `influence=false`, a job that cannot run on a node would move the service.
        yield f"colocation {id}-with-service inf: {id} {service}{role} influence=false"
        # If the order were mandatory, restarting a crashed service would wait for a run to end.
        yield f"order {id}-after-service Optional: {service}:{action} {id}:start"

    def prune(self, values: Values, cib: Cib) -> Cib:
        if tree.by_id(cib.tree, values["id"]) is None:
            return cib
        constraints = [f"{values['id']}-with-service", f"{values['id']}-after-service"]
        return cib if values["with"] else without(cib, constraints)


def _require_values_of_job(values: Values) -> None:
    if values["schedule"] and (values["unit"] or not values["command"]):
        text = "schedule= needs command=. To schedule a unit, write a timer and use unit=NAME.timer"
        raise invalid_value("schedule", text, HINT)
    if values["requires"]:
        text = "a job cannot have requires=nothing, because two copies would overlap"
        raise invalid_value("requires", text, "See docs/configure/two-nodes.md.")
    if values["schedule"] and (values["port"] or values["url"]):
        raise invalid_value("port", "a job has no health check, so omit port= and url=", HINT)


def _join_lines(command: str) -> str:
    """Return *command* on one line. In a playbook, it may continue after a backslash."""
    joined = re.sub(r"\\\r?\n", "", command).replace("\t", " ").strip()
    if not joined.isprintable():
        text = "the command has a newline or a control character; use a script"
        raise invalid_value("command", text, HINT)
    return joined


def _find_reason_for_plain_timer(
    values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]
) -> str:
    """Return why the timer must stay what it was up to release 0.6, or "" if it can be a job."""
    timer = values["unit"]
    current_agent = None if cib is None else agent_of(cib, f"{values['id']}-server")
    is_requested = values["timezone"] or values["drain_timeout"] or values["with"]
    if current_agent == JOB_AGENT and not values["requires"]:
        return ""

    if values["requires"]:
        return "it has requires=nothing"
    if current_agent == ("systemd", "", timer) and not is_requested:
        return "it was created as one. To convert it, add drain_timeout=5min --update"

    for node in nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            settings = TimerSettings.parse(node.query("timer", timer).out)
            if settings is not None and not settings.is_recurring:
                return "it does not start a service repeatedly"
    return ""


def _check_containers(
    values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]
) -> list[Finding]:
    """Refuse a timer whose service starts a container, which a stop of the job would not end."""
    timer = values["unit"]

    # The playbook of an existing job keeps working.
    if cib is not None and every_parameter(cib, f"{values['id']}-server").get("timer") == timer:
        return []

    for node in nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            settings = TimerSettings.parse(node.query("timer", timer).out)
            if settings is None:
                continue
            if launch := find_unit_launch(node, read_unit(node, settings.service)):
                return [
                    Finding.error("recipe-value", "unit", launch.job_text, force="recipe-value")
                ]
    return []


def _check_user_field(command: str, nodes: Sequence[MachineFacts]) -> list[Finding]:
    """Warn if *command* begins with a user, as the lines in /etc/cron.d do after the schedule."""
    match = re.match(r"\s*([a-z][\w-]*)\s", command)
    if match is None or not nodes:
        return []

    word = match[1]
    with suppress(PcsxError):  # the survey reports a node that does not respond
        if not nodes[0].program(word) and nodes[0].query("user", word).status == 0:
            text = f"the command begins with the user {word}. Remove that, and add user={word}"
            return [Finding.warning("recipe-value", "command", text)]
    return []


def _choose_timezone(
    values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]
) -> tuple[str, list[Finding]]:
    """Return the given time zone, or else the job's present one, or else that of the nodes."""
    server = f"{values['id']}-server"
    if values["timezone"]:
        return values["timezone"], []
    if cib is not None and agent_of(cib, server) == JOB_AGENT:
        return every_parameter(cib, server).get("timezone", "UTC"), []

    timezones = {}
    for node in nodes:
        with suppress(PcsxError):
            timezones[node.name] = _read_timezone(node)

    first = next(iter(timezones.values()), "UTC")
    if len(set(timezones.values())) <= 1:
        return first, []
    listing = ", ".join(f"{timezone} on {node}" for node, timezone in timezones.items())
    text = f"the nodes differ in their time zone: {listing}"
    return first, [Finding.error("recipe-value", "timezone", text, hint="Specify timezone=.")]


def _read_timezone(node: MachineFacts) -> str:
    match = re.search(r"/zoneinfo/(?:posix/|right/)?(.+)", node.real_path("/etc/localtime"))
    name = match[1] if match else next(iter(node.lines("/etc/timezone")), "UTC")
    return name.removeprefix("Etc/") if name.endswith("UTC") else name
