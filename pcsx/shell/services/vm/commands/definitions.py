"""Reads the definition of a virtual machine on the nodes, and establishes its UUID.

A wrong UUID would hide a running guest from its agent, and the cluster would start a second copy
on the same disks. So every doubt here is an error that `--force` does not override.
"""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Final
from uuid import UUID, uuid5

from pcsx.catalog.vm import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.errors import Failed, PcsxError
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.vm.domain_xml import GuestDomain, compact_xml
from pcsx.services.vm.readiness import read_domain
from pcsx.text.listing import listed

DEFINITION_MAX: Final = 100 << 10
"""Most bytes of a definition. Linux limits the variable in which the agent gets it to 128 KiB."""
_NAMESPACE: Final = UUID("6f0c3f0e-52a1-4b53-9d0b-7c1e8a44d5b2")
"""A guest without a UUID gets one from its name, so that a repeated recipe changes nothing."""


def checked_definition(source: str, xml: str) -> str:
    """Return *xml* as the CIB stores it; raise `Failed` if it is no definition of a guest."""
    try:
        GuestDomain(xml.removeprefix("\ufeff"))
    except ValueError as error:
        hint = "To get a guest's definition: virsh dumpxml --inactive --security-info NAME"
        raise Failed(f"{source} is not a valid guest definition ({error})", hint) from None
    if len((compact := compact_xml(xml)).encode()) > DEFINITION_MAX:
        raise Failed(f"the definition in {source} is larger than {DEFINITION_MAX >> 10} KiB")
    return compact


def ask_nodes(
    nodes: Sequence[MachineFacts], ask: Callable[[MachineFacts], str]
) -> dict[str, list[str]]:
    """Return the nodes that gave each answer other than "". Silent nodes are reported elsewhere."""

    def answer(node: MachineFacts) -> str:
        try:
            return ask(node)
        except PcsxError:
            return ""

    answers: dict[str, list[str]] = {}
    with ThreadPoolExecutor(16) as threads:
        for node, text in zip(nodes, threads.map(answer, nodes), strict=True):
            if text:
                answers.setdefault(text, []).append(node.name)
    return answers


def read_on_nodes(id: str, nodes: Sequence[MachineFacts], path: str) -> str:
    """Return the definition in the file *path*, which some of *nodes* have; else ""."""
    copies: dict[str, list[str]] = {}
    for text, names in ask_nodes(nodes, lambda node: node.text(path)).items():
        copies.setdefault(checked_definition(f"{path} on {names[0]}", text), []).extend(names)
    if len(copies) > 1:
        versions = " and ".join(f"one version on {', '.join(names)}" for names in copies.values())
        hint = "Keep only the correct file. A single copy on any node is enough."
        raise Failed(
            f"the definition of {id} in {path} differs between nodes: there is {versions}", hint
        )
    return next(iter(copies), "")


def identify(id: str, xml: str, nodes: Sequence[MachineFacts], uri: str, known: str = "") -> str:
    """Return the UUID of the guest *xml*, which agrees with libvirt's and with a *known* one."""
    domain = GuestDomain(xml)

    def ask_uuid(node: MachineFacts) -> str:
        answer = node.virsh(uri, "domuuid", f"--domain={domain.name}")
        return "" if answer.status else answer.out.strip()

    sources = {
        uuid: f"in libvirt on {listed(names)}" for uuid, names in ask_nodes(nodes, ask_uuid).items()
    }
    for uuid, source in ((known.lower(), "in the cluster"), (domain.uuid, "in its definition")):
        if uuid:
            sources.setdefault(uuid, source)
    if len(sources) > 1:
        uuids = ", and ".join(f"{uuid} {source}" for uuid, source in sources.items())
        hint = "Correct the definition, or remove the other guest with this name."
        raise Failed(
            f"the guest {domain.name} of resource {id} has conflicting UUIDs: {uuids}", hint
        )
    return next(iter(sources), str(uuid5(_NAMESPACE, domain.name)))


def refuse_second_resource(
    cib: Cib, id: str, xml: str, uuid: str, nodes: Sequence[MachineFacts]
) -> None:
    """Raise `Failed` if a resource other than *id* manages the same guest."""
    name = GuestDomain(xml).name
    for other, params in read.parameters_of_agent(cib, VM_AGENT):
        if other != id and params.get("uuid", "").lower() == uuid:
            hint = f"To change its definition: pcsx vm define {other} FILE"
            raise Failed(f"the resource {other} already manages the guest {name}", hint)
    refuse_shared_identity(cib, id, xml)
    for other, params in read.parameters_of_agent(cib, VIRTUAL_DOMAIN):
        if other != id and _name_in(nodes, params.get("config", "")) == name:
            hint = f"To convert it to the ocf:pcsx:vm agent: pcsx vm convert {other}"
            raise Failed(f"the resource {other} already manages the guest {name}", hint)


def refuse_shared_identity(cib: Cib, id: str, xml: str) -> None:
    """Raise `Failed` if *xml* has the name or a writable disk of another resource's guest."""
    domain = GuestDomain(xml)
    for other, params in read.parameters_of_agent(cib, VM_AGENT):
        try:
            other_domain = GuestDomain(params.get("definition", ""))
        except ValueError:
            continue
        if other == id:
            continue
        # libvirt allows one guest of a name on a host, so a failover could fail.
        if other_domain.name == domain.name:
            raise Failed(f"the resource {other} already manages a guest named {domain.name}")
        # QEMU's locks do not reach across hosts on a block device, so both would write to it.
        for path, is_shareable in domain.written_disks.items():
            if path in (disks := other_domain.written_disks) and not (is_shareable and disks[path]):
                hint = "Give each guest its own disk, or mark it <shareable/> in both definitions."
                raise Failed(
                    f"the guest managed by the resource {other} already writes to {path}", hint
                )


def _name_in(nodes: Sequence[MachineFacts], config: str) -> str:
    """Return the name of the guest in the file *config*, from the first node that has it."""
    for node in nodes:
        with suppress(ValueError, PcsxError):
            return read_domain(node, config).name
    return ""
