"""The review that every change of the configuration passes before it is committed."""
