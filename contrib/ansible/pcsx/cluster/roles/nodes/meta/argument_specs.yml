---
argument_specs:
  main:
    short_description: Form a cluster from the hosts of a play
    description:
      - Creates the cluster if no host is a member. Otherwise, new hosts join it.
      - A new host with the name of a lost node replaces that node, once the lost machine is known to
        be off. The role waits until it is fenced or has stopped its own resources.
      - If that cannot be confirmed, for example without fencing, the role fails for that host. Check the
        lost machine, run C(pcsx stonith confirm NODE --force) on a member, and run the playbook again.
    options:
      pcsx_cluster:
        description: The name of the cluster.
        type: str
        default: cluster
      pcsx_address:
        description: This host's cluster address, or a list with one address for each link.
        type: raw
      pcsx_profile:
        description: The timing profile of a new cluster. If it is empty, the setup chooses one.
        type: str
        choices: ["", fast, standard, vm, wan]
        default: standard
