#!/usr/bin/python
"""Set standby, maintenance, attributes and utilization of a node."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: node
short_description: Set standby, maintenance, attributes and utilization of a node
version_added: 0.2.0
description:
  - Changes only the settings that you specify.
author:
  - The pcsx maintainers (@pcsx)
options:
  name:
    description:
      - The name of the node. By default, it is the managed host.
    type: str
  standby:
    description:
      - With V(true), the cluster moves all resources off the node.
    type: bool
  maintenance:
    description:
      - With V(true), the node's resources keep running, but are not managed or monitored.
    type: bool
  attributes:
    description:
      - Permanent attributes. Set an entry to V(null) to remove it.
    type: dict
  utilization:
    description:
      - The node's capacity, as whole numbers. Set an entry to V(null) to remove it.
    type: dict
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
"""

EXAMPLES = r"""
- name: Drain this host before an upgrade
  pcsx.cluster.node:
    standby: true
    wait: 300

- name: Record each host's rack
  pcsx.cluster.node:
    attributes:
      rack: "{{ rack }}"
"""

RETURN = r"""
diff:
  description: The node's definition, before and after, in crm syntax.
  returned: success
  type: dict
name:
  description: The name of the node.
  returned: success
  type: str
plan:
  description: In check mode, the actions that the cluster would perform.
  returned: success
  type: list
  elements: dict
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import (
    CHANGES,
    NO_CLUSTER,
    Pcsx,
    as_assignments,
)


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "name": {"type": "str"},
            "standby": {"type": "bool"},
            "maintenance": {"type": "bool"},
            "attributes": {"type": "dict"},
            "utilization": {"type": "dict"},
            **CHANGES,
        },
        required_by={"file": ["name"]},
        supports_check_mode=True,
    )
    pcsx = Pcsx(module)
    params = module.params
    name = params["name"] or local_node_name(pcsx)
    # Standby moves no resources during maintenance, so maintenance ends first and starts last.
    if params["maintenance"] is False:
        pcsx.apply("node", "unmaintenance", name)
    for option, command in (("attributes", "attribute"), ("utilization", "utilization")):
        if params[option]:
            pcsx.apply("node", command, name, *as_assignments(params[option]))
    if params["standby"] is not None:
        pcsx.apply("node", "standby" if params["standby"] else "unstandby", name)
    if params["maintenance"]:
        pcsx.apply("node", "maintenance", name)
    pcsx.finish(name=name)


def local_node_name(pcsx: Pcsx) -> str:
    """Return the managed host's node name."""
    response = pcsx.call("cluster", "info")
    if pcsx.module.check_mode and response["exit"] == NO_CLUSTER:
        pcsx.changed = True
        pcsx.finish(name="")
    return pcsx.data(response)["name"]


if __name__ == "__main__":
    main()
