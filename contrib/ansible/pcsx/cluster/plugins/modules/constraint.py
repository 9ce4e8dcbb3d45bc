#!/usr/bin/python
"""Create, change and delete one constraint."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: constraint
short_description: Create, change and delete one constraint
version_added: 0.2.0
description:
  - Says on which nodes resources run, which of them run together, and in which order they start.
  - A constraint is found by O(id), or by the resources, node and ticket that it binds.
author:
  - The pcsx maintainers (@pcsx)
options:
  kind:
    description:
      - The kind of constraint. It may be missing where O(id) is deleted.
    type: str
    choices: [location, colocation, order, ticket]
  state:
    description:
      - Whether the constraint exists.
    type: str
    choices: [present, absent]
    default: present
  id:
    description:
      - The name of the constraint.
    type: str
  resources:
    description:
      - The resources that it binds. An order starts them as listed.
      - A colocation places the first with the second.
      - A role or an action may stand before a resource, for example V(promote db-clone).
      - More than two resources make a resource set.
    type: list
    elements: str
  node:
    description:
      - The node of a location constraint.
    type: str
  rule:
    description:
      - The rule of a location constraint, instead of O(node), for example V(rack eq r2).
    type: str
  score:
    description:
      - How strong a location or colocation is, for example V(50) or V(-INFINITY).
    type: str
    default: INFINITY
  ticket:
    description:
      - The ticket that the resource needs.
    type: str
  options:
    description:
      - Further options by their names in the CIB, for example C(symmetrical) or C(loss-policy).
    type: dict
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
"""

EXAMPLES = r"""
- name: The web service prefers the first node
  pcsx.cluster.constraint:
    kind: location
    resources: [web]
    node: n1
    score: 50
  run_once: true

- name: The web service starts after a database was promoted
  pcsx.cluster.constraint:
    kind: order
    resources: [promote db-clone, start web]
  run_once: true

- name: The web service runs beside the promoted database
  pcsx.cluster.constraint:
    kind: colocation
    resources: [web, Promoted db-clone]
  run_once: true
"""

RETURN = r"""
diff:
  description: The constraint, before and after, in crm's language.
  returned: success
  type: dict
plan:
  description: In check mode, the actions that the cluster would carry out.
  returned: success
  type: list
  elements: dict
"""

import shlex

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import (
    CHANGES,
    NO_CLUSTER,
    Pcsx,
    pairs,
)

NEEDS = {"location": 1, "colocation": 2, "order": 2, "ticket": 1}
"""The fewest resources of each kind."""


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "kind": {"type": "str", "choices": list(NEEDS)},
            "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
            "id": {"type": "str"},
            "resources": {"type": "list", "elements": "str"},
            "node": {"type": "str"},
            "rule": {"type": "str"},
            "score": {"type": "str", "default": "INFINITY"},
            "ticket": {"type": "str"},
            "options": {"type": "dict"},
            **CHANGES,
        },
        required_if=[
            ("state", "present", ["kind", "resources"]),
            ("state", "absent", ["id", "resources"], True),
            ("kind", "ticket", ["ticket"]),
        ],
        required_by={"resources": ["kind"]},
        mutually_exclusive=[("node", "rule")],
        supports_check_mode=True,
    )
    params = module.params
    kind, resources = params["kind"], params["resources"] or []
    pcsx = Pcsx(module)
    if params["state"] == "absent":
        for id in [params["id"]] if params["id"] else found(pcsx, params):
            pcsx.make("constraint", "delete", id)
        pcsx.finish()
    if len(resources) < NEEDS[kind]:
        module.fail_json(msg=f"{kind} needs {NEEDS[kind]} or more resources")
    if kind == "location" and (len(resources) > 1 or not (params["node"] or params["rule"])):
        module.fail_json(msg="location needs one resource, and node or rule")
    if kind == "location" and params["options"] and not (params["id"] or params["rule"]):
        module.warn("The options have no effect: a location on a node needs an id for them.")
    pcsx.make("constraint", kind, *words_of(params))
    pcsx.finish()


def words_of(params: dict) -> list[str]:
    """Return the words after `pcsx constraint KIND` that create the constraint."""
    kind, id, score = params["kind"], params["id"], params["score"]
    resources = params["resources"]
    options = dict(params["options"] or {})
    if kind == "location" and params["rule"]:
        if id:
            options["constraint-id"] = id
        rule = shlex.split(params["rule"])
        return [resources[0], "rule", *pairs({**options, "score": score}), *rule]
    if kind == "location" and id:
        return ["add", id, resources[0], params["node"], score, *pairs(options)]
    if kind == "location":
        return [resources[0], "prefers", f"{params['node']}={score}"]
    if id:
        options["id"] = id
    if len(resources) > (1 if kind == "ticket" else 2):
        if kind == "ticket":
            options["ticket"] = params["ticket"]
        elif kind == "colocation":
            options["score"] = score
        return ["set", *resources, *(["setoptions", *pairs(options)] if options else [])]
    if kind == "ticket":
        return ["add", params["ticket"], *resources[0].split(), *pairs(options)]
    first, second = (each.split() for each in resources)
    if kind == "order":
        return [*first, "then", *second, *pairs(options)]
    return ["add", *first, "with", *second, score, *pairs(options)]


def found(pcsx: Pcsx, params: dict) -> list[str]:
    """Return the ids of the constraints that bind what *params* name."""
    kind = params["kind"]
    names = [each.split()[-1] for each in params["resources"]]
    answer = pcsx.call(*(["-f", params["file"]] if params["file"] else []), "constraint", "config")
    if pcsx.module.check_mode and answer["exit"] == NO_CLUSTER:
        return []
    data = pcsx.data(answer)
    if len(names) > (1 if kind in ("location", "ticket") else 2):
        return [
            each["id"]
            for each in data[f"{kind}_set"]
            if [id for part in each["resource_sets"] for id in part["resources_ids"]] == names
        ]
    ends = {"order": ("first", "then"), "colocation": ("rsc", "with_rsc")}.get(kind, ("rsc",))
    wanted = dict(zip(ends, names))
    for option in ("node", "ticket"):
        if params[option]:
            wanted[option] = params[option]
    return [
        each["id"]
        for each in data[kind]
        if all(each.get(name) == value for name, value in wanted.items())
    ]


if __name__ == "__main__":
    main()
