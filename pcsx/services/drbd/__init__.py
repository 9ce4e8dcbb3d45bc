"""DRBD, and databases whose data it mirrors."""
