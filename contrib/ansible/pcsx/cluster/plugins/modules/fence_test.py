#!/usr/bin/python
"""Fail the play where a node could not be fenced."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: fence_test
short_description: Fail the play where a node could not be fenced
version_added: 0.2.0
description:
  - Asks every fence device for the power state of every node, from every node.
  - Switches nothing off.
author:
  - The pcsx maintainers (@pcsx)
options:
  targets:
    description:
      - The nodes that must be fenceable. By default, these are all nodes.
    type: list
    elements: str
extends_documentation_fragment:
  - pcsx.cluster.common
attributes:
  check_mode:
    description: Changes nothing, and runs in check mode too.
    support: full
  diff_mode:
    description: Changes nothing.
    support: none
"""

EXAMPLES = r"""
- name: Fencing works
  pcsx.cluster.fence_test:
  run_once: true
"""

RETURN = r"""
devices:
  description: By device, its answers about each node from each node.
  returned: always
  type: dict
  sample:
    fence-n1:
      - {target: n1, from: n2, ok: true, state: "on", took_ms: 412, timeout_ms: 20000}
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import COMMON, NO_CLUSTER, Pcsx

NO_DEVICE = "no fence device can be asked"


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={"targets": {"type": "list", "elements": "str"}, **COMMON},
        supports_check_mode=True,
    )
    pcsx = Pcsx(module)
    answer = pcsx.call("stonith", "test")
    if module.check_mode and answer["exit"] == NO_CLUSTER:
        module.exit_json(changed=False, devices={})
    if module.check_mode and answer.get("error", {}).get("message") == NO_DEVICE:
        pcsx.assume(NO_DEVICE)
        module.exit_json(changed=False, devices={})
    if not answer["ok"]:
        pcsx.fail(answer)
    devices: dict[str, list] = {}
    for each in answer["data"]:
        devices.setdefault(each["device"], []).append(each)
    faults = unfenceable(answer["data"], module.params["targets"])
    if module.params["targets"] is None:
        faults += [f["message"] for f in answer["findings"] if f["code"] == "cannot-fence"]
        faults += [
            f"{each['device']} did not answer {each['from']} about {each['target']}: "
            f"{each['reason'] or 'no reason given'}"
            for each in answer["data"]
            if not each["ok"]
        ]
    if faults and module.check_mode and all(each["ok"] for each in answer["data"]):
        pcsx.assume("; ".join(dict.fromkeys(faults)))  # only devices are missing
    elif faults:
        module.fail_json(msg="; ".join(dict.fromkeys(faults)), devices=devices)
    module.exit_json(changed=False, devices=devices)


def unfenceable(answers: list, targets: list | None) -> list[str]:
    """Return a message for each of *targets* that no other node can fence."""
    reached = {a["target"] for a in answers if a["ok"] and a["from"] != a["target"]}
    missing = [target for target in targets or [] if target not in reached]
    return [f"no other node can fence {target}" for target in missing]


if __name__ == "__main__":
    main()
