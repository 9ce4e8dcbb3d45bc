"""Health checks and the state of replicas, as the scheduler sees them."""
