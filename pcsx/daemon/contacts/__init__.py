"""The node's TCP connections beside the ring: setup and joining, visitors, and its own calls."""
