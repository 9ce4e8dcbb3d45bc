"""A file system that is mounted on one node at a time."""
