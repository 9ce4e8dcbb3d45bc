#!/usr/bin/python
"""Create, join, start, stop or leave a cluster."""

# Copyright: the pcsx maintainers
# Apache License 2.0 (see LICENSE or https://www.apache.org/licenses/LICENSE-2.0)

from __future__ import annotations

DOCUMENTATION = r"""
module: member
short_description: Create, join, start, stop or leave a cluster
version_added: 0.2.0
description:
  - Acts on the managed host or, if O(node) is set, on another member of its cluster.
  - The role P(pcsx.cluster.nodes#role) uses this module on all hosts, and decides which of them
    creates the cluster and which join it.
author:
  - The pcsx maintainers (@pcsx)
options:
  state:
    description:
      - V(joined) creates the cluster from O(nodes), or joins it with O(token).
      - V(invited) returns a join token for one node. It can be used once, within an hour.
      - V(started) lets the node run resources, and V(stopped) moves all of them away.
      - V(absent) removes the node permanently. A lost node must first be confirmed as off, through
        fencing or because an operator has checked it and run C(pcsx stonith confirm NODE --force).
    type: str
    choices: [joined, invited, started, stopped, absent]
    default: joined
  cluster:
    description:
      - The name of the cluster. Required with O(state=joined).
    type: str
  nodes:
    description:
      - Maps the name of each node of a new cluster to its address, or to one address per link.
      - Their daemons must be running, and have the same bootstrap key.
    type: dict
  token:
    description:
      - The join token.
    type: str
  addresses:
    description:
      - The addresses of this node, one for each link.
    type: list
    elements: str
    default: []
  node:
    description:
      - The node to start, stop or remove. Required with O(state=absent).
      - For V(started) and V(stopped), the default is the managed host.
    type: str
  profile:
    description:
      - The timing profile of a new cluster.
      - The default is V(vm) if any node is a virtual machine, and otherwise V(standard).
    type: str
    choices: [fast, standard, vm, wan]
  force:
    description:
      - Override safety checks where possible.
    type: bool
    default: false
  wait:
    description:
      - How many seconds to wait until the node has started, stopped or joined.
      - With O(state=absent), how long to wait for a lost node to be fenced or to stop its own
        resources. The task fails immediately if an operator has to confirm that the node is off.
    type: int
    default: 0
extends_documentation_fragment:
  - pcsx.cluster.common
attributes:
  check_mode:
    description: Can run in check mode and return whether something would change.
    support: full
  diff_mode:
    description: Does not return a diff.
    support: none
"""

EXAMPLES = r"""
- name: Create a cluster
  pcsx.cluster.member:
    cluster: prod
    nodes:
      n1: 192.0.2.1
      n2: 192.0.2.2
      n3: 192.0.2.3
  run_once: true

- name: Stop the cluster on this host before an upgrade
  pcsx.cluster.member:
    state: stopped
"""

RETURN = r"""
cluster:
  description: The name of the cluster, or empty if the host is not in one.
  returned: success
  type: str
nodes:
  description: The names of the cluster's nodes.
  returned: success
  type: list
  elements: str
founded:
  description: Whether this task created the cluster.
  returned: success
  type: bool
token:
  description: A join token for one node. Anyone who has the token can join the cluster.
  returned: with O(state=invited)
  type: str
"""

import time

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.pcsx.cluster.plugins.module_utils.pcsx import COMMON, NO_CLUSTER, Pcsx


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "state": {
                "type": "str",
                "choices": ["joined", "invited", "started", "stopped", "absent"],
                "default": "joined",
            },
            "cluster": {"type": "str"},
            "nodes": {"type": "dict"},
            "token": {"type": "str", "no_log": True},
            "addresses": {"type": "list", "elements": "str", "default": []},
            "node": {"type": "str"},
            "profile": {"type": "str", "choices": ["fast", "standard", "vm", "wan"]},
            "force": {"type": "bool", "default": False},
            "wait": {"type": "int", "default": 0},
            **COMMON,
        },
        required_if=[("state", "joined", ["cluster"]), ("state", "absent", ["node"])],
        mutually_exclusive=[("nodes", "token")],
        supports_check_mode=True,
    )
    Member(module).run()


class Member:
    """Brings the managed host's membership to the requested state."""

    def __init__(self, module: AnsibleModule) -> None:
        """Read which cluster the managed host is in."""
        self.module = module
        self.params = module.params
        self.pcsx = Pcsx(module)
        response = self.pcsx.call("cluster", "info")
        if module.check_mode and response["exit"] == NO_CLUSTER:
            response = {"ok": True, "data": {"name": "", "cluster": "", "nodes": []}}
        self.info = self.pcsx.data(response)

    def run(self) -> None:
        """Call the method that is named after the requested state."""
        getattr(self, self.params["state"])()

    def joined(self) -> None:
        """Create or join the cluster, unless the host is already a member."""
        wanted = self.params["cluster"]
        current = self.info["cluster"]
        if current == wanted:
            self.finish(changed=False)
        if current:
            self.module.fail_json(msg=f"{self.info['name']} is in the cluster {current}")
        if self.module.check_mode:
            self.finish(changed=True, founded=bool(self.params["nodes"]))
        if not (self.params["nodes"] or self.params["token"]):
            self.module.fail_json(
                msg=f"{self.info['name']} needs nodes or a token to join {wanted}"
            )
        if self.params["token"]:
            arguments = ["join", self.params["token"], *self.params["addresses"]]
        else:
            arguments = [
                "setup",
                wanted,
                *(format_node(*node) for node in self.params["nodes"].items()),
            ]
            if self.params["profile"]:
                arguments.append(f"--profile={self.params['profile']}")
        self.run_cluster_command(*arguments, secret=bool(self.params["token"]))
        self.finish(changed=True, founded=not self.params["token"])

    def invited(self) -> None:
        """Return a token for one more node."""
        if self.module.check_mode:
            self.finish(changed=False, token="")
        token = self.pcsx.data(self.pcsx.call("cluster", "token"))["token"]
        self.finish(changed=False, token=token)

    def started(self) -> None:
        """Let the node run resources."""
        self.finish(changed=self.run_cluster_command("start", *self.node_argument()))

    def stopped(self) -> None:
        """Move everything off the node, and stop the cluster on it."""
        self.finish(changed=self.run_cluster_command("stop", *self.node_argument()))

    def absent(self) -> None:
        """Remove the node permanently."""
        node = self.params["node"]
        cluster = self.info["cluster"]
        if not node:
            self.module.fail_json(msg="state=absent needs the name of the node")
        if not cluster or node not in self.info["nodes"]:
            self.finish(changed=False)
        if node == self.info["name"]:
            self.run_cluster_command("destroy", cluster)
        else:
            self.wait_until_off(node)
            self.run_cluster_command("node", "remove", node)
        self.finish(changed=True)

    def wait_until_off(self, node: str) -> None:
        """Wait while the cluster can still confirm automatically that the lost node is off."""
        deadline = time.monotonic() + self.params["wait"]
        while not self.module.check_mode and time.monotonic() < deadline:
            if not is_recovery_pending(self.pcsx.call("status").get("data"), node):
                break
            time.sleep(1)
        self.params["wait"] = 0  # Nothing is waited for after the removal.

    def node_argument(self) -> list[str]:
        """Return the command's node argument, if the task has one."""
        return [self.params["node"]] if self.params["node"] else []

    def run_cluster_command(self, *arguments: str, secret: bool = False) -> bool:
        """Run `pcsx cluster WORDS`, and return whether it changed, or would change, anything."""
        if self.module.check_mode:
            return self.would_change(arguments[0])
        return bool(self.pcsx.apply("cluster", *arguments, secret=secret).get("changed"))

    def would_change(self, verb: str) -> bool:
        """Return whether a start or stop would change the node's state."""
        if verb not in ("start", "stop"):
            return True
        response = self.pcsx.call("status")
        nodes = (response.get("data") or {}).get("nodes", [])
        name = self.params["node"] or self.info["name"]
        online = any(node["name"] == name and node["online"] for node in nodes)
        return online is (verb == "stop")

    def finish(self, *, changed: bool, founded: bool = False, **returned) -> None:
        """Exit the module successfully."""
        if changed and not self.module.check_mode:
            self.info = self.pcsx.data(self.pcsx.call("cluster", "info"))
        info = {"cluster": self.info["cluster"], "nodes": self.info["nodes"]}
        self.module.exit_json(changed=changed, founded=founded, **info, **returned)


def is_recovery_pending(status: dict | None, name: str) -> bool:
    """Return whether the cluster will confirm without an operator that the lost node is off."""
    node = next(
        (candidate for candidate in (status or {}).get("nodes", []) if candidate["name"] == name),
        None,
    )
    if node is None or node["online"]:
        return False
    if node["unclean"]:
        fencing = status["cluster"]["fencing"]
        can_fence = fencing["devices"] or fencing["watchdog_timeout_ms"]
        has_failed = any(case["target"] == name for case in fencing["failed"])
        return bool(can_fence) and not node["uncovered"] and not has_failed
    return node["lost"] and node["takeover_s"] is not None


def format_node(name: str, addresses) -> str:
    """Return a node as `NAME=ADDRESS,ADDRESS`."""
    if isinstance(addresses, list):
        addresses = ",".join(addresses)
    return f"{name}={addresses}" if addresses else name


if __name__ == "__main__":
    main()
