"""The code shared by the bundled fence agents: read the request, switch the power, and reply.

A request consists of `key=value` lines on stdin, or of options on the command line. To save time,
an agent may be started in advance: it loads its libraries, and switches nothing until stdin is
closed. Lines followed by a NUL byte are not a request; they only make the agent log in and read the
power state. Exit status 0 is success and 1 is failure; `status` exits with 0 for on and 2 for off.

Each agent provides its parameters and a `PowerSwitch`, which reads and switches one plug. *off*
succeeds only after the state has been read as off twice. *reboot* requires a verified *off*, but
does not fail if the *on* that follows does.
"""

import os
import signal
import sys
import time
lazy from collections.abc import Callable, Mapping
lazy from threading import Thread
lazy from typing import NoReturn, Protocol

TYPE_CHECKING = False  # importing it from `typing` would be slow
if TYPE_CHECKING:

    class PowerSwitch(Protocol):
        """A fence device; a *plug* is its name for one machine."""

        def state(self, plug: str) -> str:
            """Return the current state (`on`, `off` or `GOING_OFF`), or raise `FenceError`."""

        def switch(self, plug: str, state: str) -> None:
            """Request *state* without waiting for it."""

        def plugs(self) -> list[tuple[str, str]]:
            """Return (plug, alias) for every switch."""

    Parameter = tuple[str, str, str | None, str, str]
    Open = Callable[[Mapping[str, str]], PowerSwitch]


OK = 0
FAILED = 1
OFF = 2

GOING_OFF = "going off"
"""The state of a machine that is powering off, and may still be running."""

COMMON: tuple[Parameter, ...] = (
    (
        "action",
        "string",
        "reboot",
        "The action to perform: off, on, reboot, status, monitor, list or metadata",
        "",
    ),
    (
        "plug",
        "string",
        None,
        "The name by which the device identifies the outlet or machine to fence",
        "port",
    ),
    (
        "power_timeout",
        "integer",
        "20",
        "Seconds to wait for the power state to change",
        "",
    ),
    ("power_wait", "integer", "0", "Seconds to wait after the power state has changed", ""),
    ("delay", "integer", "0", "Seconds to wait before cutting the power", ""),
)
"""Parameters of all agents: name, type, default (None: required), description, older name."""

_CONFIRMATIONS = 2
_POLL_INTERVAL_S = 0.2
_LOGIN_END = b"\0"


class FenceError(Exception):
    """The device refused or failed, or did not answer."""


class Unsettled(FenceError):
    """The device is in a transitional state, and cannot report or change the power yet."""


class Unanswered(FenceError):
    """The response to a request was lost, so the device may have carried it out."""


class FenceAgent:
    """A fence agent: its name, its description, its parameters, and how to open the device.

    *libraries* are the modules that are slow to import and needed to open it.
    """

    def __init__(
        self,
        name: str,
        short: str,
        long: str,
        parameters: tuple[Parameter, ...],
        open_device: Open,
        *,
        plug_required: bool,
        libraries: tuple[str, ...] = (),
        actions: tuple[str, ...] = ("off", "on", "reboot", "status", "monitor", "list"),
    ) -> None:
        self.name = name
        self.short = short
        self.long = long
        self.open_device = open_device
        self.actions = actions
        self.plug_required = plug_required
        self.libraries = libraries

        # An agent may repeat a common parameter, to give it another default.
        common = [entry for entry in COMMON if entry[0] != "plug" or plug_required]
        self.parameters = tuple({entry[0]: entry for entry in (*common, *parameters)}.values())

        self._device: PowerSwitch | None = None
        self._initial_state = ""
        """The power state that was read before the request arrived."""

    def metadata(self) -> str:
        """Return the agent's metadata as XML."""
        lines = [
            '<?xml version="1.0"?>',
            f'<resource-agent name="{self.name}" shortdesc="{_xml_escape(self.short)}">',
            f"<longdesc>{_xml_escape(self.long)}</longdesc>",
            "<parameters>",
        ]

        for name, kind, default, text, old in self.parameters:
            required = ' required="1"' if default is None else ""
            obsoletes = f' obsoletes="{old}"' if old else ""
            lines += [
                f'<parameter name="{name}" unique="0"{required}{obsoletes}>',
                f'<content type="{kind}"' + ("/>" if not default else f' default="{default}"/>'),
                f'<shortdesc lang="en">{_xml_escape(text)}</shortdesc>',
                "</parameter>",
            ]
            if old:
                lines += [
                    f'<parameter name="{old}" unique="0" deprecated="1">',
                    f'<content type="{kind}"/>',
                    f'<shortdesc lang="en">{_xml_escape(text)}</shortdesc>',
                    "</parameter>",
                ]

        lines += ["</parameters>", "<actions>"]
        for action in (*self.actions, "metadata", "validate-all"):
            automatic = ' automatic="0"' if action == "on" else ""
            lines.append(f'<action name="{action}"{automatic}/>')
        lines += ["</actions>", "</resource-agent>", ""]
        return "\n".join(lines)

    def options(self, argv: list[str], stdin: str) -> dict[str, str]:
        """Return the parameters by their current names. The command line overrides stdin."""
        current_names = {entry[4]: entry[0] for entry in self.parameters if entry[4]}
        current_names |= {"option": "action", "port": "plug"}
        known = {entry[0] for entry in self.parameters} | {"nodename"}

        requested: dict[str, str] = {}
        for line in stdin.splitlines():
            key, equals, value = line.strip().partition("=")
            if equals and not key.startswith("#"):
                requested[current_names.get(key.strip(), key.strip())] = value.strip()

        arguments = iter(argv)
        for word in arguments:
            key, equals, value = word.lstrip("-").partition("=")
            key = {"o": "action", "n": "plug"}.get(key, key.replace("-", "_"))
            if not word.startswith("-"):
                key = "action"
                value = word
            elif not equals:
                value = next(arguments, "")
            requested[current_names.get(key, key)] = value or "1"

        defaults = {entry[0]: entry[2] for entry in self.parameters if entry[2]}
        return defaults | {key: value for key, value in requested.items() if key in known}

    def main(self) -> NoReturn:
        """Run the requested action and exit as the protocol requires."""
        words = sys.argv[1:]
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(FAILED))  # so that it logs out

        try:
            try:
                stdin = "" if words[-1:] == ["metadata"] else self._read_request()
                status = self.run(self.options(words, stdin))
            finally:
                self._log_out()
        except FenceError as failure:
            print(f"{self.name}: {failure}", file=sys.stderr)
            status = FAILED
        except SystemExit:
            print(f"{self.name}: terminated before it finished", file=sys.stderr)
            status = FAILED
        except Exception as error:  # any error of a library: the state was not verified
            print(f"{self.name}: {type(error).__name__}: {error}", file=sys.stderr)
            status = FAILED

        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(status)  # do not wait for a library's threads or a hung session

    def _read_request(self) -> str:
        """Return the request once stdin is closed. Log in meanwhile if the caller asks for that."""
        self._import_libraries()
        text = b""
        while part := os.read(0, 1 << 16):
            text += part
            if text.endswith(_LOGIN_END) and self._device is None:
                self._log_in(self.options([], text[:-1].decode(errors="surrogateescape")))
        _, end, request = text.rpartition(_LOGIN_END)
        if end and not request:
            raise FenceError("no action was specified")
        return request.decode(errors="surrogateescape")

    def _log_in(self, options: Mapping[str, str]) -> None:
        """Open the device and read the power state. After a failure, re-execute this program.

        The request then gets a fresh attempt, which pyghmi allows only in a new process.
        """
        try:
            signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})  # or the session would leak
            try:
                self._device = self.open_device(options)
            finally:
                signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})
            self._initial_state = self._device.state(_get_plug(options))
        except Exception:
            self._log_out()
            os.execv(sys.executable, sys.orig_argv)

    def _log_out(self) -> None:
        device = self._device
        self._device = None
        if device is not None and hasattr(device, "close"):
            device.close()

    def _import_libraries(self) -> None:
        for name in self.libraries:
            try:
                __import__(name)
            except Exception:  # the import that needs the module reports why it fails
                return

    def run(self, options: Mapping[str, str]) -> int:
        """Run the action in *options* and return the exit status; raises `FenceError`."""
        action = options.get("action", "reboot").lower()
        if action == "metadata":
            print(self.metadata(), end="")
            return OK
        if action not in (*self.actions, "validate-all"):
            raise FenceError(f"unknown action '{action}'")
        for entry in self.parameters:
            if entry[2] is None and entry[0] != "plug" and not options.get(entry[0]):
                raise FenceError(f"the parameter '{entry[0]}' is missing")
        plug = _get_plug(options)
        if self.plug_required and not plug and action in ("off", "on", "reboot", "status"):
            raise FenceError("the parameter 'plug' is missing")
        if action == "validate-all":
            return OK
        if action in ("off", "reboot"):
            time.sleep(parse_seconds(options, "delay"))
        self._device = self._device or self.open_device(options)
        return self._run_on_device(action, self._device, plug, options)

    def _run_on_device(
        self, action: str, device: PowerSwitch, plug: str, options: Mapping[str, str]
    ) -> int:
        if action in ("monitor", "list"):
            plugs = device.plugs()
            if action == "list":
                for name, alias in plugs:
                    print(f"{name},{alias}")
            return OK

        if action == "status":
            is_off = device.state(plug) == "off"
            print(f"Status: {'OFF' if is_off else 'ON'}")
            return OFF if is_off else OK

        if action in ("off", "reboot"):
            switch_and_verify(device, plug, "off", options, self._initial_state)
        if action == "on":
            switch_and_verify(device, plug, "on", options, self._initial_state)
        elif action == "reboot":
            try:
                switch_and_verify(device, plug, "on", options)
            except FenceError as failure:
                # The machine was verified to be off, so the fencing has succeeded.
                print(
                    f"{self.name}: the machine did not power on again: {failure}", file=sys.stderr
                )

        print("Success")
        return OK


def switch_and_verify(
    device: PowerSwitch, plug: str, wanted: str, options: Mapping[str, str], known_state: str = ""
) -> None:
    """Switch *plug*, and return once its state has been read twice as *wanted*.

    Raise `FenceError` otherwise. *known_state* is a state that was read earlier; if it differs from
    *wanted*, the plug is switched without reading the state again first.
    """
    unanswered = ""
    if known_state not in ("", wanted) or not _is_in_state(device, plug, wanted):
        try:
            _switch(device, plug, wanted, parse_seconds(options, "power_timeout"))
        except Unanswered as failure:  # only the power state can show whether it has worked
            unanswered = str(failure)
        time.sleep(parse_seconds(options, "power_wait"))

    deadline = time.monotonic() + parse_seconds(options, "power_timeout")
    confirmations = 0
    last_result = "nothing"
    # A device that accepts the request may still leave the machine running. Reporting success
    # without reading the state back would let its resources start twice.
    while confirmations < _CONFIRMATIONS:
        try:
            last_result = device.state(plug)
            confirmations = confirmations + 1 if last_result == wanted else 0
        except FenceError as failure:
            last_result = str(failure)
            confirmations = 0
        if confirmations < _CONFIRMATIONS:
            if time.monotonic() > deadline:
                raise FenceError(
                    unanswered or f"the power state did not change to {wanted}: {last_result}"
                )
            time.sleep(0.02 if confirmations else _POLL_INTERVAL_S)


def _is_in_state(device: PowerSwitch, plug: str, state: str) -> bool:
    try:
        return device.state(plug) == state
    except Unsettled:
        return False


def _switch(device: PowerSwitch, plug: str, wanted: str, wait_s: float) -> None:
    """Request *wanted*, retrying for up to *wait_s* while the device is unsettled.

    A refusal is no failure if the plug has reached that state since it was read, or is on its way
    there. Many BMCs refuse to power off a machine that is already off.
    """
    deadline = time.monotonic() + wait_s
    while True:
        try:
            device.switch(plug, wanted)
            return
        except Unanswered:
            raise
        except FenceError as failure:
            state = _state_or_unknown(device, plug)
            if state == wanted:
                return
            is_transient = isinstance(failure, Unsettled) or state == GOING_OFF
            if not is_transient or time.monotonic() > deadline:
                raise
            time.sleep(_POLL_INTERVAL_S)


def _state_or_unknown(device: PowerSwitch, plug: str) -> str:
    try:
        return device.state(plug)
    except FenceError:
        return ""


def password_of(options: Mapping[str, str]) -> str:
    """Return the password in *options*, or the one in their `password_file`."""
    path = options.get("password_file", "")
    if not path:
        return options.get("password", "")
    try:
        with open(path) as file:
            return file.read().rstrip("\n")
    except OSError as error:
        raise FenceError(f"cannot read {path}: {error.strerror}") from None


def wait_at_most(seconds: float, work: Callable[[], None]) -> None:
    """Call *work*, which may never return, and wait for it no longer than *seconds*."""
    worker = Thread(target=work, daemon=True)
    worker.start()
    worker.join(seconds)


def _get_plug(options: Mapping[str, str]) -> str:
    return options.get("plug") or options.get("nodename", "")


def parse_seconds(options: Mapping[str, str], name: str) -> float:
    """Return the option *name* as a number of seconds, or raise `FenceError`."""
    try:
        return max(0.0, float(options.get(name) or "0"))
    except ValueError:
        raise FenceError(f"{name} must be a number of seconds, not '{options[name]}'") from None


def _xml_escape(text: str) -> str:
    return text.replace("&", "&amp;").replace("<", "&lt;").replace('"', "&quot;")
