"""The agent `ocf:pcsx:backup`, the process that takes each backup, and the calls of restic."""
