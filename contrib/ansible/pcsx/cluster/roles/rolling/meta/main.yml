---
galaxy_info:
  author: The pcsx maintainers
  description: Update or reboot the nodes of a cluster, one at a time
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm, trixie]
dependencies: []
