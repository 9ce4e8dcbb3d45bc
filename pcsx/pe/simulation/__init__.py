"""What would happen: transitions and hypothetical events, applied to a copy of the CIB."""
