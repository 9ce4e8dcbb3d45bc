---
# The command that updates a node, as a list of words. Empty: only reboot.
pcsx_rolling_command: []
# Whether the node reboots after the command.
pcsx_rolling_reboot: false
# Longest wait of a node for its turn, and for its return from the reboot, in seconds.
pcsx_rolling_timeout: 14400
