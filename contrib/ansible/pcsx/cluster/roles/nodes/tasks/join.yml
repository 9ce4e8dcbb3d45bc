---
- name: Check whether the cluster has a node with this host's name
  pcsx.cluster.info:
  delegate_to: "{{ pcsx_nodes_members[0] }}"
  register: pcsx_nodes_seen

- name: Reject a name that another machine is using
  ansible.builtin.assert:
    that: not (pcsx_nodes_seen.nodes[pcsx_nodes_info.name].online | default(false))
    fail_msg: "Another machine is already using the node name {{ pcsx_nodes_info.name }}. Set pcsx_name for this host."
    quiet: true

- name: Remove the lost node that this host replaces
  pcsx.cluster.member:
    state: absent
    node: "{{ pcsx_nodes_info.name }}"
    wait: 600
  delegate_to: "{{ pcsx_nodes_members[0] }}"
  throttle: 1
  when: pcsx_nodes_info.name in pcsx_nodes_seen.nodes

- name: Get a join token
  pcsx.cluster.member:
    state: invited
  delegate_to: "{{ pcsx_nodes_members[0] }}"
  register: pcsx_nodes_invited
  no_log: true

- name: Join the cluster
  pcsx.cluster.member:
    cluster: "{{ pcsx_cluster }}"
    token: "{{ pcsx_nodes_invited.token }}"
    addresses: "{{ [pcsx_nodes_address] | flatten }}"
  throttle: 1
