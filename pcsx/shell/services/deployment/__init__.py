"""The shell's side of a deployment: read its files, and send them to the nodes."""
