"""Why the scheduler has decided as it did, and what would change its decision."""
