"""The shell's side of the service `virtual_ip`."""
