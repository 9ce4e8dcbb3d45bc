"""Take a database server out of its systemd unit, and start it under that unit again.

A unit would restart a server that the cluster has stopped or seen to fail, or stop one that the
cluster relies on. So the unit is stopped without touching the server, which moves to a scope of
its own. Nothing of that is left in systemd's configuration.
"""

import contextlib
import os
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from pcsx.services.ocf.call import ActionFailed, as_caller
from pcsx.services.ocf.files import read, remove, write
from pcsx.system.polling import wait_until
from pcsx.system.process_state import (
    parent_of,
)
from pcsx.system.programs import try_program

_RUNTIME_UNITS: Final = "/run/systemd/system"
_DROP_IN: Final = "zz-pcsx-adoption.conf"
_HARMLESS_STOP: Final = """\
# Written by pcsx for a moment, to stop this unit and leave its server running.
[Service]
Restart=no
KillMode=none
ExecStop=
ExecStopPost=
RuntimeDirectoryPreserve=yes
RemoveIPC=no
"""
_TIES: Final = ("BoundBy", "UpheldBy", "TriggeredBy")
"""The relations by which another unit would stop with this one, or start it again."""
_SYSTEMD: Final = ("org.freedesktop.systemd1", "/org/freedesktop/systemd1")
_MANAGER: Final = (*_SYSTEMD, "org.freedesktop.systemd1.Manager")
_CALL_S: Final = 20


def _run(*argv: str) -> str | None:
    """Return the output of one of systemd's programs; None if it fails or is not installed."""
    with as_caller():
        return try_program(argv, timeout_s=_CALL_S)


def _show(unit: str) -> dict[str, str]:
    """Return the properties of *unit* that are not empty."""
    lines = (_run("systemctl", "show", "--", unit) or "").splitlines()
    return {name: value for name, _, value in (line.partition("=") for line in lines) if value}


def _read_proc(pid: int | str, name: str) -> str:
    with as_caller(), contextlib.suppress(OSError):  # the process may have exited
        return read(f"/proc/{pid}/{name}")
    return ""


def service_of(pid: int | str) -> str:
    """Return the system service in whose control group the process is, if any."""
    # The daemon runs an agent, and so its server, in a cgroup below its own unit's.
    own_cgroup = r"(?:/pcsx-lease-[^/\n]+)?"
    line = rf"^(?:0:|\d+:name=systemd):(?!/user\.slice/).*/([^/\n]+\.service){own_cgroup}$"
    match = re.search(line, _read_proc(pid, "cgroup"), re.M)
    return match[1] if match else ""


def _foreign_service_of(pid: int) -> str:
    """Return the process's service, unless that is the cluster's own."""
    service = service_of(pid)
    return service if service and service != service_of("self") else ""


def describe_start_at_boot(unit: str) -> str:
    return f"{unit} starts the server at boot. Run, without --now: systemctl disable {unit}"


class ServerUnit:
    """The unit of the local server, which runs as *user*. The file *note* keeps the unit's name.

    The units of the database's packages have names that match *pattern*.
    """

    def __init__(self, pattern: str, user: str, note: str) -> None:
        self._pattern = pattern
        self._user = user
        self._note = note

    def of_process(self, pid: int) -> str:
        """Return the unit that runs the server *pid*, if any."""
        if not (unit := _foreign_service_of(pid)):
            return ""

        # A server also stays in the group of Patroni's stopped unit, or of the SSH server. But an
        # init script's unit owns its server although it has no main process.
        main_pid = _show(unit).get("MainPID")
        is_owner = main_pid == str(pid) or (main_pid == "0" and re.fullmatch(self._pattern, unit))
        return unit if is_owner else ""

    # --- adoption ---------------------------------------------------------------------------------

    def find_error(self, pid: int) -> str:
        """Return why `take_out` would not free the server *pid*, or an empty string."""
        if not (service := _foreign_service_of(pid)):
            return ""
        properties = _show(service)
        if not properties:
            return f"systemd does not say whether {service} controls the server"

        if not self.of_process(pid):
            with as_caller():
                parent = parent_of(pid)
            if not parent or properties.get("MainPID") != str(parent):
                return ""
            return (
                f"a program in {service} supervises the server, and could restart it. Run the "
                "server directly from a systemd unit"
            )

        if ties := " ".join(properties[name] for name in _TIES if name in properties):
            return f"{service} cannot be stopped on its own. Remove its dependency with {ties}"
        with as_caller():
            is_writable = os.access(_RUNTIME_UNITS, os.W_OK)
        ping = ("busctl", "call", *_SYSTEMD, "org.freedesktop.DBus.Peer", "Ping")
        if not is_writable or _run(*ping) is None:
            return f"taking the server out of {service} needs root, and a running D-Bus"
        return ""

    def describe_dependents(self, unit: str) -> Iterator[str]:
        """Yield a warning for each application whose next start would start *unit* too."""
        properties = _show(unit)
        for name in f"{properties.get('RequiredBy', '')} {properties.get('WantedBy', '')}".split():
            if name.endswith(".service") and not re.fullmatch(self._pattern, name):
                yield f"{name} would start {unit} as a second server. Remove that dependency"

    def find_start_at_boot(self, pid: int) -> str:
        """Return the enabled unit that would start the server *pid* at the next boot, if any."""
        if not (unit := self.of_process(pid)):
            return ""

        # Debian's postgresql.service starts the instances.
        for name in (unit, re.sub("@.*", ".service", unit)):
            if (_run("systemctl", "is-enabled", "--", name) or "").strip() == "enabled":
                return name
        return ""

    def take_out(self, pid: int) -> None:
        """Stop the unit of the server *pid*, if it has one, and leave the server running."""
        if not (unit := self.of_process(pid)):
            return
        with contextlib.suppress(OSError):  # a release then looks for the package's unit
            write(self._note, unit)

        with _harmless_stop(unit):
            # First, or a later start of the unit could kill the server as a leftover.
            _move_to_scope(pid)
            # The applications that require the unit still have their database.
            _run("systemctl", "stop", "--job-mode=ignore-dependencies", "--", unit)
            if _show(unit).get("ActiveState") not in ("inactive", "failed"):
                raise ActionFailed(f"{unit} did not stop")

    def prepare_stop(self, pid: int) -> None:
        """Keep a unit from restarting the server *pid*, which the caller is about to stop."""
        try:
            self.take_out(pid)
        except ActionFailed, OSError:  # a failed stop would get the node fenced
            if unit := self.of_process(pid):
                _run("systemctl", "stop", "--no-block", "--", unit)

    def prevent_restart(self, pid: int) -> None:
        """Keep a unit from restarting the server *pid*, which the caller is about to kill."""
        if not _foreign_service_of(pid):
            return
        if error := self.find_error(pid):
            raise ActionFailed(error)

        # `take_out` would have systemd reload twice, for which a kill has no time.
        stop = ("systemctl", "stop", "--no-block", "--job-mode=ignore-dependencies", "--")
        if (unit := self.of_process(pid)) and _run(*stop, unit) is None:
            raise ActionFailed(f"{unit} could restart the server")

    # --- release ----------------------------------------------------------------------------------

    def choose(self, packaged: Mapping[str, str]) -> str:
        """Return the stopped unit that is to run the server; empty if there is none.

        That is the unit from before the adoption, or else one of the *packaged* units whose command
        or environment has the word given for it.
        """
        if self.can_start(former := read(self._note).strip()):
            return former

        for unit, word in packaged.items():
            properties = _show(unit)
            words = f"{properties.get('ExecStart')} {properties.get('Environment')}".split()
            if word in words and self.can_start(properties["Id"]):
                return properties["Id"]
        return ""

    def can_start(self, unit: str) -> bool:
        """Return whether *unit* is stopped, and is safe to start for the database's account."""
        if not re.fullmatch(r"\w[\w@:.\\-]*\.service", unit):
            return False

        properties = _show(unit)
        is_stopped = properties.get("ActiveState") in ("inactive", "failed")
        # The account can write the note, and must not have root start any other unit.
        is_its_own = properties.get("User") == self._user or bool(re.fullmatch(self._pattern, unit))
        return properties.get("LoadState") == "loaded" and is_stopped and is_its_own

    def start(self, unit: str, is_ready: Callable[[], object], seconds: float) -> None:
        """Start *unit*; wait up to *seconds* until its server *is_ready*, or it has failed."""

        def has_ended() -> bool:
            properties = _show(unit)
            if "Job" in properties:
                return False
            return properties.get("ActiveState") != "active" or bool(is_ready())

        _remove_drop_in(unit)  # if the agent was killed while it stopped the unit
        _run("systemctl", "reset-failed", "--", unit)
        _run("systemctl", "start", "--no-block", "--", unit)
        wait_until(has_ended, seconds)

    def cancel_start(self, unit: str) -> None:
        """Stop a *unit* that has not brought up the server, and would keep trying."""
        _run("systemctl", "stop", "--job-mode=ignore-dependencies", "--", unit)


@contextlib.contextmanager
def _harmless_stop(unit: str) -> Iterator[None]:
    """Within this block, stopping *unit* affects none of its processes."""
    try:
        with as_caller():
            os.makedirs(f"{_RUNTIME_UNITS}/{unit}.d", 0o755, exist_ok=True)
            with open(f"{_RUNTIME_UNITS}/{unit}.d/{_DROP_IN}", "w") as file:
                file.write(_HARMLESS_STOP)
        _run("systemctl", "daemon-reload")

        # Another drop-in may override ours, and the stop would then end the server.
        properties = _show(unit)
        is_in_effect = (properties.get("KillMode"), properties.get("Restart")) == ("none", "no")
        if not is_in_effect or "ExecStop" in properties or "ExecStopPost" in properties:
            raise ActionFailed(f"{unit} cannot be stopped without its server")
        yield
    finally:
        _remove_drop_in(unit)


def _remove_drop_in(unit: str) -> None:
    directory = f"{_RUNTIME_UNITS}/{unit}.d"
    with as_caller():
        if not os.path.exists(f"{directory}/{_DROP_IN}"):
            return
        remove(f"{directory}/{_DROP_IN}")
        with contextlib.suppress(OSError):  # it has other drop-ins
            os.rmdir(directory)
    _run("systemctl", "daemon-reload")


def _move_to_scope(pid: int) -> None:
    # Not to the cluster's own unit: systemd would take the server's notice that it is stopping for
    # the daemon's. Without default dependencies, a shutdown leaves the server to the cluster.
    scope = f"pcsx-server-{pid}.scope"
    properties = (
        ("Description", "s", "Database server that pcsx has adopted"),
        ("DefaultDependencies", "b", "false"),
        ("PIDs", "au", "1", str(pid)),
    )
    words = [word for fields in properties for word in fields]
    request = ("StartTransientUnit", "ssa(sv)a(sa(sv))", scope, "fail", str(len(properties)))

    if _run("busctl", "call", *_MANAGER, *request, *words, "0") is not None:
        wait_until(lambda: not service_of(pid), _CALL_S)
    if service := service_of(pid):
        raise ActionFailed(f"systemd did not move the server out of {service}")
