"""Other agents and systemd units, which have no recipe."""
