#!/usr/bin/python
"""Create, change, enable, disable and delete one resource or fence device."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: resource
short_description: Create, change, enable, disable and delete one resource or fence device
version_added: 0.2.0
description:
  - Compares only the settings that you specify, and keeps those made by other tasks or operators.
  - To define a whole service, M(pcsx.cluster.config) is simpler.
author:
  - The pcsx maintainers (@pcsx)
options:
  id:
    description:
      - The name of the resource.
    type: str
    required: true
    aliases: [name]
  state:
    description:
      - V(present) creates or updates the resource. V(absent) deletes it.
      - V(disabled) stops it and keeps it stopped. V(enabled) lets it run.
    type: str
    choices: [present, absent, enabled, disabled]
    default: present
  agent:
    description:
      - The agent, for example V(ocf:heartbeat:IPaddr2) or V(stonith:fence_ipmilan).
      - Required with O(state=present).
    type: str
  params:
    description:
      - The agent's parameters. Set an entry to V(null) to remove it.
      - Passwords and other secrets are neither logged nor visible in the process list.
    type: dict
  meta:
    description:
      - Meta attributes. Set an entry to V(null) to remove it.
    type: dict
  utilization:
    description:
      - The capacity that the resource needs on a node, as whole numbers.
    type: dict
  operations:
    description:
      - Operations and their options. Unlisted operations keep the agent's recommended values.
    type: list
    elements: dict
    suboptions:
      name:
        description: The operation, for example V(monitor).
        type: str
        required: true
      interval:
        description: The interval between runs.
        type: str
      timeout:
        description: The timeout for one run.
        type: str
      role:
        description: The role in which the operation runs.
        type: str
      on_fail:
        description: What the cluster does when the operation fails.
        type: str
  group:
    description:
      - Add the resource to this group.
    type: str
  before:
    description:
      - Place the resource before this member of the group.
    type: str
  after:
    description:
      - Place the resource after this member of the group.
    type: str
  clone:
    description:
      - Run an instance on every node.
    type: bool
    default: false
  promotable:
    description:
      - Run an instance on every node, and promote some of them.
    type: bool
    default: false
  clone_meta:
    description:
      - Meta attributes of the clone.
    type: dict
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
"""

EXAMPLES = r"""
- name: Create the website's virtual IP
  pcsx.cluster.resource:
    id: vip
    agent: ocf:heartbeat:IPaddr2
    params:
      ip: 192.0.2.9
    operations:
      - name: monitor
        interval: 10s
    group: website
    wait: 60
  run_once: true

- name: Create a fence device for each host
  pcsx.cluster.resource:
    id: "fence-{{ inventory_hostname }}"
    agent: stonith:fence_ipmilan
    params:
      ip: "{{ bmc }}"
      username: admin
      password: "{{ bmc_password }}"
      pcmk_host_list: "{{ inventory_hostname }}"
"""

RETURN = r"""
diff:
  description: The resource, before and after, in crm syntax. Secrets are masked.
  returned: success
  type: dict
plan:
  description: In check mode, the actions that the cluster would perform.
  returned: success
  type: list
  elements: dict
running_on:
  description: The nodes on which the resource is running.
  returned: when O(wait) is given, and not in check mode
  type: list
  elements: str
"""

from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import (
    CHANGES,
    Pcsx,
    RedactingModule,
    as_assignments,
    register_secrets,
)

OPERATION = {
    "name": {"type": "str", "required": True},
    "interval": {"type": "str"},
    "timeout": {"type": "str"},
    "role": {"type": "str"},
    "on_fail": {"type": "str"},
}


def main() -> None:
    """Run the module."""
    module = RedactingModule(
        hidden=("params",),
        argument_spec={
            "id": {"type": "str", "required": True, "aliases": ["name"]},
            "state": {
                "type": "str",
                "choices": ["present", "absent", "enabled", "disabled"],
                "default": "present",
            },
            "agent": {"type": "str"},
            "params": {"type": "dict"},
            "meta": {"type": "dict"},
            "utilization": {"type": "dict"},
            "operations": {"type": "list", "elements": "dict", "options": OPERATION},
            "group": {"type": "str"},
            "before": {"type": "str"},
            "after": {"type": "str"},
            "clone": {"type": "bool", "default": False},
            "promotable": {"type": "bool", "default": False},
            "clone_meta": {"type": "dict"},
            **CHANGES,
        },
        required_if=[("state", "present", ["agent"])],
        mutually_exclusive=[("before", "after")],
        required_by={"before": ["group"], "after": ["group"]},
        supports_check_mode=True,
    )
    register_secrets(module, module.params["params"])
    pcsx = Pcsx(module)
    id = module.params["id"]
    state = module.params["state"]
    if state == "present":
        ensure_present(pcsx, module.params)
    else:
        command = {"absent": "delete", "enabled": "enable", "disabled": "disable"}[state]
        pcsx.apply("resource", command, id)
    pcsx.finish(**running_on(pcsx, id))


def ensure_present(pcsx: Pcsx, params: dict) -> None:
    """Create the resource, or change what differs."""
    id = params["id"]
    removed = {
        section: {name: None for name, value in (params[section] or {}).items() if value is None}
        for section in ("params", "meta")
    }
    follow_ups = []
    if any(removed.values()):
        meta = ["meta", *as_assignments(removed["meta"])] if removed["meta"] else []
        follow_ups.append(["update", id, *as_assignments(removed["params"]), *meta])
    if params["utilization"]:
        follow_ups.append(["utilization", id, *as_assignments(params["utilization"])])
    creation = pcsx.apply(*create_arguments(params), secret=True, should_wait=not follow_ups)
    exists = (creation.get("diff") or {}).get("before") or (
        creation["ok"] and not creation["changed"]
    )
    if exists or not pcsx.module.check_mode:
        for arguments in follow_ups:
            pcsx.apply("resource", *arguments, should_wait=arguments is follow_ups[-1])


def create_arguments(params: dict) -> list[str]:
    """Return the command that creates the resource."""
    agent = params["agent"]
    kind = "resource"
    if agent.startswith("stonith:"):
        kind = "stonith"
        agent = agent.partition(":")[2]
    arguments = [
        kind,
        "create",
        params["id"],
        agent,
        *as_assignments(without_none(params["params"])),
    ]
    for operation in params["operations"] or []:
        options = {name.replace("_", "-"): value for name, value in without_none(operation).items()}
        arguments += ["op", options.pop("name"), *as_assignments(options)]
    if meta := without_none(params["meta"]):
        arguments += ["meta", *as_assignments(meta)]
    if params["clone"] or params["promotable"]:
        arguments += [
            "promotable" if params["promotable"] else "clone",
            *as_assignments(params["clone_meta"]),
        ]
    for option in ("group", "before", "after"):
        if params[option]:
            arguments.append(f"--{option}={params[option]}")
    return arguments


def without_none(values: dict | None) -> dict:
    """Return *values* without those that are None."""
    return {name: value for name, value in (values or {}).items() if value is not None}


def running_on(pcsx: Pcsx, id: str) -> dict:
    """Return where the resource is running, if the task waited for it."""
    params = pcsx.module.params
    waited = params["wait"] and not params["file"] and not pcsx.module.check_mode
    if not waited or params["state"] == "absent":
        return {}
    return {"running_on": pcsx.query("status", "query", "resource", id, "get-nodes")}


if __name__ == "__main__":
    main()
