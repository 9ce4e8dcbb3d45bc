"""The agent `ocf:pcsx:deployment`. The file service uses its modules to prepare standbys."""
