---
pcsx_install_by_apt: "{{ pcsx_package | length == 0 or pcsx_package.endswith('.deb') }}"
