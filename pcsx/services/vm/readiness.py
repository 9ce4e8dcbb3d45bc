"""Check that a host can run and live-migrate a guest, for the `vm` recipe and failover readiness.

Each check yields an `Unmet` for every requirement that the host does not meet.
"""

import posixpath
import re
import shlex
from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.catalog.vm import SERVICE, VIRTUAL_DOMAIN
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts, QueryOutput
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    Params,
    ServiceChecks,
)
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.vm.domain_xml import GuestDomain, GuestFile

LOCAL_URI: Final = "qemu:///system"
REMOTE_URI: Final = "qemu+ssh://%n/system"
_DAEMONS: Final = ("libvirtd.socket", "virtqemud.socket", "libvirtd", "virtqemud")
_CHAIN_MAX: Final = 200
"""libvirt's limit for the length of a backing chain. It also ends a circular one."""


def read_domain(node: MachineFacts, config: str) -> GuestDomain:
    """Parse the guest's definition in the file *config*; raise `ValueError` if it is invalid."""
    return GuestDomain("\n".join(node.lines(config)))


def virtual_domain_remote_uri(params: Params) -> str:
    """Return the URI that `VirtualDomain` with *params* migrates to. `%n` stands for the node."""
    if params.get("remoteuri"):
        return params["remoteuri"]
    local = re.fullmatch(r"(.*)://[^/:]*(:?\d*)/(.*)", params.get("hypervisor") or LOCAL_URI)
    if local is None:
        return ""

    scheme, port, path = local.groups()
    if transport := params.get("migration_transport"):
        scheme += f"+{transport}"
    host = "%n" + params.get("migration_network_suffix", "")
    if user := params.get("migration_user"):
        host = f"{user}@{host}"
    return f"{scheme}://{host}{port}/{path}"


def storage_and_network(node: MachineFacts, domain: GuestDomain) -> Iterator[Unmet]:
    """Require that the guest's files and bridges exist, and that libvirt does not autostart it."""
    name = domain.name
    if node.kind(f"/etc/libvirt/qemu/autostart/{name}.xml"):
        text = f"libvirt starts {name} at boot, but the guest must be started only by the cluster"
        yield Unmet(text, f"virsh autostart --disable {shlex.quote(name)}", is_policy=True)
    for file in domain.files:
        yield from _check_file(node, file)
    for bridge in domain.host_interfaces:
        yield from _check_bridge(node, bridge)
    if domain.has_volatile_tpm:
        text = (
            "libvirt deletes the guest's TPM state whenever the guest stops, unless "
            "persistent_state='yes' is set"
        )
        yield Unmet(text, is_policy=True)


def backing_chains(node: MachineFacts, domain: GuestDomain) -> Iterator[Unmet]:
    """Require the backing files that only the headers of the guest's images refer to."""
    for path in domain.images_with_implicit_chain:
        for _ in range(_CHAIN_MAX):
            name, image_format = node.backing_file(path)
            if not name or re.match("[^/]*:", name):  # such as nbd:// or json:
                break
            path = posixpath.join(posixpath.dirname(path), name)
            yield from _check_file(node, GuestFile("backing file", path))
            # A guest can write anything to the start of a raw image, even a qcow2 header.
            if image_format != "qcow2":
                break


def _check_file(node: MachineFacts, file: GuestFile) -> Iterator[Unmet]:
    description = f"the guest's {file.role} {file.path}"
    lacks = (needs.PATH, file.path)
    kind = node.kind(file.path)
    if not kind and not file.is_optional:
        yield Unmet(f"{description} does not exist", lacks=lacks)
    elif file.is_written and kind != "device" and node.mount_of(file.path) == "/":
        if file.role == "disk" and not kind:
            return
        # The guest would use a different copy on each host. For NVRAM that is only a risk, since
        # most guests boot with a fresh one.
        text = f"{description} is on the node's local disk, and is not shared"
        yield Unmet(text, lacks=lacks, is_policy=True, is_risk=file.role == "NVRAM")


def _check_bridge(node: MachineFacts, name: str) -> Iterator[Unmet]:
    if not node.interfaces():
        yield Unmet(
            "its bridges were not checked, because the ip command is not installed", is_unknown=True
        )
    elif node.interface_name(name) not in node.interfaces():
        yield Unmet(f"the guest's bridge {name} does not exist", lacks=(needs.INTERFACE, name))


def hypervisor(node: MachineFacts, domain: GuestDomain, uri: str) -> Iterator[Unmet]:
    """Require that libvirt at *uri* responds and supports the guest's machine, CPU and networks."""
    if not node.program("virsh"):
        fix = needs.install(node, "libvirt-daemon-system", red_hat="libvirt", suse="libvirt")
        yield from needs.program(node, "virsh", fix)
        return

    if (result := node.virsh(uri, "uri")).status:
        units = [name for name in _DAEMONS if node.unit(name).exists]
        fix = f"systemctl enable --now {units[0]}" if units else ""
        yield Unmet(f"libvirt is not responding ({_last_error(result)})", fix)
        return
    if not uri.startswith("qemu"):
        return

    if (result := node.virsh(uri, "domcapabilities", *domain.machine_options)).status:
        yield Unmet(f"libvirt cannot run this type of guest ({_last_error(result)})")
    elif domain.named_cpu:
        problem = "the host cannot provide the guest's CPU model"
        yield from _compare_cpu(node, uri, domain, domain.named_cpu, problem)

    # This parses the definition without defining a guest. Some valid definitions cannot be
    # converted, so only parser errors count.
    options = ("--format=qemu-argv", "--xml")
    result = node.virsh(uri, "domxml-to-native", *options, stdin=domain.without_console_password)
    if result.status and "XML error" in result.err:
        yield Unmet(f"libvirt rejects the guest's definition ({_last_error(result)})")

    kinds = (("network", "net", domain.networks), ("storage pool", "pool", domain.pools))
    for kind, prefix, names in kinds:
        for name in names:
            active = node.virsh(uri, f"{prefix}-list", "--name").out.splitlines()
            if name not in map(str.strip, active):
                fix = "\n".join(
                    f"virsh {prefix}-{verb} {shlex.quote(name)}" for verb in ("start", "autostart")
                )
                lacks = (needs.INTERFACE if prefix == "net" else needs.PATH, name)
                yield Unmet(f"the libvirt {kind} {name} is not active", fix, lacks=lacks)


def migration(
    node: MachineFacts, domain: GuestDomain, uri: str, remote_uri: str, peers: Iterable[str]
) -> Iterator[Unmet]:
    """Require that the guest can be live-migrated from *node* to each of *peers*.

    Failover works without live migration, so all problems are only risks.
    """
    if not remote_uri or not node.program("virsh"):
        return
    for peer in peers:
        target = remote_uri.replace("%n", peer)
        if (result := node.virsh(_without_prompts(target), "uri")).status:
            text = f"libvirt cannot log in to {peer} for a live migration ({_last_error(result)})"
            yield Unmet(text, f"virsh -c {shlex.quote(target)} list", is_risk=True)
        elif domain.copies_host_cpu and (cpu := _host_cpu(node, uri, domain)):
            problem = (
                f"live migration to {peer} would fail, because the guest uses CPU features that "
                f"{peer} lacks"
            )
            unmet = _compare_cpu(node, _without_prompts(target), domain, cpu, problem)
            yield from (need._replace(is_risk=True) for need in unmet)


def _without_prompts(uri: str) -> str:
    """Return *uri* as the agent uses it, so that ssh fails instead of asking for a password."""
    if "+ssh:" not in uri or "no_tty=" in uri:
        return uri
    return f"{uri}{'&' if '?' in uri else '?'}no_tty=1"


def _host_cpu(node: MachineFacts, uri: str, domain: GuestDomain) -> str:
    """Return the XML of the CPU that a guest with the host's model gets; empty if unknown."""
    capabilities = node.virsh(uri, "domcapabilities", *domain.machine_options).out
    mode = re.search(r"<mode name='host-model' supported='yes'>.*?</mode>", capabilities, re.S)
    return f"<domainCapabilities><cpu>{mode[0]}</cpu></domainCapabilities>" if mode else ""


def _compare_cpu(
    node: MachineFacts, uri: str, domain: GuestDomain, cpu: str, problem: str
) -> Iterator[Unmet]:
    arguments = ("hypervisor-cpu-compare", "--error", *domain.machine_options)
    result = node.virsh(uri, *arguments, stdin=cpu)
    if result.status and re.search("incompatible|Unknown CPU", result.err, re.IGNORECASE):
        yield Unmet(f"{problem} ({_last_error(result)})")
    elif result.status:
        yield Unmet(f"its CPU model cannot be checked ({_last_error(result)})", is_unknown=True)


def _last_error(result: QueryOutput) -> str:
    """Return virsh's most specific message, which is its last."""
    lines = [line.removeprefix("error: ").strip() for line in result.err.splitlines()]
    return next(filter(None, reversed(lines)), f"virsh exited with {result.status}")


def _check_guest(check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    """Check that the guest of `ocf:pcsx:vm` or `VirtualDomain` can start and be migrated."""
    config = params.get("config", "")
    remote_uri = params.get("remoteuri") or REMOTE_URI
    if check.agent == VIRTUAL_DOMAIN:
        remote_uri = virtual_domain_remote_uri(params)
        if missing := list(needs.path(node, config, "file")):
            yield from missing
            return

    try:
        if check.agent == VIRTUAL_DOMAIN:
            domain = read_domain(node, config)
        else:
            domain = GuestDomain(params.get("definition", ""))
    except ValueError as error:
        yield Unmet(f"the guest's definition is invalid ({error})")
        return

    yield from needs.as_risks(storage_and_network(node, domain))
    yield from backing_chains(node, domain)
    uri = params.get("hypervisor") or LOCAL_URI
    yield from hypervisor(node, domain, uri)
    yield from migration(node, domain, uri, remote_uri, check.peers)


CHECKS: Final = ServiceChecks(needs={agent.name: _check_guest for agent in SERVICE.agents})
