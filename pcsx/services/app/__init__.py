"""Your own program, from a command or a systemd unit."""
