"""Runs the command of `pcsx app exec` on this node, and relays its input and output."""

import os
import pty
import re
import selectors
import subprocess
import termios
import threading
from contextlib import ExitStack, suppress
from typing import Final

from pcsx.common.app_environment import list_unit_settings
from pcsx.files.channel import Channel, ConnectionLost
from pcsx.files.places import find_run_dir
from pcsx.services.deployment.requests import ERRORS, INPUT, OUTPUT, CommandExit, ExecuteRequest
from pcsx.system.programs import run_program
from pcsx.system.transient_units import build_systemd_run

_READ_BYTES: Final = 256 << 10
_COPIED_SETTINGS: Final = ("User", "Group", "SupplementaryGroups", "Environment")


def serve_execute(channel: Channel, request: ExecuteRequest) -> None:
    unit = f"pcsx-exec-{os.urandom(6).hex()}.service"
    argv = _build_call(unit, request)
    channel.tolerate_slow_reader()

    with ExitStack() as cleanup:
        if terminal := request["terminal"]:
            ours, theirs = pty.openpty()
            cleanup.callback(os.close, ours)
            termios.tcsetwinsize(theirs, (terminal["rows"], terminal["columns"]))
            with open(theirs, "rb", buffering=0):
                environment = os.environ | {"TERM": terminal["name"]}
                process = subprocess.Popen(
                    argv, stdin=theirs, stdout=theirs, stderr=theirs, env=environment
                )
            input_end = os.dup(ours)
            outputs = {ours: OUTPUT}
        else:
            theirs, input_end = os.pipe()
            with open(theirs, "rb", buffering=0):
                pipe = subprocess.PIPE
                process = subprocess.Popen(argv, stdin=theirs, stdout=pipe, stderr=pipe)
            assert process.stdout and process.stderr
            outputs = {process.stdout.fileno(): OUTPUT, process.stderr.fileno(): ERRORS}

        cleanup.enter_context(process)
        cleanup.callback(_stop_if_running, process, unit)
        relay = (channel, input_end, process, unit)
        threading.Thread(target=_relay_input, args=relay, daemon=True).start()

        _relay_output(channel, outputs)
        channel.send(CommandExit(status=process.wait()))


def _build_call(unit: str, request: ExecuteRequest) -> list[str]:
    settings = [
        *(_read_settings(request["like_unit"]) if request["like_unit"] else ()),
        *request["settings"],
        *list_unit_settings(request["environment_meta"], find_run_dir()),
    ]

    # Otherwise it would go on here after the service has moved. One for the repair of a stopped
    # program must outlast that program's further failures.
    if request["like_unit"] and _is_active(request["like_unit"]):
        settings.append(f"PartOf={request['like_unit']}")
        settings += _read_lease_filters(request["like_unit"])

    # The shell finds a relative program, and turns a signal into a status. systemd would report
    # SIGTERM as a success.
    argv = ["/bin/sh", "-c", 'trap : TERM; "$@"; exit', request["app"], *request["argv"]]
    streams = "--pty" if request["terminal"] else "--pipe"
    return build_systemd_run(
        unit, argv, settings, f"A command for {request['app']}", "--service-type=exec", streams
    )


def _is_active(unit: str) -> bool:
    return run_program(["systemctl", "is-active", "--quiet", "--", unit]).returncode == 0


def _read_lease_filters(unit: str) -> list[str]:
    """Return the settings that silence another unit together with *unit* when the lease ends."""
    query = ["systemctl", "show", "--value", "--property=IPEgressFilterPath", "--", unit]
    return [f"IPEgressFilterPath={path}" for path in run_program(query).stdout.split()]


def _read_settings(unit: str) -> list[str]:
    """Return the settings that give another unit the user and the environment of *unit*."""
    names = ",".join((*_COPIED_SETTINGS, "WorkingDirectory", "EnvironmentFiles"))
    output = run_program(["systemctl", "show", f"--property={names}", "--", unit]).stdout

    settings = []
    for line in output.splitlines():
        name, _, value = line.partition("=")
        if name == "EnvironmentFiles" and value:
            settings.append(f"EnvironmentFile=-{re.sub(r' [(]ignore_errors=.*', '', value)}")
        elif name == "WorkingDirectory" and value:
            settings.append(f"{name}={re.sub('^!', '-', value)}")
        elif value:
            settings.append(line)
    return settings


def _relay_input(
    channel: Channel, descriptor: int, process: subprocess.Popen[bytes], unit: str
) -> None:
    with suppress(OSError), open(descriptor, "wb") as stream, suppress(ConnectionLost):
        for chunk in channel.receive_stream():
            if chunk == INPUT:
                break
            stream.write(chunk[1:])
            stream.flush()

    # The caller keeps the connection open, so its end means that the caller is gone.
    with suppress(ConnectionLost):
        for _ in channel.receive_stream():
            pass
    _stop_if_running(process, unit)


def _relay_output(channel: Channel, outputs: dict[int, bytes]) -> None:
    with selectors.DefaultSelector() as selector:
        for descriptor in outputs:
            selector.register(descriptor, selectors.EVENT_READ)

        while selector.get_map():
            for key, _ in selector.select():
                if chunk := _read(key.fd):
                    channel.send_data(outputs[key.fd] + chunk)
                else:
                    selector.unregister(key.fd)
    channel.send_data(b"")


def _read(descriptor: int) -> bytes:
    with suppress(OSError):  # that is how a terminal reports its end
        return os.read(descriptor, _READ_BYTES)
    return b""


def _stop_if_running(process: subprocess.Popen[bytes], unit: str) -> None:
    if process.poll() is None:
        run_program(["systemctl", "stop", "--no-block", unit])
