"""Tests of Compose stacks, and of commands that start containers."""
