"""Basic checks of a node's programs, files, units and network, for recipes and failover readiness.

Each function is named after what it requires, as in `needs.program(node, ...)`. It yields an
`Unmet` for every requirement that the node does not meet.

`node.query` runs a command on the node. Its status is 127 if the program is not installed.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from pcsx.common.start_guards import guard_path
from pcsx.common.unit_names import unit_of
from pcsx.readiness.machine.facts import DEBIAN, RED_HAT, SUSE, InterfaceAddress, MachineFacts
from pcsx.text.mount_table import parse_mounts

_INSTALL_COMMANDS: Final = {DEBIAN: "apt install", RED_HAT: "dnf install", SUSE: "zypper install"}

PATH: Final = "path"
INTERFACE: Final = "interface"
ADDRESS: Final = "address"


class Unmet(NamedTuple):
    """A requirement that a node does not meet. Nodes with the same *text* are reported together.

    *fix* holds the commands to run on that node, one per line. If *is_risk* is set, this is only a
    warning.
    """

    text: str
    fix: str = ""
    is_risk: bool = False
    lacks: tuple[str, str] | None = None
    """The `PATH`, `INTERFACE` or `ADDRESS` that is missing, which another resource may provide."""
    is_policy: bool = False
    """Whether the service would start anyway. A recipe then refuses, but the status only warns."""
    is_unknown: bool = False
    """Whether the requirement could not be checked. Only checks of agents and units set this."""
    dead_interface: str = ""
    """The interface that is down or has no carrier."""
    is_fatal: bool = False
    """Whether the failed start would stop the resource on all nodes."""


def as_risks(unmet_needs: Iterable[Unmet]) -> Iterator[Unmet]:
    """Downgrade the policy violations in *unmet_needs* to warnings, for an existing service."""
    return (unmet._replace(is_risk=True) if unmet.is_policy else unmet for unmet in unmet_needs)


def install(node: MachineFacts, package: str, *, red_hat: str = "", suse: str = "") -> str:
    """Return the command that installs the Debian *package*, or its Red Hat or SUSE equivalent."""
    name = {RED_HAT: red_hat, SUSE: suse}.get(node.distribution) or package
    return f"{_INSTALL_COMMANDS[node.distribution]} {name}" if node.distribution else ""


def is_within(path: str, directory: str) -> bool:
    """Return whether *path* is *directory* or is inside it. Symbolic links are not resolved."""
    return PurePosixPath(path).is_relative_to(directory)


def program(node: MachineFacts, name: str, fix: str) -> Iterator[Unmet]:
    """Require the program *name*."""
    if not node.program(name):
        yield Unmet(f"the program {name} is not installed", fix)


def path(node: MachineFacts, name: str, kind: str, fix: str = "") -> Iterator[Unmet]:
    """Require *name* to be a `file`, a `directory` or a `device`."""
    if not node.kind(name):
        yield Unmet(f"the {kind} {name} does not exist", fix, lacks=(PATH, name))
    elif node.kind(name) != kind:
        yield Unmet(f"{name} is not a {kind}")


def process(
    node: MachineFacts, programs: Iterable[str], user: str, directory: str
) -> Iterator[Unmet]:
    """Require the *programs* that systemd is to run, and their *user* and *directory*, if any."""
    for name in programs:
        if not node.program(name):
            yield Unmet(f"its program {name} is missing or not executable", lacks=(PATH, name))
    # getent exits with 2 if it does not find the user.
    if user and not user.isdigit() and node.query("user", user).status == 2:
        yield Unmet(f"its user {user} does not exist")
    if directory.startswith("/"):
        yield from path(node, directory, "directory")


def not_enabled(node: MachineFacts, *units: str) -> Iterator[Unmet]:
    """Require that systemd does not start *units* at boot."""
    for name in units:
        if node.unit(name).is_enabled and not node.kind(guard_path(unit_of(name))):
            yield _unit_conflict(name, "starts at boot")


def not_running(node: MachineFacts, unit: str) -> Iterator[Unmet]:
    """Require that systemd is not running *unit*."""
    if node.unit(unit).is_active:
        yield _unit_conflict(unit, "is running")


def left_to_cluster(node: MachineFacts, *units: str) -> Iterator[Unmet]:
    """Require that systemd neither runs *units* now nor starts them at boot."""
    for name in units:
        yield from [*not_enabled(node, name)] or not_running(node, name)


def _unit_conflict(unit: str, state: str) -> Unmet:
    text = f"the unit {unit} {state}, but the service must be started only by the cluster"
    return Unmet(text, f"systemctl disable --now {unit}", is_policy=True)


def is_loopback(host: str) -> bool:
    """Return whether *host* is a loopback address or name."""
    return host.startswith("127.") or host in ("::1", "localhost")


def names_resolve(node: MachineFacts, names: Iterable[str]) -> Iterator[Unmet]:
    """Require that the other nodes' *names* resolve to more than loopback addresses."""
    for name in names:
        if name.lower() != node.name.lower():
            output = node.query("host", name)
            addresses = [line.split()[0] for line in output.out.splitlines() if line.strip()]
            if output.status != 127 and all(map(is_loopback, addresses)):
                yield Unmet(f"the name {name} does not resolve; add that node to /etc/hosts or DNS")


def address(node: MachineFacts, ip: str, nic: str = "") -> Iterator[Unmet]:
    """Require an interface that can carry the virtual IP *ip*, which must not be the node's own.

    Unlike `interface`, this does not check that the link is up.
    """
    try:
        virtual_ip = ip_address(ip)
    except ValueError:
        yield Unmet(f"{ip} is not an IP address")
        return
    if not (links := node.interfaces()):
        yield from program(node, "ip", install(node, "iproute2", red_hat="iproute"))
        return
    subnet_addresses = [own.ip for own in _addresses_in_subnet(node, virtual_ip)]
    if nic and nic not in links:
        yield from interface(node, ip, nic)
    elif not nic and not subnet_addresses:
        choices = "specify nic=, or on rented machines via="
        yield Unmet(f"no interface is in the same subnet as {ip} ({choices})")
    elif subnet_addresses == [virtual_ip] and not nic:
        yield Unmet(f"{ip} is the node's own address; the service needs an unused address")


def _addresses_in_subnet(
    node: MachineFacts, ip: IPv4Address | IPv6Address
) -> list[InterfaceAddress]:
    """Return the node's addresses that are in the same subnet as *ip*."""
    addresses = (own for addresses in node.interfaces().values() for own in addresses)
    return [own for own in addresses if ip in ip_network((own.ip, own.prefix), strict=False)]


def interface(node: MachineFacts, ip: str, nic: str = "") -> Iterator[Unmet]:
    """Require that the interface *nic*, or else the one in the subnet of *ip*, is connected."""
    links = node.interfaces()
    nic = node.interface_name(nic.partition(":")[0])
    if not links:
        yield Unmet(
            "its interface was not checked, because the ip command is not installed",
            is_unknown=True,
        )
        return

    with suppress(ValueError):  # the agent itself reports an invalid address or a missing route
        nic = nic or next((own.interface for own in _addresses_in_subnet(node, ip_address(ip))), "")

    if nic and nic not in links:
        text = f"the interface {nic} does not exist; the available ones are {', '.join(links)}"
        yield Unmet(text, lacks=(INTERFACE, nic))
    elif nic and "NO-CARRIER" in node.interface_flags(nic):
        # The agent would add the address, but clients could not reach it.
        yield Unmet(
            f"the interface {nic} has no carrier", lacks=(INTERFACE, nic), dead_interface=nic
        )
    elif nic and "UP" not in node.interface_flags(nic):
        text = f"the interface {nic} is down, so its link state is unknown"
        yield Unmet(text, is_unknown=True, dead_interface=nic)
    elif nic and ":" in ip and node.lines(f"/proc/sys/net/ipv6/conf/{nic}/disable_ipv6") == ["1"]:
        yield Unmet(f"IPv6 is disabled on {nic}")


def free_port(node: MachineFacts, address: str, port: int) -> Iterator[Unmet]:
    """Require that a server can listen on the TCP *port* of *address*."""
    state = node.port(address, port)
    if state == "no-address":
        yield Unmet(
            f"it listens on {address}, which is not assigned to this node", lacks=(ADDRESS, address)
        )
        # A server bound to the wildcard address would conflict once the address moves here. Detect
        # it by testing the port on a loopback address that nothing else is likely to use.
        state = node.port("::1" if ":" in address else "127.83.0.1", port)
    if state == "taken":
        yield Unmet(f"port {port} is in use by another program; run ss -ltnp to find out which")


def port_at(ip: str, listener: str) -> str:
    """Return the port of *listener* (`[ADDRESS:]PORT`) if it accepts connections at *ip*, or ""."""
    match = re.fullmatch(r"(?:\[?(.*?)\]?:)?(\d+)", listener)
    wildcards = ("::",) if ":" in ip else ("", "*", "0.0.0.0")
    return match[2] if match and (match[1] or "") in (*wildcards, ip) else ""


def file_system(node: MachineFacts, device: str, directory: str, fstype: str) -> Iterator[Unmet]:
    """Require a file system of *fstype* on *device*, which only the cluster mounts at *directory*.

    Only a local block device is examined, since *device* can also be a remote share or a label.
    """
    if device.startswith("/dev/") or node.kind(device) == "device":
        yield from block_device(node, device, fstype)
    yield from not_mounted(node, directory)


def block_device(
    node: MachineFacts, device: str, fstype: str, *, may_open: bool = True
) -> Iterator[Unmet]:
    """Require the *device*, with a file system of *fstype* if that is not empty."""
    yield from path(node, device, "device")
    if node.kind(device) != "device" or not may_open:
        return
    if (output := node.query("file-system", device)).status < 127:
        properties = dict(line.partition("=")[::2] for line in output.out.splitlines())
        actual = properties.get("TYPE", fstype)
        lacks = (PATH, device)
        # The ext4 driver also mounts ext2 and ext3.
        if fstype not in ("", "auto", actual) and (fstype, actual[:3]) != ("ext4", "ext"):
            yield Unmet(f"{device} has a file system of type {actual}, not {fstype}", lacks=lacks)
        elif "TYPE" not in properties and not output.err:  # an error may only mean a DRBD secondary
            text = f"{device} does not contain a file system; run mkfs.{fstype} on one node only"
            yield Unmet(text, lacks=lacks)


def tagged_device(node: MachineFacts, tag: str, fstype: str) -> Iterator[Unmet]:
    """Require the device with *tag*, such as `LABEL=data`."""
    output = node.query("tagged-device", tag)
    if output.status == 127:
        yield Unmet(f"{tag} was not looked up, because findfs is not available", is_unknown=True)
    elif output.status:
        tag_parts = tag.partition("=")
        link = f"/dev/disk/by-{tag_parts[0].lower()}/{tag_parts[2]}"
        yield Unmet(f"no device matches {tag}", lacks=(PATH, link))
    else:
        yield from block_device(node, output.out.strip(), fstype)


def network_source(node: MachineFacts, source: str, fstype: str) -> Iterator[Unmet]:
    """Require the client for a network file system, and an address for the server of *source*."""
    if fstype in ("nfs", "nfs4"):
        yield from program(node, "mount.nfs", install(node, "nfs-common", red_hat="nfs-utils"))
    server = re.match(r"(?://)?([A-Za-z][\w.-]*)[:/]", source)
    # getent exits with 2 if it does not find the name.
    if server and fstype != "efs" and node.query("host", server[1]).status == 2:
        yield Unmet(f"the server name {server[1]} does not resolve")
    yield Unmet(f"mounting its source {source} was not tested", is_unknown=True)


def file_system_support(node: MachineFacts, fstype: str) -> Iterator[Unmet]:
    """Require a driver for *fstype* in the running kernel. An upgrade may have removed it."""
    if not re.fullmatch(r"\w+", fstype) or fstype in ("none", "auto", "glusterfs", "efs", "rozofs"):
        return
    if node.program(f"mount.{fstype}") and not fstype.startswith("nfs"):
        return  # the mount helper may use FUSE
    if all(line.split()[-1] != fstype for line in node.lines("/proc/filesystems")) and all(
        node.query("module", name).status for name in (f"fs-{fstype}", fstype)
    ):
        yield Unmet(f"the running kernel does not support {fstype}")


def mount_point(node: MachineFacts, directory: str) -> Iterator[Unmet]:
    """Require that *directory* is a directory, or that `mkdir -p` can create it."""
    lacks = (PATH, directory)
    for part in (PurePosixPath(directory), *PurePosixPath(directory).parents):
        if kind := node.kind(str(part)):
            if kind != "directory":
                yield Unmet(f"{part} is not a directory", lacks=lacks)
            return
        target = node.real_path(str(part))
        if target != str(PurePosixPath(node.real_path(str(part.parent)), part.name)):
            yield Unmet(f"{part} is a link to {target}, which does not exist", lacks=lacks)
            return


def not_mounted(node: MachineFacts, directory: str) -> Iterator[Unmet]:
    """Require that nothing is mounted at *directory*, now or at boot."""
    real = node.real_path(directory)
    if node.mount_of(directory) == real:
        yield Unmet(
            f"{directory} is already mounted, but must be mounted only by the cluster",
            f"umount {real}",
        )
    yield from not_in_fstab(node, directory)


def no_other_mount(node: MachineFacts, directory: str, device: str) -> Iterator[Unmet]:
    """Require that whatever is mounted at *directory* is the file system on *device*."""
    real = node.real_path(directory)
    if node.mount_of(directory) != real:
        return
    mounts = parse_mounts(node.lines("/proc/self/mounts"))
    sources = [mount.source for mount in mounts if mount.point == real]
    if not sources or node.real_path(sources[-1]) == node.real_path(device):
        return
    # With multipath or Btrfs, several devices lead to the same file system.
    is_device = node.kind(sources[-1]) == "device"
    if is_device and _file_system_uuids(node, sources[-1]) & _file_system_uuids(node, device):
        return
    yield Unmet(f"{sources[-1]} is mounted at {directory} instead of {device}", f"umount {real}")


def _file_system_uuids(node: MachineFacts, device: str) -> set[str]:
    return {*re.findall(r"^UUID=(.+)", node.query("file-system", device).out, re.MULTILINE)}


def not_in_fstab(node: MachineFacts, directory: str) -> Iterator[Unmet]:
    """Require that nothing is mounted at *directory* at boot."""
    real = node.real_path(directory)
    for columns in map(str.split, node.lines("/etc/fstab")):
        is_same_mount_point = len(columns) > 1 and columns[1].rstrip("/") in (
            directory.rstrip("/"),
            real,
        )
        if is_same_mount_point and "noauto" not in ",".join(columns[3:4]).split(","):
            yield Unmet(f"/etc/fstab mounts {directory} at boot; remove that line", is_policy=True)


def device_tag(source: str) -> str:
    """Return `UUID=...` or `LABEL=...` if *source* specifies a device that way, or else ""."""
    tag = re.fullmatch(r"(?:-([UL])|--(uuid|label)[= ]|(UUID|LABEL)=)\s*(.+)", source)
    if tag is None:
        return ""
    return f"{'UUID' if (tag[1] or tag[2] or tag[3])[0] in 'Uu' else 'LABEL'}={tag[4]}"
