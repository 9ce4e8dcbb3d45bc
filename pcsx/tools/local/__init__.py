"""The caller's own process: the way to the daemon, files, and the tools that use the shell."""
