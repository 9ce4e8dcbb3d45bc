"""The shell's side of backups: `pcsx backup`, and the checks of the key `backup`."""
