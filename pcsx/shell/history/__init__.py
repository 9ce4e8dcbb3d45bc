"""What happened in a cluster: committed changes, recorded events and their timeline."""
