"""Files that travel between the nodes: their store, their transfer, and release archives."""
