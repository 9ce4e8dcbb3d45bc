"""A service to copy: the systemd unit `example`, behind a virtual IP."""
