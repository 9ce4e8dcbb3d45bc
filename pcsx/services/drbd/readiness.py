"""Check a node for DRBD: the resource must be configured, and have fence handlers.

Each check yields an `Unmet` for every requirement that the node does not meet.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple
from xml.etree import ElementTree

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    ServiceChecks,
    check_settings,
)
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.drbd.database_unit import unmet_on_mirror


class DrbdResource(NamedTuple):
    """A resource in DRBD's configuration. Its *options* include the common ones."""

    file: str
    devices: dict[str, list[str]]
    """The device paths on each host, by lowercase host name."""
    options: dict[str, str]


def read_resource(node: MachineFacts, name: str) -> DrbdResource | None:
    """Return the resource *name*, or None if the node's DRBD does not know it."""
    output = node.query("drbd-configuration")
    # drbdadm does not escape the commands of handlers.
    text = re.sub(r'value="[^"]*"', lambda match: re.sub("[<>&]", " ", match[0]), output.out)
    try:
        config = ElementTree.fromstring(text)
    except ElementTree.ParseError:
        return None

    for resource in config.iterfind("resource"):
        if resource.get("name") == name:
            devices = {
                host.get("name", "").lower(): [
                    f"/dev/drbd{device.get('minor')}" for device in host.iter("device")
                ]
                for host in resource.iterfind("host[@name]")
            }
            option_elements = (*config.iterfind("common//option"), *resource.iter("option"))
            options = {
                option.get("name", ""): option.get("value", "") for option in option_elements
            }
            return DrbdResource(
                resource.get("conf-file-line", "").partition(":")[0], devices, options
            )
    return None


def unmet_by_resource(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    """Yield what *node* lacks for a resource of the agent `ocf:linbit:drbd`.

    The disk is not read: that opens it exclusively, and a start at the same time would fail.
    """
    name = params.get("drbd_resource", "")
    yield from needs.not_enabled(node, "drbd")
    if params.get("drbdconf", "/etc/drbd.conf") != "/etc/drbd.conf":
        yield Unmet("its configuration was not checked, because drbdconf is set", is_unknown=True)
    elif missing := list(configuration(node, name)):
        yield from missing
    elif mirror := read_resource(node, name):
        yield from (unmet._replace(is_policy=True) for unmet in fence_handlers(mirror, node))
        if (protocol := mirror.options.get("protocol", "C").upper()) != "C":
            text = (
                f"{name} uses protocol {protocol}, not C, so a failover can lose committed writes"
            )
            yield Unmet(text, is_risk=True)


def configuration(node: MachineFacts, name: str) -> Iterator[Unmet]:
    """Require DRBD's programs, and the resource *name* with this node as one of its hosts."""
    if not node.program("drbdadm"):
        yield from needs.program(node, "drbdadm", needs.install(node, "drbd-utils"))
    elif (mirror := read_resource(node, name)) is None:
        output = node.query("drbd-configuration")
        is_invalid = output.status and "no resources defined" not in output.err
        why = " ".join(output.err.split()) if is_invalid else f"write /etc/drbd.d/{name}.res"
        yield Unmet(f"the DRBD resource {name} is not configured: {why}")
    elif mirror.devices and node.name.lower() not in mirror.devices:
        hosts = " and ".join(mirror.devices)
        text = (
            f"{mirror.file} lists the hosts {hosts}, but the host names must match the cluster's "
            "node names"
        )
        yield Unmet(text, is_policy=True)  # DRBD still starts if the machine's host name is listed


def fence_handlers(mirror: DrbdResource, node: MachineFacts) -> Iterator[Unmet]:
    """Require DRBD 9's quorum, or the handlers that keep a node with stale data from being
    promoted.
    """
    if mirror.options.get("quorum", "off") != "off":
        return

    is_drbd9 = "DRBD_KERNEL_VERSION_CODE=0x09" in node.query("drbd-version").out
    section, suffix = ("net", ".9.sh") if is_drbd9 else ("disk", ".sh")
    unfence_handler = "unfence-peer" if is_drbd9 else "after-resync-target"
    fence = f"crm-fence-peer{suffix}"
    unfence = f"crm-unfence-peer{suffix}"
    # With floating peers, the handler may not know whom to wait for, and sleeps the whole timeout.
    timeout = " --timeout 86400" if mirror.devices else ""
    handlers = {
        fence: f'fence-peer "/usr/lib/drbd/{fence}{timeout}";',
        unfence: f"{unfence_handler} /usr/lib/drbd/{unfence};",
    }

    is_fencing = mirror.options.get("fencing", "dont-care") != "dont-care"
    missing_sections = [] if is_fencing else [f"{section} {{ fencing resource-and-stonith; }}"]
    configured = " ".join(mirror.options.values())
    if missing_handlers := [line for script, line in handlers.items() if script not in configured]:
        missing_sections.append(f"handlers {{ {' '.join(missing_handlers)} }}")

    if missing_sections:
        yield Unmet(
            "a node with stale data could be promoted if the replication link fails; add the "
            f"following to the resource in {mirror.file}: {' '.join(missing_sections)}"
        )
    elif timeout and _gives_up_early(mirror):
        text = (
            "writes stay suspended if fencing the other node takes more than 90 s; add"
            f"{timeout} to the fence-peer handler of the resource in {mirror.file}"
        )
        yield Unmet(text, is_risk=True)

    if not node.kind("/usr/sbin/cibadmin"):
        yield Unmet("DRBD's fence handler cannot find cibadmin", "pcsx compat install")


def _gives_up_early(mirror: DrbdResource) -> bool:
    """Return whether writes wait for a fence handler that has only its default timeout."""
    has_timeout = re.search(r"\s(-t|--timeout)[\s=]", mirror.options.get("fence-peer", ""))
    return mirror.options.get("fencing") == "resource-and-stonith" and not has_timeout


def _check_unit_data(check: StartCheck, unit: str, node: MachineFacts) -> Iterator[Unmet]:
    # The unit would start, but with other data. That is worse than a start that fails.
    if check.storage:
        yield from unmet_on_mirror(node, unit.removesuffix(".service"), check.mounts)


CHECKS: Final = ServiceChecks(
    needs={"ocf:linbit:drbd": check_settings(unmet_by_resource)}, every_unit=_check_unit_data
)
