"""A node as a member of its cluster: it makes the parts, and gives each its events and timers."""
