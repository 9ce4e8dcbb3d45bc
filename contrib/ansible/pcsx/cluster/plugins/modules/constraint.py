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
  - Controls where resources run, which of them run together, and in which order they start.
  - A constraint is identified by O(id), or by its resources, node and ticket.
author:
  - The pcsx maintainers (@pcsx)
options:
  kind:
    description:
      - The kind of constraint. It is optional when you delete by O(id).
    type: str
    choices: [location, colocation, order, ticket]
  state:
    description:
      - Whether the constraint should exist.
    type: str
    choices: [present, absent]
    default: present
  id:
    description:
      - The name of the constraint.
    type: str
  resources:
    description:
      - The constraint's resources. An order constraint starts them in this order.
      - A colocation constraint places the first resource with the second.
      - A role or an action can precede a resource, for example V(promote db-clone).
      - More than two resources form a resource set.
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
      - The score of a location or colocation constraint, for example V(50) or V(-INFINITY).
    type: str
    default: INFINITY
  ticket:
    description:
      - The ticket that the resource needs.
    type: str
  options:
    description:
      - Additional options, by their names in the CIB, for example C(symmetrical) or C(loss-policy).
    type: dict
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
"""

EXAMPLES = r"""
- name: Prefer the first node for the website
  pcsx.cluster.constraint:
    kind: location
    resources: [website]
    node: n1
    score: 50
  run_once: true

- name: Start the website after the database is promoted
  pcsx.cluster.constraint:
    kind: order
    resources: [promote db-clone, start website]
  run_once: true

- name: Run the website on the database's primary
  pcsx.cluster.constraint:
    kind: colocation
    resources: [website, Promoted db-clone]
  run_once: true
"""

RETURN = r"""
diff:
  description: The constraint, before and after, in crm syntax.
  returned: success
  type: dict
plan:
  description: In check mode, the actions that the cluster would perform.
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
    as_assignments,
)

RESOURCES_MIN = {"location": 1, "colocation": 2, "order": 2, "ticket": 1}
"""The minimum number of resources for each kind of constraint."""


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "kind": {"type": "str", "choices": list(RESOURCES_MIN)},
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
    kind = params["kind"]
    resources = params["resources"] or []
    pcsx = Pcsx(module)
    if params["state"] == "absent":
        for id in [params["id"]] if params["id"] else find_constraint_ids(pcsx, params):
            pcsx.apply("constraint", "delete", id)
        pcsx.finish()
    if len(resources) < RESOURCES_MIN[kind]:
        module.fail_json(msg=f"{kind} needs {RESOURCES_MIN[kind]} or more resources")
    if kind == "location" and (len(resources) > 1 or not (params["node"] or params["rule"])):
        module.fail_json(msg="location needs one resource, and node or rule")
    if kind == "location" and params["options"] and not (params["id"] or params["rule"]):
        module.warn("The options are ignored, because this location constraint has no id.")
    pcsx.apply("constraint", kind, *create_arguments(params))
    pcsx.finish()


def create_arguments(params: dict) -> list[str]:
    """Return the arguments after `pcsx constraint KIND` that create the constraint."""
    kind = params["kind"]
    id = params["id"]
    score = params["score"]
    resources = params["resources"]
    options = dict(params["options"] or {})
    if kind == "location" and params["rule"]:
        if id:
            options["constraint-id"] = id
        rule = shlex.split(params["rule"])
        return [resources[0], "rule", *as_assignments({**options, "score": score}), *rule]
    if kind == "location" and id:
        return ["add", id, resources[0], params["node"], score, *as_assignments(options)]
    if kind == "location":
        return [resources[0], "prefers", f"{params['node']}={score}"]
    if id:
        options["id"] = id
    if len(resources) > (1 if kind == "ticket" else 2):
        if kind == "ticket":
            options["ticket"] = params["ticket"]
        elif kind == "colocation":
            options["score"] = score
        return ["set", *resources, *(["setoptions", *as_assignments(options)] if options else [])]
    if kind == "ticket":
        return ["add", params["ticket"], *resources[0].split(), *as_assignments(options)]
    first, second = (resource.split() for resource in resources)
    if kind == "order":
        return [*first, "then", *second, *as_assignments(options)]
    return ["add", *first, "with", *second, score, *as_assignments(options)]


def find_constraint_ids(pcsx: Pcsx, params: dict) -> list[str]:
    """Return the ids of the constraints that match *params*."""
    kind = params["kind"]
    names = [resource.split()[-1] for resource in params["resources"]]
    response = pcsx.call(
        *(["-f", params["file"]] if params["file"] else []), "constraint", "config"
    )
    if pcsx.module.check_mode and response["exit"] == NO_CLUSTER:
        return []
    data = pcsx.data(response)
    if len(names) > (1 if kind in ("location", "ticket") else 2):
        return [
            constraint["id"]
            for constraint in data[f"{kind}_set"]
            if [
                id
                for resource_set in constraint["resource_sets"]
                for id in resource_set["resources_ids"]
            ]
            == names
        ]
    fields = {"order": ("first", "then"), "colocation": ("rsc", "with_rsc")}.get(kind, ("rsc",))
    wanted = dict(zip(fields, names))
    for option in ("node", "ticket"):
        if params[option]:
            wanted[option] = params[option]
    return [
        constraint["id"]
        for constraint in data[kind]
        if all(constraint.get(name) == value for name, value in wanted.items())
    ]


if __name__ == "__main__":
    main()
