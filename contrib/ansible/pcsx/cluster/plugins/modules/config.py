#!/usr/bin/python
"""Apply a declarative cluster configuration."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: config
short_description: Apply a declarative cluster configuration
version_added: 0.2.0
description:
  - Defines resources, fence devices, constraints, properties and defaults in one change.
  - Each definition in the configuration replaces the one of the same name.
  - Other definitions are left unchanged.
  - An operator's manual settings are kept unless the configuration sets them. This applies to
    C(target-role), C(is-managed) and C(maintenance), so a disabled resource stays disabled.
author:
  - The pcsx maintainers (@pcsx)
options:
  content:
    description:
      - The configuration in crm syntax, as the XML of a CIB, or as JSON.
      - Use C(lookup('template', ...)) for a template.
    type: str
  src:
    description:
      - A file on the managed host that contains the configuration.
    type: path
  format:
    description:
      - The format of the configuration. By default, it is detected from the first character.
    type: str
    choices: [crm, xml, json]
  prune:
    description:
      - Delete definitions that an earlier run of this module created, if they are no longer in the
        configuration.
    type: bool
    default: false
  owner:
    description:
      - A label for this configuration, such as the name of its role. O(prune) then deletes only
        definitions that have the same owner.
      - O(prune) requires it with O(content). With O(src), the default is the path of the file.
      - Requires pcsx 0.3 or later on the managed host.
    type: str
    version_added: 0.3.0
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
seealso:
  - module: pcsx.cluster.resource
"""

EXAMPLES = r"""
- name: Configure a service from a template
  pcsx.cluster.config:
    content: "{{ lookup('template', 'web.crm.j2') }}"
    prune: true
    owner: web
    wait: 120
  run_once: true

- name: Configure a service inline
  pcsx.cluster.config:
    content: |
      primitive vip IPaddr2 params ip=192.0.2.9 op monitor interval=10s
      primitive www nginx op monitor interval=10s
      group web vip www
  run_once: true
"""

RETURN = r"""
diff:
  description: The definitions that change, before and after, in crm syntax.
  returned: success
  type: dict
plan:
  description: In check mode, the actions that the cluster would perform.
  returned: success
  type: list
  elements: dict
"""

from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import (
    CHANGES,
    Pcsx,
    RedactingModule,
)


def main() -> None:
    """Run the module."""
    module = RedactingModule(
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
    arguments = ["apply", params["src"] or "-"]
    if params["prune"]:
        arguments.append("--prune")
    if params["owner"] is not None:
        arguments.append(f"--owner={params['owner']}")
    if params["format"]:
        arguments.append(f"--format={params['format']}")
    pcsx.apply(*arguments, stdin=params["content"])
    pcsx.finish()


if __name__ == "__main__":
    main()
