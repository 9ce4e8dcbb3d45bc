---
- name: Check which cluster each host is in
  pcsx.cluster.info:
    gather: []
  register: pcsx_nodes_info

- name: Record each host's address
  ansible.builtin.set_fact:
    pcsx_nodes_address: "{{ pcsx_address }}"

- name: List the hosts that are members
  ansible.builtin.set_fact:
    pcsx_nodes_members: >-
      {{ ansible_play_hosts | map('extract', hostvars)
         | selectattr('pcsx_nodes_info.cluster', 'equalto', pcsx_cluster)
         | map(attribute='inventory_hostname') | list }}

- name: Create the cluster
  pcsx.cluster.member:
    cluster: "{{ pcsx_cluster }}"
    nodes: >-
      {{ dict(ansible_play_hosts | map('extract', hostvars, ['pcsx_nodes_info', 'name'])
         | zip(ansible_play_hosts | map('extract', hostvars, 'pcsx_nodes_address'))) }}
    profile: "{{ pcsx_profile | default(omit, true) }}"
  run_once: true
  when: not pcsx_nodes_members

- name: Add new hosts to the cluster
  ansible.builtin.include_tasks: join.yml
  when:
    - pcsx_nodes_members | length > 0
    - inventory_hostname not in pcsx_nodes_members
