"""The report that each server publishes about its configuration, for the `pcsx postgresql`
commands.

It is stored in the private node attribute `RESOURCE-settings`, and contains parameter names and
checksums, but no values.
"""

import json
import re
import zlib
from collections.abc import Mapping
from typing import Final, NamedTuple

_NODE_SPECIFIC: Final = (
    r"listen_addresses|cluster_name|.*_file|.*_director(y|ies)|.*_dir|krb_server_keyfile"
)
"""Parameters that are expected to differ between nodes."""


class ServerReport(NamedTuple):
    """The state of one server's configuration."""

    applied: str
    """The `checksum` of the cluster's `settings` and `hba` that the agent has last processed."""
    restarted: str
    """The last value of the parameter `restart` that the agent has carried out."""
    pending: list[str]
    """The parameters that are pending a restart."""
    errors: list[str]
    files: dict[str, str]
    """A short checksum of pg_hba.conf, and of each parameter that the node's own files set."""
    fallback_error: str = ""
    """The entry of *errors* that says that the server could not start with its new parameters."""
    version: int = 0
    """The server's major version; 0 if the node's release does not report it."""

    def encode(self) -> str:
        """Return the value of the attribute."""
        return json.dumps(self._asdict(), separators=(",", ":"))


def attribute_of(resource: str) -> str:
    """Return the name of the attribute with the reports of the primitive *resource*."""
    return f"{resource}-settings"


def attribute_values(output: str) -> dict[str, str]:
    """Return the values by node, from the output of `attrd_updater --query --all`."""
    return dict(re.findall(r'^name="[^"]*" host="([^"]*)" value="(.*)"$', output, re.M))


def decode_reports(output: str) -> dict[str, ServerReport]:
    """Return the reports by node, from the output of `attrd_updater --query --all`."""
    reports = {}
    for node, value in attribute_values(output).items():
        try:
            fields = json.loads(value)
            reports[node] = ServerReport(
                str(fields["applied"]),
                str(fields["restarted"]),
                [*map(str, fields["pending"])],
                [*map(str, fields["errors"])],
                dict(fields["files"]),
                str(fields["fallback_error"]),
                int(fields.get("version", 0)),
            )
        except ValueError, KeyError, TypeError:
            continue
    return reports


def checksum(*texts: str) -> str:
    """Return a checksum of *texts*."""
    return f"{zlib.crc32(chr(0).join(texts).encode(errors='replace')):08x}"


def file_checksums(settings: Mapping[str, str], hba_rules: list[str]) -> dict[str, str]:
    """Return `ServerReport.files`. The checksums are too short to reveal a secret in a value."""
    comparable = {
        name: value.lower().replace(" ", "")
        for name, value in settings.items()
        if not re.fullmatch(_NODE_SPECIFIC, name)
    } | {"pg_hba.conf": "\n".join(hba_rules)}
    return {name: checksum(value)[:4] for name, value in comparable.items()}


def differences(reference: ServerReport, other: ServerReport) -> list[str]:
    """Return the parameters, and pg_hba.conf, in which the files of two nodes differ."""
    if reference.applied != other.applied:
        return []  # not comparable until both have applied the same cluster settings
    names = {*reference.files, *other.files}
    return sorted(name for name in names if reference.files.get(name) != other.files.get(name))
