"""The past of a cluster: committed changes, recorded events, their timeline, and backups."""
