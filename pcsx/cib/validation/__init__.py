"""Checks of a configuration, or of a change to it, that a schema cannot express."""
