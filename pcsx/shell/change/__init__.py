"""After the review of a change: temporary changes, `--dry-run`, `--idempotent` and `--wait`."""
