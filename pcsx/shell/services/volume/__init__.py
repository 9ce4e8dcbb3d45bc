"""The shell's side of the service `volume`."""
