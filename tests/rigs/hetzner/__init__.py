"""A stand-in for the Hetzner Cloud API. See README.md."""
