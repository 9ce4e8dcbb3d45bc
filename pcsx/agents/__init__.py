"""Resource and fence agents: their names, metadata, calls and results."""
