"""Fixtures of the tests of Hetzner Cloud."""

from tests.services.hetzner.cloud_support import cloud

__all__ = ["cloud"]
