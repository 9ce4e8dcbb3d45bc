"""Fixtures of the tests of the Compose agent."""

from tests.services.compose.agent.engine_support import docker

__all__ = ["docker"]
