"""Questions about the configured resources, such as which must run only once and how they stop."""
