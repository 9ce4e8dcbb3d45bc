"""The agent `ocf:pcsx:virtual-ip`, which needs no other program."""
