"""Convert `VirtualDomain` resources to the agent `ocf:pcsx:vm`.

The scheduler treats the new agent as the successor of the old one (`cib.agents.is_successor`), and
probes the guest with it instead of restarting the guest.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pcsx.catalog.vm import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources, tree
from pcsx.errors import Failed, Finding
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.vm.agent.parameters import LOCAL_QEMU, is_true
from pcsx.services.vm.domain_xml import GuestDomain
from pcsx.services.vm.readiness import LOCAL_URI, REMOTE_URI, virtual_domain_remote_uri
from pcsx.shell.agents.machine_facts import facts_of
from pcsx.shell.core.run import Run
from pcsx.shell.nodes.readiness import check_start_readiness
from pcsx.shell.output.running import nodes_of, read_now
from pcsx.shell.services.vm.commands import definitions

type _Params = Mapping[str, str]

_TRANSLATED: Final = (
    "config",
    "hypervisor",
    "force_stop",
    "shutdown_mode",
    "remoteuri",
    "migrateuri",
    "migrateport",
    "migrate_options",
    "migration_transport",
    "migration_user",
    "migration_network_suffix",
    "migration_speed",
    "migration_downtime",
)
_OBSOLETE: Final = r"(auto|un)set_utilization_.*|sync_config_on_stop|trace_.*"
"""Parameters whose purpose the new agent serves without them."""


def translate_parameters(old: _Params) -> dict[str, str]:
    """Return the parameters that make `ocf:pcsx:vm` behave like `VirtualDomain` with *old*."""
    suffix = old.get("migration_network_suffix", "")
    speed = old.get("migration_speed", "0")
    port = f":{old['migrateport']}" if old.get("migrateport") else ""
    options = (old.get("migrate_options", ""), f"--bandwidth {speed}" if speed != "0" else "")

    # `%n` stands for the target node. With `remoteuri`, it gets no suffix in `migrateuri`.
    target = "%n" if old.get("remoteuri") else f"%n{suffix}"
    stream = old.get("migrateuri", "").replace("%n", target)

    new = {
        "hypervisor": old.get("hypervisor", ""),
        "remoteuri": virtual_domain_remote_uri(old),
        "migrateuri": stream or (f"tcp://%n{suffix}{port}" if suffix else ""),
        "migrate_options": " ".join(filter(None, options)),
        "migration_downtime": old.get("migration_downtime", ""),
        "shutdown_mode": (
            "destroy" if is_true(old.get("force_stop", "")) else old.get("shutdown_mode", "")
        ),
    }
    return {name: value for name, value in new.items() if value not in ("", REMOTE_URI)}


def _lost_parameters(id: str, old: _Params) -> Iterator[Finding]:
    for name, value in old.items():
        is_off = value.lower() in ("", "0", "false", "no", "off")
        if name not in _TRANSLATED and not is_off and not re.fullmatch(_OBSOLETE, name):
            text = f"ocf:pcsx:vm has no equivalent for the parameter {name} used by {id}"
            yield Finding.error("parameter-value", id, text, force="parameter-value")


def _require_plain_primitive(cib: Cib, id: str) -> None:
    """Raise `Failed` unless *id* has its own agent and one set of parameters for all nodes."""
    primitive = tree.resource(cib.tree[0], id)
    assert primitive is not None
    sets = primitive.findall("instance_attributes")
    is_shared = any(
        part.get("id-ref") or part.tag == "rule" for pairs in sets for part in pairs.iter()
    )
    if primitive.get("template") or len(sets) > 1 or is_shared:
        hint = (
            f"First set the agent and parameters directly on the resource: pcsx configure edit {id}"
        )
        raise Failed(f"{id} gets its parameters from a template, a reference or a rule", hint)


def _new_parameters(run: Run, id: str, nodes: Sequence[MachineFacts]) -> dict[str, str]:
    old = read.every_parameter(run.cib(), id)
    config = old.get("config", "")
    uri = old.get("hypervisor") or LOCAL_URI
    if not re.fullmatch(LOCAL_QEMU, uri):
        raise Failed(f"{id} uses {uri}, but ocf:pcsx:vm supports only the local QEMU driver")
    run.judge(_lost_parameters(id, old))

    if not (xml := definitions.read_on_nodes(id, nodes, config)):
        hint = f"On the guest's host, run: virsh dumpxml --inactive --security-info NAME >{config}"
        raise Failed(f"the definition file {config} for {id} was not found on any node", hint)
    uuid = definitions.identify(id, xml, nodes, uri)

    name = GuestDomain(xml).name
    for host in nodes_of(run.cib(), id):
        # If the new agent missed the running guest, the cluster would start a second one.
        if facts_of(host).virsh(uri, "domuuid", f"--domain={name}").out.strip() != uuid:
            hint = f"To check the UUID, run this on that host: virsh domuuid {name}"
            raise Failed(
                f"libvirt on {host} did not confirm the UUID of the running guest {id}", hint
            )

    removed = dict.fromkeys(old, "")
    return removed | {"uuid": uuid, **translate_parameters(old), "definition": xml}


def with_new_agent(cib: Cib, id: str, params: _Params) -> Cib:
    """Return *cib* in which *id* uses `ocf:pcsx:vm` with *params*."""

    def change(conf: tree.Element) -> None:
        primitive = tree.resource(conf, id)
        assert primitive is not None
        primitive.attrib.update(list(zip(("class", "provider", "type"), VM_AGENT, strict=True)))

    return resources.update(tree.edited(cib, change), id, instance=params, meta={})


def convert_guests(run: Run, ids: Sequence[str]) -> None:
    """Convert the resources *ids* in one change."""
    cib = run.cib()
    params = {}
    nodes = [
        facts_of(node.name) for node in read_now(cib).nodes if node.online and not node.is_bundle
    ]
    for id in ids:
        read.require_resource(cib, id)
        agent = read.agent_of(cib, id)
        if agent == VM_AGENT and run.is_settled(f"{id} already uses the agent ocf:pcsx:vm"):
            continue
        if agent != VIRTUAL_DOMAIN:
            raise Failed(f"{id} does not use the VirtualDomain agent")
        _require_plain_primitive(cib, id)
        params[id] = _new_parameters(run, id, nodes)

    def edit(base: Cib) -> Cib:
        for id, new in params.items():
            base = with_new_agent(base, id, new)
        return base

    if params:
        run.judge(check_start_readiness(edit(cib), params))
        run.change(edit)
