#!/usr/bin/python
"""Return the state, configuration and history of a cluster."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: info
short_description: Return the state, configuration and history of a cluster
version_added: 0.2.0
description:
  - Gathers information from the daemon on the managed host, without changing anything.
  - Also works on hosts that are not in a cluster yet.
author:
  - The pcsx maintainers (@pcsx)
options:
  gather:
    description:
      - The facts to return in addition to the managed host's cluster membership.
    type: list
    elements: str
    choices: [status, config, fencing, history]
    default: [status]
  show_secrets:
    description:
      - Return V(config) with its passwords, as a backup needs. Use C(no_log) with it.
    type: bool
    default: false
    version_added: 0.8.0
extends_documentation_fragment:
  - pcsx.cluster.common
attributes:
  check_mode:
    description: Makes no changes, so it also runs in check mode.
    support: full
  diff_mode:
    description: Makes no changes, so there is no diff.
    support: none
"""

EXAMPLES = r"""
- name: Read the state
  pcsx.cluster.info:
  register: cluster

- name: Continue only if the cluster is healthy
  ansible.builtin.assert:
    that: cluster.quorate and not cluster.problems
"""

RETURN = r"""
name:
  description: The name of the managed host's node, or empty if the daemon is not running.
  returned: always
  type: str
cluster:
  description: The name of its cluster, or empty if it is not in one.
  returned: always
  type: str
members:
  description: The names of the cluster's nodes.
  returned: always
  type: list
  elements: str
quorate:
  description: Whether the managed host is in a partition with quorum.
  returned: with V(status)
  type: bool
dc:
  description: The designated controller (DC), which schedules the resources.
  returned: with V(status)
  type: str
nodes:
  description: The state of each node, by name.
  returned: with V(status)
  type: dict
resources:
  description: The state of each resource.
  returned: with V(status)
  type: list
  elements: dict
problems:
  description: The current problems, each with a suggested command.
  returned: with V(status)
  type: list
  elements: dict
config:
  description: The configuration in crm syntax. Passwords are masked without O(show_secrets).
  returned: with V(config)
  type: str
fencing:
  description: The fencing history.
  returned: with V(fencing)
  type: list
  elements: dict
history:
  description: The latest configuration changes, newest first.
  returned: with V(history)
  type: list
  elements: dict
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import COMMON, NO_CLUSTER, Pcsx


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "gather": {
                "type": "list",
                "elements": "str",
                "choices": ["status", "config", "fencing", "history"],
                "default": ["status"],
            },
            "show_secrets": {"type": "bool", "default": False, "no_log": False},
            **COMMON,
        },
        supports_check_mode=True,
    )
    pcsx = Pcsx(module)
    gather = module.params["gather"]
    facts = read_membership(pcsx)
    if facts["cluster"]:
        if "status" in gather:
            facts.update(read_status(pcsx))
        if "config" in gather:
            is_export = module.params["show_secrets"]
            response = pcsx.call(*(("config", "save", "-") if is_export else ("configure", "show")))
            pcsx.data(response)
            facts["config"] = response.get("text", "")
        if "fencing" in gather:
            facts["fencing"] = pcsx.query("stonith", "history", "show")
        if "history" in gather:
            facts["history"] = pcsx.query("history", "--changes", "--limit", "20")
    module.exit_json(changed=False, **facts)


def read_membership(pcsx: Pcsx) -> dict:
    """Return which cluster the managed host is in."""
    response = pcsx.call("cluster", "info")
    if response["exit"] == NO_CLUSTER:
        return {"name": "", "cluster": "", "members": []}
    data = pcsx.data(response)
    return {"name": data["name"], "cluster": data["cluster"], "members": data["nodes"]}


def read_status(pcsx: Pcsx) -> dict:
    """Return the state as facts."""
    response = pcsx.call("status")
    if response["exit"] == NO_CLUSTER:  # the cluster is stopped on this host
        return {"quorate": False, "dc": "", "nodes": {}, "resources": [], "problems": []}
    data = pcsx.data(response)
    return {
        "quorate": data["cluster"]["quorate"],
        "dc": data["cluster"]["dc"],
        "nodes": {node["name"]: node for node in data["nodes"]},
        "resources": data["resources"],
        "problems": data["problems"],
    }


if __name__ == "__main__":
    main()
