"""Mask possible secrets in the CIB for the account of the metrics exporter (the "observer")."""

from typing import Final

from lxml import etree

from pcsx.catalog.tables import SCHEDULED_AGENTS
from pcsx.cib.security.secrets import put_stars, withhold_secrets

_OPEN_JOB_PARAMETERS: Final = ("schedule", "timezone", "timer", "app")
"""The status shows a job's runs anyway. Without `app`, it would report a backup as missing."""


def hide_parameters(root: etree._Element) -> None:
    """Mask all secrets, commands and agent parameters in place; any parameter may be private."""
    for section in root.iterfind("configuration/*"):
        if section.tag != "nodes":
            for element in section.iterfind(".//instance_attributes/nvpair"):
                if not _is_open(element):
                    element.set("value", "********")
        for element in section.iter("recipient"):
            element.set("value", "********")
        for engine in section.iter("docker", "podman", "rkt"):
            if engine.get("options"):
                engine.set("options", "********")
        withhold_secrets(section, (), may_read=lambda _: False)
    for section in root.iterfind("status/node_state/transient_attributes"):
        put_stars(section)


def _is_open(parameter: etree._Element) -> bool:
    name = parameter.get("name", "")
    if name not in _OPEN_JOB_PARAMETERS:
        return name.startswith("pcmk_")

    # Another agent may keep a secret under the same name.
    return any(
        (owner.get("class"), owner.get("provider"), owner.get("type")) in SCHEDULED_AGENTS
        for owner in parameter.iterancestors("primitive")
    )
