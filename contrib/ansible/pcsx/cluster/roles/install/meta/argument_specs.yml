---
argument_specs:
  main:
    short_description: Install pcsx on a host and start its daemon
    options:
      pcsx_package:
        description:
          - The Debian package, rpm or standalone binary on the controller.
          - If empty, pcsx is installed from your own apt repository, unless it is already installed.
        type: str
        default: ""
      pcsx_key:
        description: The file on the controller that holds the bootstrap key, which authenticates new nodes.
        type: str
      pcsx_name:
        description: The node's name. Defaults to the short host name.
        type: str
        default: ""
      pcsx_metrics:
        description: Write metrics for the node exporter's textfile collector.
        type: bool
        default: false
