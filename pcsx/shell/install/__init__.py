"""This machine's installation: its files, and the daemon's restart after an upgrade."""
