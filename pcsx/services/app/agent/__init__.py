"""The agent `ocf:pcsx:app`, which has systemd run a command."""
