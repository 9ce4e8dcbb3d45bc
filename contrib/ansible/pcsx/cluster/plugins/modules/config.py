#!/usr/bin/python
"""Make the configuration of a cluster what a text says."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: config
short_description: Make the configuration of a cluster what a text says
version_added: 0.2.0
description:
  - Defines resources, fence devices, constraints, properties and defaults in one change.
  - The text replaces each definition that it names, and leaves all others as they are.
  - Settings that an operator made by hand stay, unless the text names them. This holds for
    C(target-role), C(is-managed) and C(maintenance), so a disabled resource stays disabled.
author:
  - The pcsx maintainers (@pcsx)
options:
  content:
    description:
      - The configuration in crm's language, as the XML of a CIB, or as JSON.
      - Use C(lookup('template', ...)) for a template.
    type: str
  src:
    description:
      - A file on the managed host with the configuration.
    type: path
  format:
    description:
      - The language of the text. By default, its first character decides.
    type: str
    choices: [crm, xml, json]
  prune:
    description:
      - Delete what an earlier run of this module defined and the text no longer has.
    type: bool
    default: false
  owner:
    description:
      - A name for this text, such as that of its role. O(prune) then deletes only what a text with
        this name has defined.
      - All texts without an owner count as one, so they prune each other's definitions.
      - Needs pcsx 0.3 on the managed host.
    type: str
    version_added: 0.3.0
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
seealso:
  - module: pcsx.cluster.resource
"""

EXAMPLES = r"""
- name: The whole service, from a template
  pcsx.cluster.config:
    content: "{{ lookup('template', 'web.crm.j2') }}"
    prune: true
    owner: web
    wait: 120
  run_once: true

- name: A few lines
  pcsx.cluster.config:
    content: |
      primitive vip IPaddr2 params ip=192.0.2.9 op monitor interval=10s
      primitive www nginx op monitor interval=10s
      group web vip www
  run_once: true
"""

RETURN = r"""
diff:
  description: The definitions that change, before and after, in crm's language.
  returned: success
  type: dict
plan:
  description: In check mode, the actions that the cluster would carry out.
  returned: success
  type: list
  elements: dict
"""

from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import CHANGES, DiscreetModule, Pcsx


def main() -> None:
    """Run the module."""
    module = DiscreetModule(
        hidden=("content",),
        argument_spec={
            "content": {"type": "str"},
            "src": {"type": "path"},
            "format": {"type": "str", "choices": ["crm", "xml", "json"]},
            "prune": {"type": "bool", "default": False},
            "owner": {"type": "str"},
            **CHANGES,
        },
        mutually_exclusive=[("content", "src")],
        required_one_of=[("content", "src")],
        supports_check_mode=True,
    )
    params = module.params
    pcsx = Pcsx(module)
    words = ["apply", params["src"] or "-"]
    if params["prune"]:
        words.append("--prune")
    if params["owner"] is not None:
        words.append(f"--owner={params['owner']}")
    if params["format"]:
        words.append(f"--format={params['format']}")
    pcsx.make(*words, stdin=params["content"])
    pcsx.finish()


if __name__ == "__main__":
    main()
