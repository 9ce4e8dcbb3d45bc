"""What the commands of PostgreSQL and Redis share: adoption, release and switchover."""
