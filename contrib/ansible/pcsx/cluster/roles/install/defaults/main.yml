---
# The file on the controller that `make deb`, `make rpm` or `make onefile` builds.
# If empty, pcsx is installed from your own apt repository, unless it is already installed.
pcsx_package: ""
# The bootstrap key on the controller, which authenticates new nodes. It is created if missing.
# It is a secret, so the role adds it to a .gitignore in its directory.
pcsx_key: "{{ playbook_dir }}/secret/pcsx.key"
# The node's name. Defaults to the short host name.
pcsx_name: ""
# Write metrics for the node exporter's textfile collector, every 15 s.
pcsx_metrics: false
