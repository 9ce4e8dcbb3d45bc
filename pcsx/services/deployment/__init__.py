"""What travels with an application: its release, files, variables and secrets."""
