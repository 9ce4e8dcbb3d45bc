#!/usr/bin/python
"""Apply a TOML file that defines applications and other services."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: app
short_description: Apply a TOML file that defines applications and other services
version_added: 0.8.0
description:
  - Creates or updates each service in the file, such as C([app.shop]) or C([postgresql.db]), in
    one change. C(pcsx recipe show NAME) lists the keys.
  - An operator's tuning is kept, and a disabled service stays disabled.
  - Requires pcsx 0.8 or later on the managed host.
author:
  - The pcsx maintainers (@pcsx)
options:
  content:
    description:
      - The text of the file. Use C(lookup('file', ...)) or C(lookup('template', ...)).
    type: str
  src:
    description:
      - A file on the managed host. Use this if it has C(release) or C(files), which are relative
        to it.
    type: path
  prune:
    description:
      - Delete the services that an earlier run created, if they are no longer in the file. Their
        data is kept.
    type: bool
    default: false
  owner:
    description:
      - A label for this file. O(prune) deletes only services that have the same owner.
      - O(prune) requires it with O(content). With O(src), the default is the path of the file.
    type: str
  overwrite:
    description:
      - Replace the values that were changed by hand. Otherwise they are kept with a warning, and
        the task fails if the file changes them too.
    type: bool
    default: false
extends_documentation_fragment:
  - pcsx.cluster.common
  - pcsx.cluster.common.changes
seealso:
  - module: pcsx.cluster.config
"""

EXAMPLES = r"""
- name: Deploy the shop, and go back if it does not come up
  pcsx.cluster.app:
    content: "{{ lookup('file', 'shop.toml') }}"
    owner: shop
    prune: true
    rollback: 120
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
            "prune": {"type": "bool", "default": False},
            "owner": {"type": "str"},
            "overwrite": {"type": "bool", "default": False},
            **CHANGES,
        },
        mutually_exclusive=[("content", "src")],
        required_one_of=[("content", "src")],
        supports_check_mode=True,
    )
    params = module.params

    arguments = ["apply", params["src"] or "-", "--format=toml"]
    arguments += [f"--{name}" for name in ("prune", "overwrite") if params[name]]
    if params["owner"] is not None:
        arguments.append(f"--owner={params['owner']}")

    pcsx = Pcsx(module)
    pcsx.apply(*arguments, stdin=params["content"])
    pcsx.finish()


if __name__ == "__main__":
    main()
