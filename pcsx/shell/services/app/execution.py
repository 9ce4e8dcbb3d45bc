"""`pcsx app exec`: run a command on the node that has an application's data."""

import os
import select
import sys
import termios
import threading
import tty
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Final

from pcsx.agents.invoke import unit_of_resource
from pcsx.apps.configured import ResourceIndex
from pcsx.catalog.model import parse_key
from pcsx.cib.document import Cib
from pcsx.common import app_environment
from pcsx.errors import Failed
from pcsx.files.channel import Channel, ConnectionLost
from pcsx.files.peers import FilePeers
from pcsx.services.app.build import AppSpec
from pcsx.services.compose.agent.migration import list_unit_settings
from pcsx.services.compose.config import StackSettings
from pcsx.services.deployment import requests
from pcsx.services.deployment.requests import CommandExit, ExecuteRequest, Terminal
from pcsx.shell.core.run import Run
from pcsx.shell.output.running import nodes_of, promoted_on

_READ_BYTES: Final = 256 << 10


def execute(run: Run, spec: AppSpec, configured: ResourceIndex, argv: list[str]) -> None:
    """Run *argv*, and exit with its status."""
    node = _find_node(run.source.newest(), spec)
    if not run.acts(f"run {argv[0]} on {node}"):
        return

    terminal = _describe_terminal()
    request = _build_request(spec, configured, argv, terminal)
    with FilePeers().request(node, requests.EXECUTE, request) as channel:
        channel.tolerate_slow_reader()
        is_over = threading.Event()
        threading.Thread(target=_send_input, args=(channel, is_over), daemon=True).start()

        try:
            with _raw_terminal() if terminal else nullcontext():
                _print_output(channel)
            run.set_exit_status(channel.receive(CommandExit)["status"])
        except ConnectionLost as error:
            raise Failed(f"{error}, so the command may not have finished") from None
        finally:
            is_over.set()


def _find_node(cib: Cib, spec: AppSpec) -> str:
    # The volume stays mounted while the program is stopped, or keeps failing.
    nodes = promoted_on(cib, spec.clone_id) if spec.directories else nodes_of(cib, spec.id)
    if len(nodes) == 1:
        return nodes[0]

    state = "its volume is not mounted" if spec.directories else "it is not running"
    raise Failed(f"no command can run for {spec.id}, because {state}", f"pcsx why {spec.id}")


def _build_request(
    spec: AppSpec, configured: ResourceIndex, argv: list[str], terminal: Terminal | None
) -> ExecuteRequest:
    params = spec.deployment_params
    settings = {
        "User": "" if spec.unit else spec.user or "root",
        "WorkingDirectory": params["directory"],
        "EnvironmentFile": params["env_file"],
    }
    lines = [f"{name}={value}" for name, value in settings.items() if value]
    if spec.compose:
        lines += list_unit_settings(StackSettings.parse(configured.params(spec.server_id)))

    unit = unit_of_resource(parse_key(configured.agent(spec.server_id)), spec.server_id)
    return ExecuteRequest(
        app=spec.id,
        argv=argv,
        settings=lines,
        like_unit=unit if unit.endswith(".service") else "",
        environment_meta=configured.meta(spec.server_id).get(app_environment.META, ""),
        terminal=terminal,
    )


def _describe_terminal() -> Terminal | None:
    # With any redirection, a terminal would change the bytes, and merge the two outputs.
    if not all(map(os.isatty, (0, 1, 2))):
        return None
    columns, rows = os.get_terminal_size(1)
    return Terminal(name=os.environ.get("TERM", "dumb"), rows=rows, columns=columns)


@contextmanager
def _raw_terminal() -> Iterator[None]:
    """Pass on every key, including Ctrl-C."""
    settings = termios.tcgetattr(0)
    tty.setraw(0, termios.TCSANOW)
    try:
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, settings)


def _send_input(channel: Channel, is_over: threading.Event) -> None:
    with suppress(ConnectionLost):  # the command need not read all of it
        with suppress(OSError):  # there is no input
            while chunk := _read_input(is_over):
                channel.send_data(requests.INPUT + chunk)
        channel.send_data(requests.INPUT)


def _read_input(is_over: threading.Event) -> bytes:
    """A read that still waited after the command's end would take a line from `pcsx shell`."""
    while not is_over.is_set():
        if select.select([0], [], [], 0.1)[0] and not is_over.is_set():
            return os.read(0, _READ_BYTES)
    return b""


def _print_output(channel: Channel) -> None:
    for chunk in channel.receive_stream():
        stream = sys.stderr if chunk[:1] == requests.ERRORS else sys.stdout
        stream.buffer.write(chunk[1:])
        stream.buffer.flush()
