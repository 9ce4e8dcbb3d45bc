"""Checks that several recipes make on a node. Each yields what is unmet, with its cure."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from pcsx.pe.reserve.machine.facts import DEBIAN, RED_HAT, SUSE, MachineFacts

_INSTALL: Final = {DEBIAN: "apt install", RED_HAT: "dnf install", SUSE: "zypper install"}


class Unmet(NamedTuple):
    """A need that a node does not meet. Nodes with the same *text* are reported together.

    *cure* has commands for that node, one a line. A *risk* is a warning, and refuses nothing.
    """

    text: str
    cure: str = ""
    is_risk: bool = False


def install(node: MachineFacts, package: str, *, red_hat: str = "", suse: str = "") -> str:
    """Return the command that installs Debian's *package*, which others may name otherwise."""
    name = {RED_HAT: red_hat, SUSE: suse}.get(node.distribution) or package
    return f"{_INSTALL[node.distribution]} {name}" if node.distribution else ""


def is_within(path: str, directory: str) -> bool:
    """Return whether *path* is *directory* or lies below it, by their names alone."""
    return PurePosixPath(path).is_relative_to(directory)


def program(node: MachineFacts, name: str, cure: str) -> Iterator[Unmet]:
    """Need the program *name*."""
    if not node.program(name):
        yield Unmet(f"the program {name} is not installed", cure)


def path(node: MachineFacts, name: str, kind: str, cure: str = "") -> Iterator[Unmet]:
    """Need *name* to be a `file`, a `directory` or a `device`."""
    if not node.kind(name):
        yield Unmet(f"the {kind} {name} does not exist", cure)
    elif node.kind(name) != kind:
        yield Unmet(f"{name} is not a {kind}")


def left_to_cluster(node: MachineFacts, *units: str) -> Iterator[Unmet]:
    """Need that systemd neither runs *units* now nor starts them at boot."""
    for name in units:
        unit = node.unit(name)
        if unit.is_enabled or unit.is_active:
            state = "starts at boot" if unit.is_enabled else "is running"
            text = f"the unit {name} {state}, but only the cluster may start the service"
            yield Unmet(text, f"systemctl disable --now {name}")


def is_loopback(host: str) -> bool:
    """Return whether no other machine reaches the address or name *host*."""
    return host.startswith("127.") or host in ("::1", "localhost")


def names_resolve(node: MachineFacts, names: Iterable[str]) -> Iterator[Unmet]:
    """Need an address for each other node of *names*, because the service connects by name."""
    for name in names:
        if name.lower() != node.name.lower():
            output = node.query("host", name)
            found = [line.split()[0] for line in output.out.splitlines() if line.strip()]
            if output.status != 127 and all(map(is_loopback, found)):
                yield Unmet(f"the name {name} has no address; add that node to /etc/hosts or DNS")


def address(node: MachineFacts, ip: str, nic: str = "") -> Iterator[Unmet]:
    """Need an interface that can take the address *ip*, which is not the node's own."""
    try:
        wanted = ipaddress.ip_address(ip)
    except ValueError:
        yield Unmet(f"{ip} is not an IP address")
        return
    if not (links := node.interfaces()):
        yield from program(node, "ip", install(node, "iproute2", red_hat="iproute"))
        return
    near = [
        own.ip
        for addresses in links.values()
        for own in addresses
        if wanted in ipaddress.ip_network((own.ip, own.prefix), strict=False)
    ]
    if nic and nic not in links:
        yield Unmet(f"the interface {nic} does not exist; there are {', '.join(links)}")
    elif not nic and not near:
        yield Unmet(f"no interface is in the network of {ip}")
    elif near == [wanted] and not nic:
        yield Unmet(f"{ip} is the node's own address; the service needs a free one")


def port_at(ip: str, listener: str) -> str:
    """Return the port of a server's `[ADDRESS:]PORT` if it also answers at *ip*, or else ""."""
    match = re.fullmatch(r"(?:\[?(.*?)\]?:)?(\d+)", listener)
    everywhere = ("::",) if ":" in ip else ("", "*", "0.0.0.0")
    return match[2] if match and (match[1] or "") in (*everywhere, ip) else ""


def file_system(node: MachineFacts, device: str, directory: str, fstype: str) -> Iterator[Unmet]:
    """Need a file system of *fstype* on *device*, which only the cluster mounts at *directory*.

    Only a *device* below /dev is examined, as others may be remote or a label.
    """
    if device.startswith("/dev/"):
        yield from path(node, device, "device")
    if node.kind(device) == "device" and (output := node.query("file-system", device)).status < 127:
        found = dict(line.partition("=")[::2] for line in output.out.splitlines())
        if found.get("TYPE", fstype) != fstype:
            yield Unmet(f"{device} has the type {found['TYPE']}, not {fstype}")
        elif "TYPE" not in found and not output.err:  # a passive mirror cannot be read
            yield Unmet(f"{device} has no file system; make it once, on one node (mkfs.{fstype})")
    yield from not_mounted(node, directory)


def not_mounted(node: MachineFacts, directory: str) -> Iterator[Unmet]:
    """Need that nothing is mounted at *directory*, now or at boot."""
    real = node.real_path(directory)
    if node.mount_of(directory) == real:
        yield Unmet(f"{directory} is mounted, but only the cluster may mount it", f"umount {real}")
    for words in map(str.split, node.lines("/etc/fstab")):
        is_there = len(words) > 1 and words[1].rstrip("/") in (directory.rstrip("/"), real)
        if is_there and "noauto" not in ",".join(words[3:4]).split(","):
            yield Unmet(f"/etc/fstab mounts {directory} at boot; remove that line")
