"""Runs a shell, or a command, beside a routed lab: `python -m tests.live.routed_shell --help`.

These commands are on its path, and the lab ends with it:

    n1 'pcsx status'        a shell line on a machine; also client, server and router
    assign ADDRESS n1       the provider delivers ADDRESS to n1; without a machine, to none
    off n1, on n1           the machine's power
"""

import argparse
import os
import subprocess
import sys
from typing import Final

from tests.live import shop
from tests.live.cluster import Cluster
from tests.live.routed import Layout, RoutedLab

_REQUEST: Final = """#!{python} -IS
import socket, sys
with socket.socket(socket.AF_UNIX) as lab:
    lab.connect("{place}/power")
    lab.sendall(" ".join(["{action}", *sys.argv[1:]]).encode())
    sys.exit(lab.recv(100) != b"ok\\n")
"""


class _ShellLab(RoutedLab):
    """A lab whose power socket also assigns addresses."""

    def _switched(self, words: list[str]) -> str:
        if words[:1] != ["assign"]:
            return super()._switched(words)
        self.assign(words[1], self[words[2]] if words[2:] else None)
        return "ok\n"


def write_commands(lab: RoutedLab) -> str:
    """Write the shell's commands; return their directory."""
    scripts = {}
    for action in ("assign", "off", "on"):
        scripts[action] = _REQUEST.format(python=sys.executable, place=lab.place, action=action)
    for name, space in (("client", lab.client), ("server", lab.server), ("router", lab.router)):
        scripts[name] = f'#!/bin/sh\nexec ip netns exec {space} bash -c "$*"\n'
    for machine in lab.machines:
        enter = f"nsenter -a -t $(cat {machine.place}/pid) env PATH=/usr/local/bin:$PATH"
        scripts[machine.name] = f'#!/bin/sh\nexec {enter} bash -c "$*"\n'

    directory = lab.place / "bin"
    directory.mkdir()
    for name, text in scripts.items():
        (directory / name).write_text(text)
        (directory / name).chmod(0o755)
    return str(directory)


def main() -> int:
    """Run the lab until the command ends."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--nodes", type=int, default=2)
    parser.add_argument("--layout", type=Layout, choices=list(Layout), default=Layout.HOST_ROUTES)
    parser.add_argument("--public", action="store_true", help="add a public card to each machine")
    parser.add_argument("--no-setup", action="store_true", help="only start the daemons")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()

    with _ShellLab(options.nodes, options.layout, has_public_cards=options.public) as lab:
        cluster = Cluster(lab)
        shop.install(lab)
        lab.comes_back = True

        if options.no_setup:
            for machine in lab.machines:
                machine.put("/etc/pcsx/pcsx.toml", b"discovery = false\n")
                machine.power_on()
                cluster.start(machine)
        else:
            cluster.form("vm")
            cluster.pcsx("property set load-threshold=100000%")  # the host's load is not a node's
            cluster.fencing()

        path = f"{write_commands(lab)}:{lab.environment['PATH']}"
        command = options.command or [os.environ.get("SHELL", "bash")]
        return subprocess.run(command, env=os.environ | {"PATH": path}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
