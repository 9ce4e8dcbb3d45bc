"""The configured nodes, remote nodes and guests, and how they are fenced."""
