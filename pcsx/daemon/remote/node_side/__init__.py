"""The daemon of a remote node, and the containers that it hosts."""
