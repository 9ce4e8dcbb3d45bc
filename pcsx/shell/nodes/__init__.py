"""Checks and actions that commands run on the nodes of a live cluster."""
