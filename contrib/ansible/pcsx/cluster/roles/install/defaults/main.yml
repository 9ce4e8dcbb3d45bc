---
# The file on the controller that `make deb` builds, or for hosts without apt `make onefile`.
# Empty: the pcsx that the host has already, or else the package from your own apt repository.
pcsx_package: ""
# The key by which the nodes trust each other, on the controller. It is made if it is missing.
# It is a secret, so the role adds it to a .gitignore in its directory.
pcsx_key: "{{ playbook_dir }}/secret/pcsx.key"
# The node's name. Empty: the host's name up to its first dot.
pcsx_name: ""
# Write metrics for the node exporter's textfile collector, every 15 s.
pcsx_metrics: false
