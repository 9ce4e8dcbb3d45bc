"""The parameters of one call of the agent, its time limit, and its exit codes."""

import os
import re
import shlex
import time
from typing import Final

from pcsx.services.ocf.call import (
    NOT_CONFIGURED,
    ActionFailed,
    get_parameter,
)

LOCAL_QEMU: Final = r"qemu(\+unix)?:///system(\?.*)?"
"""The connections whose guests are processes of this host, which the agent needs as evidence."""
REMOTE_URI: Final = "qemu+ssh://%n/system"
_ENCRYPTED_URI: Final = r"qemu(\+(ssh|libssh2?|tls))?://"
_NEED_OWN_CONNECTION: Final = ("--migrateuri", "--parallel", "--postcopy")
_UUID: Final = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"


def meta(name: str) -> str:
    """Return the value of a meta attribute of the resource or the operation."""
    return get_parameter(f"CRM_meta_{name}")


def is_true(text: str) -> bool:
    """Return whether *text* is one of the cluster's spellings of true."""
    return text.lower() in ("true", "yes", "y", "on", "1")


def _add_tunnel(options: list[str]) -> list[str]:
    """Return *options* with those that send the guest's memory through libvirt's connection."""
    conflicts = [word for word in options if word.partition("=")[0] in _NEED_OWN_CONNECTION]
    if not re.match(_ENCRYPTED_URI, get_parameter("remoteuri", REMOTE_URI)):
        conflicts.append("a remoteuri without SSH or TLS")

    if conflicts:
        raise ActionFailed(
            f"an encrypted migration cannot use {conflicts[0]}; add --tls to migrate_options, or "
            "set encryption=none",
            NOT_CONFIGURED,
        )
    return [*(word for word in ("--p2p", "--tunnelled") if word not in options), *options]


class GuestParameters:
    """The parameters of the resource and the operation."""

    def __init__(self) -> None:
        self.resource = os.environ.get("OCF_RESOURCE_INSTANCE", "vm").partition(":")[0]
        self.uuid = get_parameter("uuid").lower()
        self.definition = get_parameter("definition")
        self.hypervisor = get_parameter("hypervisor", "qemu:///system")
        self.shutdown_mode = get_parameter("shutdown_mode")
        self.downtime_ms = get_parameter("migration_downtime", "0")
        self.timeout_s = int(meta("timeout")) / 1000 if meta("timeout").isdecimal() else 90.0
        self._deadline = time.monotonic() + self.timeout_s

    @property
    def has_valid_uuid(self) -> bool:
        """Return whether `uuid` can identify a guest."""
        return re.fullmatch(_UUID, self.uuid) is not None

    @property
    def remaining_s(self) -> float:
        """Return the time until the operation times out."""
        return self._deadline - time.monotonic()

    def has_time(self, reserve_s: float) -> bool:
        """Return whether more than *reserve_s* is left, or a third of a short timeout."""
        return self.remaining_s > min(reserve_s, self.timeout_s / 3)

    def remote_uri(self, node: str) -> str:
        """Return the URI of libvirt on *node*."""
        uri = get_parameter("remoteuri", REMOTE_URI).replace("%n", node)
        if "+ssh:" not in uri or "no_tty=" in uri:
            return uri
        return f"{uri}{'&' if '?' in uri else '?'}no_tty=1"  # ssh must not wait for a password

    def migrate_options(self, node: str) -> list[str]:
        """Return the options for `virsh migrate` to *node* that follow from the parameters."""
        try:
            options = shlex.split(get_parameter("migrate_options"))
        except ValueError as error:
            raise ActionFailed(f"migrate_options is invalid ({error})", NOT_CONFIGURED) from None
        if uri := get_parameter("migrateuri"):
            options += ("--migrateuri", uri)
        if get_parameter("encryption") == "tunnel" and "--tls" not in options:
            options = _add_tunnel(options)
        return [option.replace("%n", node) for option in options]

    def validate(self) -> None:
        """Raise `ActionFailed` for an invalid parameter other than the definition."""
        if not self.has_valid_uuid:
            reason = f"uuid must be the guest's UUID, not '{self.uuid}'"
        elif not re.fullmatch(LOCAL_QEMU, self.hypervisor):
            reason = f"hypervisor must be the local QEMU driver, not {self.hypervisor}"
        elif not (self.downtime_ms.isascii() and self.downtime_ms.isdecimal()):
            reason = f"migration_downtime must be in milliseconds, not '{self.downtime_ms}'"
        elif self.shutdown_mode not in ("", "acpi", "agent", "destroy"):
            reason = f"shutdown_mode must be acpi, agent or destroy, not '{self.shutdown_mode}'"
        elif get_parameter("encryption", "none") not in ("tunnel", "none"):
            reason = "encryption must be tunnel or none"
        else:
            return
        raise ActionFailed(reason, NOT_CONFIGURED)
