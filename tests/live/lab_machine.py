#!/usr/bin/env python3
"""A resource agent whose resource is a machine of the lab, as an agent for virtual machines is."""

import os
import socket
import sys
from pathlib import Path

METADATA = """<?xml version="1.0"?>
<resource-agent name="machine"><version>1.0</version>
<longdesc lang="en">Gives a machine of namespaces power.</longdesc>
<shortdesc lang="en">Machine of the lab</shortdesc>
<parameters><parameter name="plug" required="1"><longdesc lang="en">Machine</longdesc>
<shortdesc lang="en">Machine</shortdesc><content type="string"/></parameter>
<parameter name="sockets" required="1"><longdesc lang="en">Path of the power socket</longdesc>
<shortdesc lang="en">Power</shortdesc><content type="string"/></parameter></parameters>
<actions><action name="start" timeout="60s"/><action name="stop" timeout="60s"/>
<action name="monitor" timeout="20s" interval="2s"/>
<action name="meta-data" timeout="5s"/></actions>
</resource-agent>"""

GIVEN = {name.removeprefix("OCF_RESKEY_"): value for name, value in os.environ.items()}


def ask(action: str, plug: str) -> str:
    """Have the lab's power socket do *action*; return its answer."""
    with socket.socket(socket.AF_UNIX) as sockets:
        sockets.settimeout(50)
        sockets.connect(GIVEN["sockets"])
        sockets.sendall(f"{action} {plug}".encode())
        return sockets.recv(4000).decode()


def main() -> int:
    action = sys.argv[1]
    if action == "meta-data":
        print(METADATA)
        return 0
    plug = GIVEN["plug"]
    here = Path(f"/run/hosts-{plug}")  # gone with the power of the host
    state = ask("status", plug) if here.exists() else "elsewhere"
    runs = state == "on\n"
    if action == "monitor":
        if not runs:
            print(f"ocf-exit-reason:{plug} is {state!r}", file=sys.stderr)
        return 0 if runs else 7
    if action == "start" and not runs:
        here.touch()
        ask("on", plug)
    elif action == "stop" and here.exists():
        ask("off", plug)
        here.unlink()
    return 0


if __name__ == "__main__":
    sys.exit(main())
