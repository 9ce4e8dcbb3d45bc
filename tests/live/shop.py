"""A small program for the recipe `app`, on machines with a real systemd."""

from typing import Final

from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab

PROGRAM: Final = "/opt/shop/serve"
OUTAGE: Final = "/run/database-is-down"
"""While this file exists, the program exits."""
RECIPE: Final = f"recipe app shop command={PROGRAM} ip={SERVICE} port=8080"
SOURCE: Final = f"""#!/usr/bin/python3 -IS
import os, select, socket, sys, time
if os.path.exists("{OUTAGE}"):
    sys.exit("cannot reach the database")
server = socket.create_server(("", int(os.environ.get("PORT", 8080))))
facts = dict(pid=os.getpid(), uid=os.getuid(), cwd=os.getcwd(), arguments=sys.argv[1:])
facts["started"] = time.time()
while not os.path.exists("{OUTAGE}"):
    if select.select([server], [], [], 0.5)[0]:
        with server.accept()[0] as client:
            try:
                client.sendall(repr(facts).encode())
            except OSError:
                pass
sys.exit("cannot reach the database")
"""


def install(lab: Lab) -> None:
    """Put the program on all machines."""
    for machine in lab.machines:
        machine.put(PROGRAM, SOURCE.encode(), 0o755)


def set_outage(cluster: Cluster, *, is_down: bool) -> None:
    """Take the program's dependency away from all machines, or bring it back."""
    for machine in cluster.lab.machines:
        machine.run(f"touch {OUTAGE}" if is_down else f"rm -f {OUTAGE}")
