"""The process that moves files between the nodes, so that the daemon carries no bulk data."""
