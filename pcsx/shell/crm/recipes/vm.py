"""The recipe `vm`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.pe.reserve.machine import agents, needs
from pcsx.pe.reserve.machine.facts import MachineFacts
from pcsx.pe.reserve.machine.needs import Unmet
from pcsx.shell.crm.recipes.recipe import Recipe, Values, service_values

_VALUES: Final = """config: the XML file of the machine, the same on every node
    hypervisor=qemu:///system: the hypervisor's address"""

_TEXT: Final = """
primitive $id ocf:heartbeat:VirtualDomain params config=$config hypervisor="$hypervisor" \\
  migration_transport=ssh meta allow-migrate=true op start timeout=90s op stop timeout=90s \\
  op migrate_to timeout=120s op migrate_from timeout=60s op monitor interval=10s timeout=30s
"""

_DAEMONS: Final = ("libvirtd.socket", "virtqemud.socket", "libvirtd", "virtqemud")


def _needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    servers = needs.install(node, "libvirt-daemon-system", red_hat="libvirt", suse="libvirt")
    yield from needs.program(node, "virsh", servers)
    yield from needs.path(node, values["config"], "file")
    yield from agents.guest(node, values["config"])
    if not node.program("virsh"):
        return
    units = {name: node.unit(name) for name in _DAEMONS}
    present = [name for name, unit in units.items() if unit.exists]
    is_running = any(unit.is_active for unit in units.values())
    if values["hypervisor"] == "qemu:///system" and present and not is_running:
        yield Unmet("libvirt does not run", f"systemctl enable --now {present[0]}")
    if node.unit("libvirt-guests").is_enabled:
        text = "the unit libvirt-guests may resume the guest at boot, while it runs elsewhere"
        yield Unmet(text, "systemctl disable libvirt-guests", is_risk=True)
    if not node.paths("/root/.ssh/id_*") and not node.kind("/root/.ssh/config"):
        text = "root has no key for ssh, so the guest is restarted instead of moved"
        yield Unmet(text, "ssh-keygen; ssh-copy-id root@EACH-OTHER-NODE", is_risk=True)


def _advice(values: Values) -> str:
    return f"To move the guest while it runs: pcsx resource move {values['id']} NODE --wait"


RECIPE: Final = Recipe(
    "vm",
    "A virtual machine that moves while it runs",
    service_values(_VALUES),
    _TEXT,
    needs=_needs,
    advice=_advice,
)
