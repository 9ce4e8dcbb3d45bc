"""The nodes of a cluster as hosts."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
name: pcsx
short_description: Use the nodes of a pcsx cluster as inventory hosts
version_added: 0.2.0
author:
  - The pcsx maintainers (@pcsx)
description:
  - Queries any cluster member over SSH for all nodes, their addresses and their states.
  - Creates the groups C(pcsx_online), C(pcsx_offline), C(pcsx_standby), C(pcsx_dc) and, for each
    resource, C(runs_RESOURCE).
options:
  plugin:
    description: Must be V(pcsx.cluster.pcsx).
    required: true
    choices: [pcsx.cluster.pcsx]
  members:
    description:
      - SSH destinations of cluster members. They are tried in order until one responds.
      - V(localhost) is queried without SSH.
    type: list
    elements: str
    required: true
  command:
    description: The command that runs pcsx on a member.
    type: str
    default: sudo -n pcsx
  ssh_args:
    description: Arguments for ssh.
    type: str
    default: -o BatchMode=yes -o ConnectTimeout=5
  timeout:
    description: How many seconds to wait for a member to respond.
    type: int
    default: 30
extends_documentation_fragment:
  - constructed
"""

EXAMPLES = r"""
# cluster.pcsx.yml
plugin: pcsx.cluster.pcsx
members: [n1.example.com, n2.example.com]
keyed_groups:
  - key: pcsx.type
    prefix: pcsx
"""

import json
import shlex
import subprocess

from ansible.errors import AnsibleParserError
from ansible.module_utils.common.text.converters import to_native
from ansible.plugins.inventory import BaseInventoryPlugin, Constructable

COMMANDS = ("status", "cluster info", "cluster link status")


class InventoryModule(BaseInventoryPlugin, Constructable):
    """Builds the inventory from a cluster's status."""

    NAME = "pcsx.cluster.pcsx"

    def verify_file(self, path: str) -> bool:
        """Return whether *path* can be a source of this plugin."""
        return super().verify_file(path) and path.endswith(("pcsx.yml", "pcsx.yaml"))

    def parse(self, inventory, loader, path, cache=True) -> None:
        """Add the nodes to *inventory*."""
        super().parse(inventory, loader, path, cache)
        self._read_config_data(path)
        member, (status, info, links) = self._query_cluster()
        addresses = {info["name"]: info["address"] or member}
        for link in links:
            addresses.setdefault(link["node"], link["address"].rpartition(" ")[0])
        for node in status["nodes"]:
            self._add_node(node, addresses.get(node["name"], ""))
        for id, names in nodes_by_resource(status["resources"]).items():
            group = self.inventory.add_group(self._sanitize_group_name(f"runs_{id}"))
            for name in names:
                self.inventory.add_host(name, group=group)

    def _add_node(self, node: dict, address: str) -> None:
        name = self.inventory.add_host(node["name"])
        if address:
            self.inventory.set_variable(name, "ansible_host", address)
        self.inventory.set_variable(name, "pcsx", node)
        states = ["online" if node["online"] else "offline"]
        states += [state for state in ("standby", "maintenance", "dc") if node[state]]
        for state in states:
            self.inventory.add_host(name, group=self.inventory.add_group(f"pcsx_{state}"))
        strict = self.get_option("strict")
        facts = self.inventory.get_host(name).get_vars()
        self._set_composite_vars(self.get_option("compose"), facts, name, strict)
        self._add_host_to_composed_groups(self.get_option("groups"), facts, name, strict)
        self._add_host_to_keyed_groups(self.get_option("keyed_groups"), facts, name, strict)

    def _query_cluster(self) -> tuple[str, list]:
        """Return the first member that responds to all commands, and its responses."""
        errors = []
        for member in self.get_option("members"):
            try:
                return member, [self._call(member, command) for command in COMMANDS]
            except (OSError, ValueError, KeyError, subprocess.SubprocessError) as error:
                errors.append(f"{member}: {to_native(error)}")
        raise AnsibleParserError("no member of the cluster responded: " + "; ".join(errors))

    def _call(self, member: str, command: str):
        arguments = [*shlex.split(self.get_option("command")), "--json", *command.split()]
        if member != "localhost":
            arguments = [
                "ssh",
                *shlex.split(self.get_option("ssh_args")),
                "--",
                member,
                shlex.join(arguments),
            ]
        timeout_s = self.get_option("timeout")
        result = subprocess.run(
            arguments, capture_output=True, text=True, timeout=timeout_s, check=False
        )
        try:
            response = json.loads(result.stdout)
        except ValueError:
            message = result.stderr.strip() or f"exit status {result.returncode}"
            raise ValueError(message) from None
        if not response["ok"]:
            raise ValueError(response["error"]["message"])
        return response["data"]


def nodes_by_resource(resources: list) -> dict[str, set]:
    """Return the nodes on which each resource runs, by its id."""
    placement: dict[str, set] = {}
    for resource in resources:
        children = nodes_by_resource(resource.get("children", []))
        names = set(resource.get("nodes", [])).union(*children.values())
        placement.setdefault(resource.get("name", resource["id"]), set()).update(names)
        for id, nodes in children.items():
            placement.setdefault(id, set()).update(nodes)
    return placement
