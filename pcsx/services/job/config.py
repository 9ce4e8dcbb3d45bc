"""The parameters of an `ocf:pcsx:job` resource, and the names of its systemd units."""

import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from pcsx.agents import command_unit as app
from pcsx.agents.command_unit import Application
from pcsx.services.job import config_crontab as crontab
from pcsx.values import parse_duration_ms

SCHEDULE_PARAMETERS: Final = ("schedule", "timer", "timezone", "drain_timeout")
PARAMETERS: Final = (*app.PARAMETERS, *SCHEDULE_PARAMETERS)
DRAIN_TIMEOUT: Final = "5min"
_SCHEDULE_MAX: Final = 400
_SHELL_BUILTINS: Final = re.compile(
    r"cd|if|for|while|until|case|set|export|exec|eval|command|umask|ulimit|trap|exit|unset|type"
)


def command_unit(resource: str) -> str:
    """Return the unit that runs the command of *resource*."""
    return app.unit_name(resource).replace(app.UNIT_PREFIX, "pcsx-job-", 1)


def backup_hook_unit(resource: str, name: str) -> str:
    """Return the unit that runs the user's command *name* during the backup *resource*."""
    return command_unit(resource).replace("pcsx-job-", f"pcsx-{name}-", 1)


def runner_unit(resource: str) -> str:
    """Return the unit that claims each run of *resource*, starts it, and records its result."""
    return app.unit_name(resource).replace(app.UNIT_PREFIX, "pcsx-run-", 1)


def timer_unit(resource: str) -> str:
    """Return the timer that starts `runner_unit`."""
    return runner_unit(resource).removesuffix(".service") + ".timer"


def is_timer_name(name: str) -> bool:
    """Return whether *name* is a valid name for a timer unit."""
    return re.fullmatch(r"\w[\w:.@\\-]{0,240}\.timer", name, re.ASCII) is not None


def split_timezone(calendar: str) -> tuple[str, str]:
    """Return *calendar* without its time zone, and that zone or ""."""
    times, _, last_word = calendar.rpartition(" ")
    if times and last_word[:1].isalpha():
        return times, last_word
    return calendar, ""


def with_timezone(calendar: str, timezone: str) -> str:
    """Return *calendar* with a time zone, so that it means the same on every node."""
    times, own_timezone = split_timezone(calendar)
    return f"{times} {own_timezone or timezone}"


def parse_drain_timeout_s(params: Mapping[str, str]) -> float:
    """Return how long a run may hold up its service, or raise `ValueError`."""
    drain_timeout_ms = parse_duration_ms(params.get("drain_timeout") or DRAIN_TIMEOUT)
    if drain_timeout_ms is None:
        raise ValueError("drain_timeout must be a duration, such as 30min")
    return drain_timeout_ms / 1000


class Job(NamedTuple):
    """A job: either an *application* with its *calendars*, or an existing *timer*."""

    application: Application | None
    calendars: tuple[str, ...]
    timer: str
    timezone: str
    drain_timeout_s: float

    @classmethod
    def parse(cls, params: Mapping[str, str]) -> Job:
        """Return what *params* describe, or raise `ValueError` with a message for the user."""
        timezone = params.get("timezone") or "UTC"
        if not re.fullmatch(r"[A-Za-z][\w+-]*(/[\w+-]+)*", timezone, re.ASCII):
            raise ValueError("timezone must be a name such as Europe/Berlin or UTC")

        drain_timeout_s = parse_drain_timeout_s(params)
        if timer := params.get("timer", ""):
            _require_only_timer(params)
            return cls(None, (), timer, timezone, drain_timeout_s)

        schedule = params.get("schedule", "")
        calendars = tuple(with_timezone(text, timezone) for text in _parse_schedule(schedule))
        return cls(_parse_application(params), calendars, "", timezone, drain_timeout_s)


class TimerSettings(NamedTuple):
    """When an existing timer starts its *service*."""

    service: str
    calendars: tuple[str, ...]
    interval: str
    """The time span of `OnUnitActiveSec` or `OnUnitInactiveSec`, if any."""
    random_delay: str

    @classmethod
    def parse(cls, output: str) -> TimerSettings | None:
        """Return the settings in the *output* of the query `timer`; None if it is not loaded."""
        properties = dict(line.partition("=")[::2] for line in output.splitlines())
        if properties.get("LoadState") != "loaded":
            return None

        # These two have a line for each setting.
        calendars = re.findall(r"\{ OnCalendar=(.*?) ;", output)
        intervals = re.findall(r"\{ OnUnit(?:Active|Inactive)USec=(.*?) ;", output)
        return cls(
            properties.get("Unit", ""),
            tuple(sorted(calendars)),
            next(iter(intervals), ""),
            properties.get("RandomizedDelayUSec", ""),
        )

    @property
    def is_recurring(self) -> bool:
        """Whether it starts a service repeatedly, and not just once after its own start."""
        return self.service.endswith(".service") and bool(self.calendars or self.interval)


def first_command_of(application: Application) -> Application:
    """Return a job's *application* with the first program of its script, if that is evident.

    The program has only its first argument, which may be a script. Later ones may be output files.
    """
    lexer = shlex.shlex(application.argv[-1], posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    with suppress(ValueError):
        words = [word for word in lexer if not re.match(r"\w+=", word)]
        # A name is looked up only in the usual PATH, which the script or its variables may change.
        may_set_path = application.env_file or "PATH" in application.argv[-1]
        pattern = r"(/[\w.+@-]+)+" if may_set_path else r"(/[\w.+@-]+)+|\w[\w.+-]*"
        if words and re.fullmatch(pattern, words[0]) and not _SHELL_BUILTINS.fullmatch(words[0]):
            return application._replace(argv=tuple(words[:2]))
    return application._replace(argv=application.argv[:1])


def _require_only_timer(params: Mapping[str, str]) -> None:
    if not is_timer_name(params["timer"]):
        raise ValueError("timer must be the name of a timer unit, such as backup.timer")
    for name in (*app.PARAMETERS, "schedule"):
        if params.get(name):
            raise ValueError(f"{name}= needs command=; a timer has this setting in its own files")


def _parse_schedule(schedule: str) -> list[str]:
    if not schedule.strip():
        raise ValueError("a job needs either schedule= and command=, or a timer")
    if len(schedule) > _SCHEDULE_MAX:
        raise ValueError(f"schedule is longer than {_SCHEDULE_MAX} characters")
    if crontab.is_crontab(schedule):
        return crontab.to_calendars(schedule)

    # systemd checks the rest on each node. Other characters could add settings to the timer.
    calendar = " ".join(schedule.split())
    if not re.fullmatch(r"[\w*][\w*:,./~+ -]*", calendar, re.ASCII):
        raise ValueError("schedule must be a crontab's five fields, or a systemd calendar event")
    return [calendar]


def _parse_application(params: Mapping[str, str]) -> Application:
    """Return the command as cron runs it: in a shell, and by default in the home directory."""
    script = params.get("command", "")
    if not script.strip():
        raise ValueError("schedule= needs command=")

    # A crontab needs this escape, and cron removes it even within quotes.
    if crontab.is_crontab(params["schedule"]):
        script = script.replace("\\%", "%")

    application = Application.parse({**params, "command": shlex.join(["/bin/sh", "-c", script])})
    return application._replace(directory=application.directory or "-~")
