"""The agent `ocf:pcsx:compose`, which runs a Compose stack with Docker or Podman."""
