"""A working copy of the configuration: its commands, its file formats, merging and the commit."""
