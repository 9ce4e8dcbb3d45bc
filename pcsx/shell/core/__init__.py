"""What every command is built from: its `Run`, the command tree, arguments and help."""
