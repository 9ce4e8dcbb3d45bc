"""Warn if a configuration change starts virtual machines that the hosts lack the memory for.

A guest may not fit on any host, or it may use up the memory that a failover would need.
"""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime

from pcsx.cib.document import Cib
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.pe.read.guest_memory import REPORTED
from pcsx.pe.read.parameters import params_of
from pcsx.pe.read.working_set import working_set
from pcsx.pe.reasons import Why
from pcsx.pe.recovery.virtual_machines import is_guest
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.simulate import carry_out
from pcsx.pe.simulation.whatif import inject_events
from pcsx.readiness.forecast import forecast
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.vm.agent.definition import memory_mib
from pcsx.text.listing import listed


def memory_warnings(base: Cib, new: Cib, wall: datetime) -> Iterator[tuple[str, str]]:
    """Yield (guest id, warning) for each memory shortage caused by changing *base* to *new*."""
    new = _with_guest_memory(new, working_set(new, wall))
    wanted_before = {rsc.id for rsc in _wanted_guests(working_set(base, wall))}
    work = working_set(new, wall)
    starting = [
        guest
        for guest in _wanted_guests(work)
        if guest.id not in wanted_before and not guest.active
    ]
    if not starting:
        return

    transition = decide(work)
    too_large = {id for why, id, _, _ in work.notes if why is Why.NO_MEMORY}
    for rsc in starting:
        if rsc.assigned is None and rsc.id in too_large and rsc.memory is not None:
            size_mib = rsc.memory.size_mib
            reason = f"no host has {size_mib} MiB of memory available for it"
            yield rsc.id, f"{rsc.id} will not start, because {reason}"

    if not (started := [rsc.id for rsc in starting if rsc.assigned is not None]):
        return
    down = forecast(carry_out(new, transition, wall=wall).cib, wall)["down"]
    hosts = [
        host
        for host, entries in down.items()
        if any(entry.get("lacks_memory") for entry in entries)
    ]
    if hosts:
        opening = f"With {listed(started)} running, there is not enough memory for all guests"
        yield started[0], f"{opening} if {listed(hosts, 'or')} fails"


def _wanted_guests(work: WorkingSet) -> list[Primitive]:
    return [rsc for rsc in work.sized_guests if rsc.target_role != Role.STOPPED and not rsc.removed]


def _with_guest_memory(cib: Cib, state: WorkingSet) -> Cib:
    """Return *cib* with the memory sizes that the probes of new guests will report."""
    hosts = [node.name for node in state.nodes if node.online and node.memory is not None]
    sizes = []
    for rsc in (rsc for top in state.resources for rsc in top.primitives()):
        if is_guest(rsc) and rsc.memory is None:
            with suppress(ActionFailed):  # the agent reports an invalid definition
                size_mib = memory_mib(params_of(state, rsc, None).get("definition", ""))
                sizes += [f"{REPORTED}-{rsc.base_id}={size_mib}@{host}" for host in hosts]
    if not sizes:
        return cib
    return inject_events(
        cib, InjectedEvents(attributes=tuple(sizes)), state.wall, start_is_fatal=True
    ).cib
