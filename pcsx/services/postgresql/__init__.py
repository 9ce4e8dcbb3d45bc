"""PostgreSQL with the bundled agent."""
