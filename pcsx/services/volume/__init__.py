"""Volumes: directories that follow a service, because DRBD mirrors them to a second node."""
