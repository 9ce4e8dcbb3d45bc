"""The shell's side of the service `galera`."""
