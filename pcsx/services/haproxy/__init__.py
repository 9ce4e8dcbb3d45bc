"""The load balancer HAProxy."""
