"""Containers: Compose stacks on Docker or Podman, and commands that start a container."""
