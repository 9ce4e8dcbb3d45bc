---
argument_specs:
  main:
    short_description: Update or reboot the nodes of a cluster, one at a time
    description:
      - Runs C(pcsx node rolling) on all hosts. The cluster gives the turns, so C(serial) is not needed.
      - A node whose update fails keeps the turn, and the role fails for it and for those that still wait.
    options:
      pcsx_rolling_command:
        description: The command that updates a node, as a list of words. Empty means only a reboot.
        type: list
        elements: str
        default: []
      pcsx_rolling_reboot:
        description: Whether the node reboots after the command.
        type: bool
        default: false
      pcsx_rolling_timeout:
        description: Longest wait of a node for its turn, and for its return from the reboot, in seconds.
        type: int
        default: 14400
