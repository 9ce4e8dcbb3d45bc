---
argument_specs:
  main:
    short_description: Update or reboot the nodes of a cluster, one at a time
    description:
      - Runs C(pcsx node rolling) on all hosts. The cluster updates one node at a time, so C(serial) is not needed.
      - If a node's update fails, no further updates start, and the role fails for that node and for all waiting nodes.
    options:
      pcsx_rolling_command:
        description: The command that updates a node, as a list of arguments. If empty, the node only reboots.
        type: list
        elements: str
        default: []
      pcsx_rolling_reboot:
        description: Whether the node reboots after the command.
        type: bool
        default: false
      pcsx_rolling_timeout:
        description: How many seconds to wait for a node's turn, and for the node to return from its reboot.
        type: int
        default: 14400
