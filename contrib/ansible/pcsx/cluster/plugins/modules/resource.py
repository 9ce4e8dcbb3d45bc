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
  - Compares only what is named, so that settings of other tasks and of operators stay.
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
      - V(present) creates the resource or changes what differs. V(absent) deletes it.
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
      - The agent's parameters. A value of V(null) removes one.
      - Passwords and other secrets are neither logged nor visible in the list of processes.
    type: dict
  meta:
    description:
      - Meta attributes. A value of V(null) removes one.
    type: dict
  utilization:
    description:
      - The capacity that the resource needs on a node, as whole numbers.
    type: dict
  operations:
    description:
      - Operations and their options. Others keep the values that the agent advises.
    type: list
    elements: dict
    suboptions:
      name:
        description: The operation, for example V(monitor).
        type: str
        required: true
      interval:
        description: Time between two runs.
        type: str
      timeout:
        description: Longest time that one run may take.
        type: str
      role:
        description: The role in which it runs.
        type: str
      on_fail:
        description: What the cluster does when it fails.
        type: str
  group:
    description:
      - Make the resource a member of this group.
    type: str
  before:
    description:
      - Place it before this member of the group.
    type: str
  after:
    description:
      - Place it after this member of the group.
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
- name: The address of the service
  pcsx.cluster.resource:
    id: vip
    agent: ocf:heartbeat:IPaddr2
    params:
      ip: 192.0.2.9
    operations:
      - name: monitor
        interval: 10s
    group: web
    wait: 60
  run_once: true

- name: The power switch of one machine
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
  description: The resource, before and after, in crm's language. Secrets are masked.
  returned: success
  type: dict
plan:
  description: In check mode, the actions that the cluster would carry out.
  returned: success
  type: list
  elements: dict
running_on:
  description: The nodes on which it runs.
  returned: when O(wait) is given, and not in check mode
  type: list
  elements: str
"""

from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import (
    CHANGES,
    DiscreetModule,
    Pcsx,
    hide,
    pairs,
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
    module = DiscreetModule(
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
    hide(module, module.params["params"])
    pcsx = Pcsx(module)
    id, state = module.params["id"], module.params["state"]
    if state == "present":
        present(pcsx, module.params)
    else:
        command = {"absent": "delete", "enabled": "enable", "disabled": "disable"}[state]
        pcsx.make("resource", command, id)
    pcsx.finish(**running_on(pcsx, id))


def present(pcsx: Pcsx, params: dict) -> None:
    """Create the resource, or change what differs."""
    id = params["id"]
    removed = {
        part: {name: None for name, value in (params[part] or {}).items() if value is None}
        for part in ("params", "meta")
    }
    further = []
    if any(removed.values()):
        meta = ["meta", *pairs(removed["meta"])] if removed["meta"] else []
        further.append(["update", id, *pairs(removed["params"]), *meta])
    if params["utilization"]:
        further.append(["utilization", id, *pairs(params["utilization"])])
    made = pcsx.make(*create_words(params), secret=True, waits=not further)
    exists = (made.get("diff") or {}).get("before") or (made["ok"] and not made["changed"])
    if exists or not pcsx.module.check_mode:
        for words in further:
            pcsx.make("resource", *words, waits=words is further[-1])


def create_words(params: dict) -> list[str]:
    """Return the command that creates the resource."""
    agent = params["agent"]
    kind = "resource"
    if agent.startswith("stonith:"):
        kind, agent = "stonith", agent.partition(":")[2]
    words = [kind, "create", params["id"], agent, *pairs(given(params["params"]))]
    for operation in params["operations"] or []:
        options = {name.replace("_", "-"): value for name, value in given(operation).items()}
        words += ["op", options.pop("name"), *pairs(options)]
    if meta := given(params["meta"]):
        words += ["meta", *pairs(meta)]
    if params["clone"] or params["promotable"]:
        words += ["promotable" if params["promotable"] else "clone", *pairs(params["clone_meta"])]
    for option in ("group", "before", "after"):
        if params[option]:
            words.append(f"--{option}={params[option]}")
    return words


def given(values: dict | None) -> dict:
    """Return *values* without those that are None."""
    return {name: value for name, value in (values or {}).items() if value is not None}


def running_on(pcsx: Pcsx, id: str) -> dict:
    """Return where the resource runs, for those who waited for it."""
    params = pcsx.module.params
    waited = params["wait"] and not params["file"] and not pcsx.module.check_mode
    if not waited or params["state"] == "absent":
        return {}
    return {"running_on": pcsx.ask("status", "query", "resource", id, "get-nodes")}


if __name__ == "__main__":
    main()
