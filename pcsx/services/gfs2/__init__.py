"""The cluster file system GFS2, and its lock managers."""
