"""Runs a shell, or a command, beside machines on a stand-in for Hetzner Cloud.

The daemons are running, but there is no cluster yet. Node nN is the server server-N, with the
addresses 10.79.0.N and 203.0.113.N. The private subnet is 10.79.0.0/24, and the project has the
floating IPs 203.0.113.100, 203.0.113.101 and 2001:db8:f::/64. /root/token has a token, and
/opt/shop/serve listens on port 8080. These commands are on the path, and the lab ends with it:

    n1 'pcsx status'        a shell line on a machine; also client, server and router
    off n1, on n1           the machine's power
    fault NAME VALUE        a field of Faults in tests/rigs/hetzner/cloud.py, as in
                            fault away reset, fault action_s 20, fault is_locked 1; fault clears all
    revoke TOKEN            revoke $TOKEN, $SECOND_TOKEN or $READ_ONLY_TOKEN
    api GET /servers        a request with $SECOND_TOKEN, as from the console; a third word is JSON
    requests                the number of requests so far
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path
from typing import Final

from tests.live.hetzner import HetznerLab, start_daemons
from tests.live.routed_shell import write_commands
from tests.rigs.hetzner.cloud import READ_ONLY_TOKEN, SECOND_TOKEN, TOKEN, Faults

_REQUEST: Final = """#!{python} -IS
import socket, sys
with socket.socket(socket.AF_UNIX) as lab:
    lab.connect("{place}/power")
    lab.sendall(" ".join(["{action}", *sys.argv[1:]]).encode())
    print(lab.recv(100).decode(), end="")
"""
_API: Final = """#!/bin/sh
exec ip netns exec {space} curl -sS --noproxy '*' --cacert {place}/stand-in.crt -X "$1" \\
    -H "Authorization: Bearer $SECOND_TOKEN" ${{3:+--data "$3"}} "$HCLOUD_ENDPOINT$2"
"""


class _ShellLab(HetznerLab):
    """A lab whose power socket also controls the stand-in."""

    def _switched(self, words: list[str]) -> str:
        match words:
            case ["fault"]:
                self.cloud.faults = Faults()
            case ["fault", name, value] if hasattr(Faults, name):
                is_text = isinstance(getattr(Faults, name), str)
                number = float if name.endswith("_s") else int
                setattr(self.cloud.faults, name, value if is_text else number(value))
            case ["revoke", token]:
                self.cloud.tokens.pop(token, None)
            case ["requests"]:
                return f"{len(self.cloud.requests)}\n"
            case _:
                return super()._switched(words)
        return "ok\n"


def main() -> int:
    """Run the lab until the command ends."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--nodes", type=int, default=2)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()

    with _ShellLab(options.nodes) as lab:
        start_daemons(lab)

        directory = Path(write_commands(lab))
        (directory / "assign").unlink()  # the API would not know
        scripts = {"api": _API.format(space=lab.server, place=lab.place)}
        for action in ("fault", "revoke", "requests"):
            scripts[action] = _REQUEST.format(python=sys.executable, place=lab.place, action=action)
        for name, text in scripts.items():
            (directory / name).write_text(text)
            (directory / name).chmod(0o755)

        variables = lab.environment | {
            "PATH": f"{directory}:{lab.environment['PATH']}",
            "TOKEN": TOKEN,
            "SECOND_TOKEN": SECOND_TOKEN,
            "READ_ONLY_TOKEN": READ_ONLY_TOKEN,
        }
        command = options.command or [os.environ.get("SHELL", "bash")]
        return subprocess.run(command, env=variables, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
