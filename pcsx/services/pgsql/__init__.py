"""PostgreSQL with the stock agent `pgsql`."""
