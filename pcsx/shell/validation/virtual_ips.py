"""Keep virtual IPs apart from the addresses of nodes, fence devices and the witness.

A virtual IP with a node's address counts as running there. Its stop removes the address, so the
node is cut off and fenced. One with the address of a BMC or the witness answers in their place.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from typing import TYPE_CHECKING

from pcsx.cib.edit.read import every_parameter, resource_ids
from pcsx.cib.virtual_ips import (
    VirtualIp,
    address_conflict,
    configured_owners,
    owners_by_address,
    remote_owners,
    virtual_ips,
)
from pcsx.errors import Finding, NotAuthorised, PcsxError, Severity

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.pe.reserve.machine.facts import MachineFacts
    from pcsx.shell.core.context import CommandContext


def check_virtual_ips(run: CommandContext, old: Cib, new: Cib) -> list[Finding]:
    """Return the conflicts of addresses that *new* adds, and the nodes that it would cut off."""
    if old.sections and old.sections.get("resources") == new.sections.get("resources"):
        return []
    before, after = virtual_ips(old), virtual_ips(new)
    if not (before or after):
        return []
    known, kept = {vip.address for vip in before}, set(after)
    added = [vip for vip in after if vip.address not in known]
    stopped = [vip for vip in before if _is_stopped_by(vip, old, new, is_kept=vip in kept)]
    owners, old_owners = configured_owners(new), configured_owners(old)
    findings = [
        address_conflict(vip, owners[vip.address])
        for vip in after
        if vip.address in owners and not (vip.address in known and vip.address in old_owners)
    ]
    if run.is_import:  # the nodes of its cluster may have shared an address on purpose
        findings = [replace(each, severity=Severity.WARNING, force="") for each in findings]
    if run.is_live and (added or stopped):
        unclaimed = [vip for vip in added if vip.address not in owners]
        findings += _check_running_cluster(run, old, unclaimed, stopped)
    return findings


def _check_running_cluster(
    run: CommandContext, old: Cib, added: list[VirtualIp], stopped: list[VirtualIp]
) -> Iterator[Finding]:
    """Compare the *added* and *stopped* virtual IPs with the addresses that the cluster knows."""
    from pcsx.protocol import GetStatus, QuorumInfo

    nodes = run.source.call(GetStatus())["nodes"]
    owners = owners_by_address((f"node {n['name']}", _without_ports(n["addresses"])) for n in nodes)
    all_nodes = owners | remote_owners(old)
    yield from (
        _cut_off(vip, all_nodes[vip.address]) for vip in stopped if vip.address in all_nodes
    )
    if not added:
        return
    if witness := run.source.call(QuorumInfo())["witness"]:
        owners |= owners_by_address([("the witness", _without_ports(witness["addresses"]))])
    yield from (
        address_conflict(vip, owners[vip.address]) for vip in added if vip.address in owners
    )
    # A node rightly has the address of an imported resource, or of a deleted one that is stopping.
    orphans = {element.get("id") for element in old.tree.iter("lrm_resource")}
    orphans -= set(resource_ids(old))
    added = [vip for vip in added if vip.address not in owners and vip.resource not in orphans]
    if added and not run.is_import:
        from pcsx.shell.crm.recipes.survey import facts_of

        yield from check_interfaces(added, [facts_of(n["name"]) for n in nodes if n["online"]])


def check_interfaces(vips: list[VirtualIp], nodes: list[MachineFacts]) -> Iterator[Finding]:
    """Yield a finding for each of *vips* that an interface of one of *nodes* has already."""
    from concurrent.futures import ThreadPoolExecutor

    with ThreadPoolExecutor(16) as threads:
        answers = {node.name: threads.submit(node.interfaces) for node in nodes}
    for name, answer in answers.items():
        try:
            present = [own for addresses in answer.result().values() for own in addresses]
        except PcsxError as error:
            text = f"cannot check whether {name} has the address {vips[0].address} ({error})"
            # Reading a node's interfaces needs every right, which creating a resource does not.
            if isinstance(error, NotAuthorised):
                yield Finding.warning("not-checked", name, text)
            else:
                yield Finding.error("not-checked", name, text, force="not-checked")
            continue
        for own in present:
            # Direct routing keeps the virtual IP on the loopback interface of every node.
            for vip in (v for v in vips if v.address == str(own.ip) and own.interface != "lo"):
                if own.is_floating:
                    text = (
                        f"{name} has {vip.address} on {own.interface} already; the cluster will "
                        f"remove it there when {vip.resource} stops"
                    )
                    yield Finding.warning("address-in-use", vip.resource, text)
                else:
                    yield address_conflict(vip, f"node {name} ({own.interface})")


def _cut_off(vip: VirtualIp, owner: str) -> Finding:
    text = (
        f"this change stops {vip.resource}, which removes {vip.address} from {owner} and cuts "
        "that node off"
    )
    hint = (
        f"To delete {vip.resource} without stopping it:\n"
        "    pcsx property set stop-orphan-resources=false\n"
        f"    pcsx resource delete {vip.resource} --force\n"
        f"    pcsx resource refresh {vip.resource} --wait\n"
        "    pcsx property unset stop-orphan-resources"
    )
    return Finding.error("address-removed", vip.resource, text, hint=hint, force="address-removed")


def _is_stopped_by(vip: VirtualIp, old: Cib, new: Cib, *, is_kept: bool) -> bool:
    """Return whether the change deletes, renames, reconfigures or disables *vip*'s resource."""
    id = vip.resource
    if not is_kept or every_parameter(old, id) != every_parameter(new, id):
        return True
    return id in _disabled(new) and id not in _disabled(old)


@lru_cache(maxsize=2)
def _disabled(cib: Cib) -> frozenset[str]:
    """Return the resources that have `target-role=Stopped`, or are inside one that has."""
    path = "configuration/resources//meta_attributes/nvpair[@name='target-role']"
    return frozenset(
        element.get("id", "")
        for pair in cib.tree.iterfind(path)
        if pair.get("value", "").lower() == "stopped"
        for owner in list(pair.iterancestors())[1:2]
        for element in owner.iter("primitive", "bundle")
    )


def _without_ports(addresses: Iterable[str]) -> list[str]:
    """Return the hosts of the daemon's `HOST:PORT`, in which IPv6 has no brackets."""
    return [address.rpartition(":")[0] for address in addresses]
