"""The first CIB of a new cluster."""

from collections.abc import Sequence
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.properties.property_sets import BOOTSTRAP

SCHEMA: Final = "pacemaker-3.9"
"""The schema of new CIBs. Pacemaker's tools can read it since 2.1.5."""

INFRASTRUCTURE = ("cluster-infrastructure", "corosync")
"""SAP HANA's agents look for other nodes only if this property has this value."""
FORMER_INFRASTRUCTURE: Final = "pcsx"
"""The value in clusters set up by release 0.2.0 or earlier. The tools show the new value."""
FEATURE_SET: Final = "3.16.2"
"""The version of Pacemaker's features for which CIBs and operation digests are written."""

STAYING: Final = (("resource-stickiness", "1"),)
"""Resource defaults that keep resources in place when a node returns."""

AUTO_INTERLEAVE: Final = "pcsx-auto-interleave"

RESOURCE_DEFAULTS: Final = (
    *STAYING,
    ("migration-threshold", "3"),
    ("failure-timeout", "10min"),
    (AUTO_INTERLEAVE, "true"),
)
"""Resource defaults of clusters that users set up.

A resource that keeps failing moves to another node after the third failure, instead of being
restarted forever. Ten minutes after its last failure, it may return to the node. The recovery
of one instance of a clone restarts its dependents only on that node.
"""
DEFAULTS_PREFIX: Final = "build-"
"""The id of each of these defaults is this prefix and its name."""


def first_document(
    cluster_name: str,
    uuid: str,
    nodes: Sequence[tuple[str, str]],
    *,
    version: str = "pcsx",
    properties: Sequence[tuple[str, str]] = (),
    resource_defaults: Sequence[tuple[str, str]] = STAYING,
) -> Cib:
    """Return a CIB with the cluster's name and its *nodes*, each as (id, name).

    *properties* are initial cluster options, *resource_defaults* meta attributes for all resources.
    Fencing keeps its default (enabled): `status` warns if a cluster has no fence device.
    """
    root = etree.Element("cib")
    for name, value in (
        ("crm_feature_set", FEATURE_SET),
        ("validate-with", SCHEMA),
        ("epoch", "1"),
        ("num_updates", "0"),
        ("admin_epoch", "0"),
    ):
        root.set(name, value)

    configuration = etree.SubElement(root, "configuration")
    crm_config = etree.SubElement(configuration, "crm_config")
    bootstrap = etree.SubElement(crm_config, "cluster_property_set", id=BOOTSTRAP)
    for name, value in (
        ("have-watchdog", "false"),
        ("dc-version", version),
        INFRASTRUCTURE,
        ("cluster-name", cluster_name),
        ("cluster-uuid", uuid),
        *properties,
    ):
        etree.SubElement(bootstrap, "nvpair", id=f"{BOOTSTRAP}-{name}", name=name, value=value)

    members = etree.SubElement(configuration, "nodes")
    for node_id, uname in nodes:
        etree.SubElement(members, "node", id=node_id, uname=uname)

    etree.SubElement(configuration, "resources")
    etree.SubElement(configuration, "constraints")

    defaults = etree.SubElement(configuration, "rsc_defaults")
    meta = etree.SubElement(defaults, "meta_attributes", id="build-resource-defaults")
    for name, value in resource_defaults:
        etree.SubElement(meta, "nvpair", id=DEFAULTS_PREFIX + name, name=name, value=value)

    etree.SubElement(root, "status")
    return Cib(root)
