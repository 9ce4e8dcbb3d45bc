"""A member's part in remote nodes: its connections, its calls to lost nodes, and relays."""
