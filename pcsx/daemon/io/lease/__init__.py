"""Has the kernel enforce the node's lease: the deadline, the packet filters and the freezer."""
