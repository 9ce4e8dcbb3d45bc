"""Virtual IPs."""
