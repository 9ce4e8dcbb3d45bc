---
# The name of the cluster.
pcsx_cluster: cluster
# This host's cluster address, or a list with one address for each link.
pcsx_address: "{{ ansible_host | default(inventory_hostname) }}"
# The timing profile of a new cluster: fast, standard, vm or wan.
# Empty: vm if any host is a virtual machine, and otherwise standard.
pcsx_profile: ""
