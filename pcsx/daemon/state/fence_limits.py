"""Tells the scheduler when a resource failure must not get a node fenced.

That is the case if the resource has already caused two fencings (`failure_fencings.py`), if the
cluster would lose quorum without the node, or if it has only watchdogs. These facts are added to
the scheduler's input as node attributes, which `pe/recovery/fence_limits.py` reads. The standbys
that are kept out are added likewise.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

from pcsx.cib.document import Cib
from pcsx.cib.state.start_failures import CAUSED_FENCING
from pcsx.cib.state.status import FOUND_RUNNING, KEPT_OFF, KEPT_OUT, PROBE_FAILED, NodeStateRecord
from pcsx.daemon.state.failure_fencings import FailureFencings
from pcsx.daemon.state.ledger import Ledger
from pcsx.ring.config import WITNESS, RingConfig
from pcsx.ring.quorum import Voters


def keeps_quorum_without(
    target: int, config: RingConfig, boots: Mapping[int, int], votes: int
) -> bool:
    """Return whether the other nodes keep quorum once *target* is fenced.

    *boots* has the restart counter of each member that can vote. *votes* is what this partition has
    in addition to its members' votes, which can only come from the witness.
    """
    voters = Voters(config)
    staying = {id for id in boots if id != target}
    # In a two-node cluster, the survivor can continue alone only if the log has admitted it since
    # its last restart.
    if target in voters.pair:
        return any(config.node(id).boot == boots[id] for id in staying & {*voters.pair})
    return voters.have_quorum(staying | {WITNESS} if votes > 0 else staying)


def may_be_fenced(attributes: Collection[str], cib: Cib) -> bool:
    """Return whether a fail count among a node's *attributes* could get the node fenced."""
    counts = [name for name in attributes if name.startswith("fail-count-")]
    if not counts:
        return False
    if any("#stop_" in name for name in counts):
        return True
    # Other failures cause fencing only with `on-fail=fence`. Any `on-fail` is taken to be that.
    return bool(cib.tree.xpath("configuration//@on-fail | configuration//*[@name='on-fail']"))


def causes_of(fencings: FailureFencings, name_of: Callable[[int], str]) -> dict[str, str]:
    """Return an attribute for each resource that has caused two fencings, with the reason.

    Another lists those that have caused any, so that their failed starts are not retried early.
    """
    attributes = {CAUSED_FENCING: " ".join(fencings.resources)} if fencings.resources else {}
    for id, fenced in fencings.kept_off.items():
        nodes = " and ".join(dict.fromkeys(name_of(node) for node, _ in fenced))
        actions = " and ".join(dict.fromkeys(action for _, action in fenced))
        twice = " twice" if len({node for node, _ in fenced}) == 1 else ""
        attributes[KEPT_OFF + id] = (
            f"its failed {actions} operations caused {nodes} to be fenced{twice}"
        )
    return attributes


def kept_out(
    ledger: Ledger, nodes: Collection[int], name_of: Callable[[int], str]
) -> dict[str, str]:
    """Return an attribute for each broken standby that was powered off and has not come back."""
    return {
        KEPT_OUT + name_of(node): " ".join(
            (FOUND_RUNNING if failure.is_running else PROBE_FAILED, *dict(failure.failures))
        )
        for node, failure in ledger.standby_failures.items()
        if node in nodes
        and ledger.boots.newest(node) <= failure.boot
        and any(
            (case.target, case.boot, case.action, case.verdict)
            == (node, failure.boot, "off", "done")
            for case in ledger.fencings.values()
        )
    }


def with_limits(state: NodeStateRecord, added: Mapping[str, str]) -> NodeStateRecord:
    """Return an online node's *state* with the attributes *added*."""
    if not added or not state.in_ccm:
        return state
    return replace(state, attributes=tuple(sorted({**dict(state.attributes), **added}.items())))
