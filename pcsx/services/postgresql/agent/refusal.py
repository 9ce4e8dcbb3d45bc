"""Refuse connections to the virtual IP while a switchover moves it, instead of dropping them.

Between the two nodes' turns, clients still send to the former primary, whose kernel ignores an
address that it no longer has. A client then repeats its SYN only after a second, which is longer
than the whole switchover.
"""

import contextlib
import json
import os
import subprocess
import time
from collections.abc import Iterator
from typing import Final

from pcsx.services.ocf.background import BackgroundJob
from pcsx.services.ocf.call import as_caller
from pcsx.system.programs import run_program

from .cluster import Cluster

REFUSE_S: Final = 10
_FAMILIES: Final = {"inet": "ip", "inet6": "ip6"}


def refuse_moved_addresses(cluster: Cluster, port: str) -> None:
    """For a few seconds, reset connections to *port* on addresses that this node gives up."""

    def work() -> None:
        # The kernel removes a table with an owner when that process exits, however it exits.
        rules = " ".join(_build_rules(run_program(["ip", "-j", "address"]).stdout, port))
        chain = f"chain refuse {{ type filter hook prerouting priority 0; {rules} }}"
        with subprocess.Popen(["nft", "--interactive"], stdin=subprocess.PIPE) as nft:
            assert nft.stdin is not None
            nft.stdin.write(f"table inet pcsx_{os.getpid()} {{ flags owner; {chain}; }}\n".encode())
            nft.stdin.flush()
            time.sleep(REFUSE_S)

    # This is only an optimization, so errors such as a missing nft are ignored.
    # The job runs as root.
    with as_caller(), contextlib.suppress(OSError):
        if not (job := BackgroundJob(cluster.run_file("refusal"))).is_running():
            job.start(work)


def _build_rules(links: str, port: str) -> Iterator[str]:
    for link in json.loads(links):
        if link.get("link_type") != "ether":
            continue

        for address in link["addr_info"]:
            # Without the first two conditions, a node that bridges or routes would also refuse the
            # connections that are on their way to the new primary.
            yield (
                f'iifname "{link["ifname"]}" ether daddr {link["address"]} '
                f"{_FAMILIES[address['family']]} daddr {address['local']} tcp dport {int(port)} "
                "fib daddr type != local reject with tcp reset;"
            )
