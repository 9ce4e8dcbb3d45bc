---
argument_specs:
  main:
    short_description: Install pcsx on a host and start its daemon
    options:
      pcsx_package:
        description:
          - The Debian package on the controller, or for hosts without apt the one executable file.
          - If empty, the host's own pcsx is used, or the package from your own apt repository.
        type: str
        default: ""
      pcsx_key:
        description: The file on the controller with the key by which the nodes trust each other.
        type: str
      pcsx_name:
        description: The node's name. Empty, it is the host's name up to its first dot.
        type: str
        default: ""
      pcsx_metrics:
        description: Write metrics for the node exporter's textfile collector.
        type: bool
        default: false
