"""The keys that make an application a job: `schedule=`, a timer in `unit=`, and `with=`."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final, Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import colocation, order
from pcsx.apps.keys import ANY_TEXT, invalid_value, key
from pcsx.catalog.job import JOB_AGENT
from pcsx.cib.editable import Element
from pcsx.readiness.machine import unit_stops
from pcsx.services.app.build_program import HINT, ProgramSpec, ServerAgent
from pcsx.services.job.config import DRAIN_TIMEOUT, Job
from pcsx.values import parse_bool

AGENT: Final = ":".join(JOB_AGENT)
_MARGIN_S: Final = 30
"""The time that a stop has left once the job is killed."""


@dataclass(frozen=True, kw_only=True)
class JobSpec(ProgramSpec):
    schedule: str = key(
        "run the command as a job, at a crontab's five fields or a systemd calendar event",
        "",
        pattern=ANY_TEXT,
    )
    timezone: str = key("the time zone of a job's schedule; defaults to that of the nodes", "")
    drain_timeout: str = key(f"how long a move waits for a job's run; default: {DRAIN_TIMEOUT}", "")
    with_: str = key("the service on whose node a job runs", "")

    runs_timer: bool = False
    """Whether the job's agent runs the timer in `unit`, which is otherwise a plain unit."""
    followed: str = ""
    """The outermost resource of the service in `with`."""
    follows_primary: bool = False

    @property
    def has_timer(self) -> bool:
        return self.unit.endswith(".timer")

    @property
    def is_job(self) -> bool:
        return bool(self.schedule) or self.runs_timer

    @property
    def dependencies(self) -> tuple[str, ...]:
        return (self.with_,) if self.with_ else ()

    def check(self) -> None:
        super().check()
        if not self.schedule:
            return

        if self.unit or not self.command:
            text = "schedule= needs command=. For a unit, write a timer and use unit=NAME.timer"
            raise invalid_value("schedule", text, HINT)
        if self.requires:
            text = "a job cannot have requires=nothing, because two copies would overlap"
            raise invalid_value("requires", text, "See docs/configure/two-nodes.md.")
        if self.port or self.url:
            raise invalid_value("port", "a job has no health check, so omit port= and url=", HINT)

    def recall(self, configured: ResourceIndex) -> Self:
        # A job follows the primary, also if the user names the primitive inside the clone.
        followed = self.with_
        is_promotable = False
        id = self.with_
        while (resource := configured.find(id)) is not None:
            if resource.tag in ("clone", "master"):
                followed = id
                promotable = configured.meta(id).get("promotable", "")
                is_promotable = resource.tag == "master" or bool(parse_bool(promotable))
            id = configured.container(id)

        return replace(
            super().recall(configured),
            runs_timer=self.has_timer and configured.agent(self.server_id) == AGENT,
            followed=followed,
            follows_primary=is_promotable,
        )

    def describe_server(self) -> ServerAgent:
        if not self.is_job:
            for name in ("timezone", "drain_timeout", "with"):
                if self.to_values()[name]:
                    raise invalid_value(name, f"{name}= is only for a job with a schedule", HINT)
            return super().describe_server()

        params = self.program_params | {
            "command": _join_lines(self.program_params["command"]),
            "schedule": " ".join(self.schedule.split()),
            "timer": self.unit,
            "timezone": self.timezone,
            "drain_timeout": self.drain_timeout,
        }
        try:
            job = Job.parse(params)
        except ValueError as error:
            raise invalid_value("schedule", str(error), HINT) from None

        kill_s = unit_stops.DEFAULT_TIMEOUT_S
        if job.application is not None:
            kill_s = job.application.stop_timeout_ms // 1000
        stop_s = int(job.drain_timeout_s) + kill_s + _MARGIN_S
        return ServerAgent(AGENT, params, start_s=60, stop_s=stop_s)

    def build_placement(self) -> Iterator[Element]:
        if not self.with_:
            return

        id = self.id
        role = "Promoted" if self.follows_primary else ""
        action = "promote" if self.follows_primary else "start"

        # Without `influence=false`, a job that cannot run on a node would move the service.
        yield colocation(f"{id}-with-service", id, self.followed, role=role, influence="false")
        # If the order were mandatory, restarting a crashed service would wait for a run to end.
        actions = (f"{self.followed}:{action}", f"{id}:start")
        yield order(f"{id}-after-service", *actions, is_optional=True)

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        texts = super().read_values(configured)
        if timer := configured.params(self.server_id).get("timer"):
            texts["unit"] = timer
        if (tie := configured.find(f"{self.id}-with-service")) is not None:
            texts["with"] = tie.get("with-rsc")
        return texts


def _join_lines(command: str) -> str:
    """Return *command* on one line. In a playbook, it may continue after a backslash."""
    joined = re.sub(r"\\\r?\n", "", command).replace("\t", " ").strip()
    if not joined.isprintable():
        text = "the command has a newline or a control character; use a script"
        raise invalid_value("command", text, HINT)
    return joined
