"""Tests of the Compose agent."""
