"""Hetzner Cloud: one token fences servers and moves addresses. It is experimental."""
