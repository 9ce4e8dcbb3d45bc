"""The shell's side of the service `gfs2`."""
