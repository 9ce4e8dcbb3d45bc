"""Check that a node could mount a file system, and has nothing else on its mount point."""

from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    Params,
    ServiceChecks,
)
from pcsx.readiness.start_checks import StartCheck
from pcsx.values import parse_bool

_SINGLE_HOST_FILE_SYSTEMS: Final = ("ext3", "ext4", "xfs", "jfs", "reiserfs")
_NETWORK_FILE_SYSTEMS: Final = ("nfs", "nfs4", "cifs", "glusterfs", "ceph", "lustre", "efs")
_SOURCELESS_FILE_SYSTEMS: Final = ("tmpfs", "overlay", "overlayfs")


def check_file_system(check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    source = params.get("device", "")
    fstype = params.get("fstype", "")
    directory = params.get("directory", "")
    options = params.get("options", "").split(",")

    # The agent refuses this only when it starts, not in `validate-all`.
    is_forced = parse_bool(params.get("force_clones", ""))
    if check.is_clone and fstype in _SINGLE_HOST_FILE_SYSTEMS and not is_forced:
        yield Unmet(f"{fstype} is not a cluster file system, so it cannot be cloned", is_fatal=True)

    if fstype in _NETWORK_FILE_SYSTEMS:
        yield from needs.network_source(node, source, fstype)
    elif tag := needs.device_tag(source):
        yield from needs.tagged_device(node, tag, fstype)
    elif source.startswith("/dev/") and fstype != "none" and not {"bind", "loop"} & {*options}:
        # A device from another storage resource, such as a DRBD secondary, must not be opened.
        yield from needs.block_device(node, source, fstype, may_open=not check.storage)
    elif source.startswith("/") and fstype not in _SOURCELESS_FILE_SYSTEMS:
        if not node.kind(source):
            yield Unmet(f"its source {source} does not exist", lacks=(needs.PATH, source))
    elif fstype not in _SOURCELESS_FILE_SYSTEMS:
        yield Unmet(f"mounting its source {source} was not tested", is_unknown=True)
    yield from needs.file_system_support(node, fstype)

    is_file_bind = "bind" in options and node.kind(source) != "directory"
    if directory.startswith("/") and not is_file_bind:
        yield from needs.mount_point(node, directory)
    if directory and not check.is_clone:
        yield from needs.as_risks(needs.not_in_fstab(node, directory))


def check_mounted_device(check: StartCheck, node: MachineFacts) -> Iterator[Unmet]:
    """Require that nothing else is mounted where a file system resource mounts its device.

    The agent takes any mount there for its own, so the service would start with the wrong data.
    """
    if check.agent[2] != "Filesystem" or "machine" in check.skipped:
        return
    params = dict(check.params)
    device = params.get("device", "")
    directory = params.get("directory", "")
    if {"bind", "loop"} & {*params.get("options", "").split(",")}:
        return
    if tag := needs.device_tag(device):
        device = node.query("tagged-device", tag).out.strip()
    if directory.startswith("/") and (device.startswith("/dev/") or node.kind(device) == "device"):
        yield from needs.no_other_mount(node, directory, device)


_AGENT: Final = "ocf:heartbeat:Filesystem"
CHECKS: Final = ServiceChecks(
    needs={_AGENT: check_file_system}, portable=(_AGENT,), every_round=check_mounted_device
)
