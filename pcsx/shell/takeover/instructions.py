"""The steps with which a cluster keeps its failover, where a takeover alone would not.

tests/machines/test_takeover_instructions.py runs the commands as they are printed.
"""

from collections.abc import Iterable
from typing import Final

_ADD_WITNESS: Final = """\
  On this node: pcsx cluster takeover --force
  On the witness: systemctl enable --now pcsx-witness
  On the witness: pcsx witness token
  On this node: pcsx quorum witness add TOKEN"""

QUORUM_DEVICE: Final = f"""\
To replace it with a witness, install pcsx on the quorum device's host, and follow these steps. \
Until the last one, the cluster lacks that vote.
  On each node: systemctl disable --now corosync-qdevice
{_ADD_WITNESS}"""


def for_unfenced_pair(services: Iterable[str]) -> str:
    """Return both ways to keep the failover of *services* on two nodes without fencing."""
    declarations = "".join(
        f"  On this node: crm_resource -r {id} --meta -p requires -v nothing\n" for id in services
    )
    return f"""\
To add a witness, install pcsx on a third machine, and follow these steps.
{_ADD_WITNESS}
  On this node: pcsx property set no-quorum-policy=stop
Or, if these services store no data and may run twice during a network failure:
{declarations}  On this node: pcsx cluster takeover"""


def for_diskless_sbd(*, has_devices: bool, is_pair: bool) -> str:
    """Return the steps from diskless SBD to watchdog fencing.

    sbd resets a node whose Pacemaker exits while resources are running, so they have to move.
    """
    disable = "" if has_devices else "  On this node: crm_attribute -n stonith-enabled -v false\n"
    return f"""\
To let pcsx feed the watchdogs, follow these steps. Services move as each node restarts Pacemaker, \
so wait until it is online again. Until the last step, no watchdog protects the cluster.
{disable}  On this node: crm_attribute -n stonith-watchdog-timeout -D
  On one node at a time: systemctl disable sbd && systemctl stop pacemaker corosync && \
systemctl start pacemaker
{_ADD_WITNESS if is_pair else "  On this node: pcsx cluster takeover"}
  On this node: pcsx stonith watchdog enable
If sbd uses softdog, add --softdog to the last command."""
