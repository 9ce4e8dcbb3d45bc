"""The guard: simulates a change with the faults of the nodes, to find what it does to services."""
