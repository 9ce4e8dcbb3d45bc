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
  - Changes what is named and leaves everything else as it is.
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
      - With V(true), the cluster leaves the resources of the node alone. They run on, unmonitored.
    type: bool
  attributes:
    description:
      - Permanent attributes. A value of V(null) removes one.
    type: dict
  utilization:
    description:
      - The node's capacity, as whole numbers. A value of V(null) removes one.
    type: dict
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
"""

EXAMPLES = r"""
- name: Empty this host before an upgrade
  pcsx.cluster.node:
    standby: true
    wait: 300

- name: Say in which rack each host is
  pcsx.cluster.node:
    attributes:
      rack: "{{ rack }}"
"""

RETURN = r"""
diff:
  description: The node's definition, before and after, in crm's language.
  returned: success
  type: dict
name:
  description: The name of the node.
  returned: success
  type: str
plan:
  description: In check mode, the actions that the cluster would carry out.
  returned: success
  type: list
  elements: dict
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import (
    CHANGES,
    NO_CLUSTER,
    Pcsx,
    pairs,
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
    name = params["name"] or own_name(pcsx)
    # Resources leave a node in standby only outside of maintenance, which begins last.
    if params["maintenance"] is False:
        pcsx.make("node", "unmaintenance", name)
    for option, command in (("attributes", "attribute"), ("utilization", "utilization")):
        if params[option]:
            pcsx.make("node", command, name, *pairs(params[option]))
    if params["standby"] is not None:
        pcsx.make("node", "standby" if params["standby"] else "unstandby", name)
    if params["maintenance"]:
        pcsx.make("node", "maintenance", name)
    pcsx.finish(name=name)


def own_name(pcsx: Pcsx) -> str:
    """Return the name of the node that the managed host is."""
    answer = pcsx.call("cluster", "info")
    if pcsx.module.check_mode and answer["exit"] == NO_CLUSTER:
        pcsx.changed = True
        pcsx.finish(name="")
    return pcsx.data(answer)["name"]


if __name__ == "__main__":
    main()
