"""The agents for Hetzner Cloud and their API client, which use only the standard library."""
