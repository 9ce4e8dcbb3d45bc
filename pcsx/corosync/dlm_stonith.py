"""The `dlm_stonith` that the lock manager calls: it waits until a lost node is fenced.

`dlm_controld` finds this program in the agents' PATH, and writes the node's id to its standard
input. It keeps its locks until this program exits with 0. pcsx fences lost nodes itself, so
this program mostly waits. It requests fencing if none has begun after some time, which happens if
the lock manager died on a node that is still in the cluster.
"""

import sys
import syslog
import time
from collections.abc import Iterable, Sequence
from typing import Final

from pcsx.client import Client
from pcsx.corosync import state_file
from pcsx.errors import PcsxError
from pcsx.protocol import Fence, FenceHistory, GetStatus
lazy from pcsx.common.status_model import DaemonNode, FencingCase

LOST_S: Final = 10.0
"""How long pcsx has to start fencing a lost node, in seconds."""
ONLINE_S: Final = 60.0
"""How long an online node has to restart its lock manager before it is fenced, in seconds."""
POLL_S: Final = 0.5


def main(lines: Iterable[str]) -> int:
    """Wait until the node is fenced, then return 0."""
    arguments = dict(line.strip().partition("=")[::2] for line in lines)
    if not arguments.get("node", "").isdigit():
        print("dlm_stonith: no node=ID on standard input", file=sys.stderr)
        return 1

    id = int(arguments["node"])
    since = state_file.read().fenced_before(id)
    requested_at = log_after = time.monotonic()
    while True:
        try:
            with Client() as client:
                node = find_node(client.call(GetStatus())["nodes"], id)
                if node is None:
                    return 0  # only a stopped or powered-off node can be removed

                cases = client.call(FenceHistory(node["name"]))["history"]
                if since is None:
                    since = max((case["case"] for case in cases), default=0)
                if is_confirmed_down(node, cases, since):
                    return 0

                grace_s = ONLINE_S if node["online"] else LOST_S
                is_pending = any(case["verdict"] == "pending" for case in cases)
                if not is_pending and time.monotonic() - requested_at > grace_s:
                    requested_at = time.monotonic()
                    syslog.syslog(f"the lock manager (DLM) requested fencing of {node['name']}")
                    client.call(Fence(node["name"]))
        except PcsxError as error:
            if time.monotonic() - log_after > LOST_S:
                syslog.syslog(f"the lock manager is waiting for node {id} to be fenced: {error}")
                log_after = time.monotonic() + ONLINE_S

        time.sleep(POLL_S)


def find_node(nodes: Sequence[DaemonNode], id: int) -> DaemonNode | None:
    """Return the node *id*, or None."""
    return next((node for node in nodes if node["id"] == id), None)


def is_confirmed_down(node: DaemonNode, cases: Sequence[FencingCase], since: int) -> bool:
    """Return whether everything that *node* ran when the lock manager lost it has stopped.

    *cases* are its fencing operations. Only those with a number above *since* count.
    """
    if node["clean"] and not node["online"] and not node["pending"]:
        return True
    # An earlier fencing does not count: the node rejoined afterwards, and could still be writing.
    return any(case["ok"] and case["action"] != "on" and case["case"] > since for case in cases)


if __name__ == "__main__":
    syslog.openlog("pcsx-dlm", 0, syslog.LOG_DAEMON)
    sys.exit(main(sys.stdin))
