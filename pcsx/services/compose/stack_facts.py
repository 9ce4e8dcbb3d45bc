"""Ask a node about a Compose stack, and tell the stack's configuration from its data."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from posixpath import normpath
from typing import Final

from pcsx.errors import Failed
from pcsx.readiness.machine import data_files, needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.compose.config import PARAMETERS
from pcsx.services.compose.config_stack import Stack, StackFault, StackInspection, StackMount
from pcsx.text.typed_json import decode

_NODES_OWN: Final = re.compile(
    r"/(etc(/(localtime|timezone|hostname|hosts|resolv\.conf|machine-id|os-release|passwd|group))?"
    r"|home|var|var/lib)?"
    r"|/(bin|boot|dev|lib|lib64|proc|run|sbin|sys|tmp|usr(?!/local/.)|etc/ssl/certs"
    r"|var/(run|lock|log|tmp|cache|lib/(docker|containers)))(/.*)?"
)
"""Containers mount these to reach the node that they run on, so they are not meant to follow."""


def inspect_stack(
    node: MachineFacts, params: Mapping[str, str], *, measures: bool = False
) -> StackInspection:
    """Return how *node* sees the stack with these *params*, or raise a `PcsxError`."""
    request = {name: params[name] for name in PARAMETERS if params.get(name)}
    if measures:
        request["query"] = "measure"

    try:
        return decode(StackInspection, node.inspect("compose", json.dumps(request)))
    except ValueError:
        raise Failed("its description of the stack has an unknown format") from None


def describe_fault(fault: StackFault, node: MachineFacts) -> Unmet:
    """Return the requirement that *node* does not meet."""
    match fault.kind:
        case "not-installed":
            fix = needs.install(node, fault.subject)
            return Unmet(fault.text, fix)
        case "missing-file":
            return Unmet(fault.text, lacks=(needs.PATH, fault.subject))
        case "no-answer":
            return Unmet(fault.text, is_unknown=True)
        case _:
            return Unmet(fault.text)


def is_nodes_own(path: str) -> bool:
    """Return whether *path* belongs to the machine, such as Docker's socket or the time zone."""
    return bool(_NODES_OWN.fullmatch(normpath(path)))


def list_config_mounts(stack: Stack, node: MachineFacts) -> list[str]:
    """Return the bind mounts that an administrator has to put on every node."""
    written = list_data_mounts(stack, node)
    return sorted(
        {
            mount.source
            for mount in _list_bind_mounts(stack)
            if not any(needs.is_within(mount.source, path) for path in written)
        }
    )


def list_data_mounts(stack: Stack, node: MachineFacts) -> list[str]:
    """Return the bind mounts in which the stack may keep data."""
    return sorted(
        {
            mount.source
            for mount in _list_bind_mounts(stack)
            if mount.is_writable and not _is_config_file(mount, node)
        }
    )


def list_anonymous_volumes(stack: Stack, inspection: StackInspection) -> Iterator[tuple[str, str]]:
    """Yield the service and the path of each volume without a name, also those of its image."""
    for service in stack.services:
        paths = {mount.target for mount in service.mounts if mount.kind == "anonymous"}
        if image := inspection.images.get(service.image):
            paths |= {*image.volumes} - {mount.target for mount in service.mounts}
        for path in sorted(paths):
            yield service.name, path


def _list_bind_mounts(stack: Stack) -> list[StackMount]:
    mounts = (mount for service in stack.services for mount in service.mounts)
    return [mount for mount in mounts if mount.kind == "bind" and not is_nodes_own(mount.source)]


def _is_config_file(mount: StackMount, node: MachineFacts) -> bool:
    """Most files omit `:ro` where they mount their configuration."""
    kind = node.kind(mount.source)
    if kind == "file":
        return data_files.looks_installed(mount.source) or mount.target.startswith("/etc/")
    return not kind and bool(re.search(r"(\.(conf|cfg|ini|toml|ya?ml|sh|sql)|file)$", mount.source))
