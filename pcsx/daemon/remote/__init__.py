"""Remote nodes, guest nodes and containers of bundles: nodes without a vote that run resources.

`node_side` is the daemon of such a machine, and `cluster_side` a member's part. They do not import
each other. Both use the modules here: the messages in `words`, and a remote node's state in `seat`.

A container has no daemon of its own. `containers` runs its operations from the container's host,
with the calls from `inside`.
"""
