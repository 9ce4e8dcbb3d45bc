#!/usr/bin/python
"""Set cluster properties, resource defaults and operation defaults."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: property
short_description: Set cluster properties, resource defaults and operation defaults
version_added: 0.2.0
description:
  - Changes only the values that you specify.
author:
  - The pcsx maintainers (@pcsx)
options:
  values:
    description:
      - Names and values. A value of V(null) removes the option, so that its default applies.
    type: dict
    required: true
  scope:
    description:
      - The scope of the options.
    type: str
    choices: [cluster, resource_defaults, op_defaults]
    default: cluster
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
"""

EXAMPLES = r"""
- name: Stop all resources when quorum is lost
  pcsx.cluster.property:
    values:
      no-quorum-policy: stop
      maintenance-mode:
  run_once: true

- name: Prevent automatic failback
  pcsx.cluster.property:
    scope: resource_defaults
    values:
      resource-stickiness: 10
  run_once: true
"""

RETURN = r"""
diff:
  description: The options that change, before and after, in crm syntax.
  returned: success
  type: dict
plan:
  description: In check mode, the actions that the cluster would perform.
  returned: success
  type: list
  elements: dict
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import CHANGES, Pcsx, as_assignments

COMMANDS = {
    "cluster": ("property", "set"),
    "resource_defaults": ("resource", "defaults", "update"),
    "op_defaults": ("resource", "op", "defaults", "update"),
}


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "values": {"type": "dict", "required": True},
            "scope": {"type": "str", "choices": list(COMMANDS), "default": "cluster"},
            **CHANGES,
        },
        supports_check_mode=True,
    )
    pcsx = Pcsx(module)
    if module.params["values"]:
        pcsx.apply(*COMMANDS[module.params["scope"]], *as_assignments(module.params["values"]))
    pcsx.finish()


if __name__ == "__main__":
    main()
