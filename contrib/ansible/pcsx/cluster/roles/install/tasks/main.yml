---
- name: Create the bootstrap key
  ansible.builtin.shell:
    cmd: umask 077 && mkdir -p "$(dirname "$KEY")" && head -c 32 /dev/urandom >"$KEY"
    creates: "{{ pcsx_key }}"
  environment:
    KEY: "{{ pcsx_key }}"
  delegate_to: localhost
  become: false
  run_once: true

# Anyone who has the key can add machines to a new cluster, so it must not be committed.
- name: Keep the key out of git
  ansible.builtin.shell:
    cmd: |
      set -e
      cd "$(dirname "$KEY")"
      name=$(basename "$KEY")
      if git ls-files --error-unmatch -- "$name" >/dev/null 2>&1; then
        # A key that Ansible Vault has encrypted may be committed.
        head -c 14 -- "$name" | grep -q '^.ANSIBLE_VAULT' || echo tracked
      elif [ -w . ] && ! head -c 14 -- "$name" | grep -q '^.ANSIBLE_VAULT'; then
        grep -qsxF -- "/$name" .gitignore || { printf '\n/%s\n' "$name" >>.gitignore; echo added; }
      fi
  environment:
    KEY: "{{ pcsx_key }}"
  register: pcsx_install_ignored
  changed_when: pcsx_install_ignored.stdout == 'added'
  delegate_to: localhost
  become: false
  run_once: true

- name: Warn if git tracks the key
  ansible.builtin.debug:
    msg: >-
      WARNING: git tracks {{ pcsx_key }}, the nodes' secret key. Delete it with git rm, and run the
      playbook again to create a new key. To share the new key, encrypt it with ansible-vault.
  when: pcsx_install_ignored.stdout | default('') == 'tracked'
  run_once: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ pcsx_package }}"
    dest: "{{ '/usr/local/bin/.pcsx-download' if pcsx_install_is_binary | bool else pcsx_install_file }}"
    mode: "{{ '0755' if pcsx_install_is_binary | bool else '0644' }}"
  register: pcsx_install_copied
  when: pcsx_package | length > 0

# The binary installs itself, because it must be able to refuse an upgrade. It also runs again if an
# earlier run was refused or interrupted.
- name: Install the standalone binary, and restart the daemon if it is running
  ansible.builtin.shell:
    cmd: |
      if [ -e /etc/systemd/system/pcsx.service ] &&
        [ "$(sha256sum <.pcsx-download)" = "$(sha256sum <pcsx)" ]; then exit; fi
      ./.pcsx-download install-unit
    chdir: /usr/local/bin
  register: pcsx_install_binary
  changed_when: pcsx_install_binary.stdout | length > 0
  when: pcsx_install_is_binary | bool and not ansible_check_mode

- name: Check whether pcsx is already installed
  ansible.builtin.command: pcsx --version
  environment:
    PATH: /usr/local/bin:/usr/bin:/bin
  register: pcsx_install_found
  changed_when: false
  failed_when: false
  check_mode: false
  when: pcsx_package | length == 0

- name: Install pcsx
  # In check mode, the package was not copied.
  when:
    - not pcsx_install_is_binary | bool
    - pcsx_package | length == 0 or not ansible_check_mode
    - pcsx_package | length > 0 or pcsx_install_found.rc != 0
  block:
    - name: Install the Debian package
      ansible.builtin.apt:
        deb: "{{ pcsx_install_file }}"
      when: pcsx_package.endswith('.deb')

    # Ansible's modules for dnf and zypper need Python bindings or an additional collection.
    - name: Install the rpm
      ansible.builtin.shell:
        cmd: |
          set -e
          package=$(rpm --query --package "$FILE")
          if rpm --quiet --query "$package"; then exit; fi
          if command -v dnf >/dev/null; then
            dnf --assumeyes install "$FILE"
          else
            zypper --non-interactive install --allow-unsigned-rpm "$FILE"
          fi
          rpm --query "$package"
      environment:
        FILE: "{{ pcsx_install_file }}"
      register: pcsx_install_rpm
      changed_when: pcsx_install_rpm.stdout | length > 0
      when: pcsx_package.endswith('.rpm')

    - name: Install pcsx from your own apt repository
      ansible.builtin.apt:
        name: pcsx
        update_cache: true
        cache_valid_time: 3600
      register: pcsx_install_installed
      when: pcsx_package | length == 0
  rescue:
    - name: Explain how to obtain pcsx
      ansible.builtin.fail:
        msg: >-
          pcsx could not be installed, and no distribution includes it. Set pcsx_package to the
          file that `make deb` or `make rpm` builds for this host's system. On other systems, use
          the file that `make onefile` builds, or run `make install` on the host first and leave
          pcsx_package empty.

- name: Check whether the node is in a cluster
  ansible.builtin.find:
    paths: /var/lib/pcsx
    patterns: [member.json, remote.json]
    recurse: true
    depth: 2
  register: pcsx_install_membership

# A node of a cluster needs no key, and would delete it again.
- name: Copy the key
  ansible.builtin.copy:
    src: "{{ pcsx_key }}"
    dest: /etc/pcsx/bootstrap.key
    mode: "0600"
  # The diff would reveal the key.
  diff: false
  # In check mode, a new key was not created.
  when: (not ansible_check_mode or pcsx_key is file) and pcsx_install_membership.matched == 0

- name: Set the node's name
  ansible.builtin.lineinfile:
    path: /etc/pcsx/pcsx.toml
    regexp: "^#?name ="
    line: 'name = "{{ pcsx_name }}"'
    create: true
    mode: "0644"
  when: pcsx_name | length > 0

- name: Start the units
  # In check mode, a new host does not have them yet.
  when: >-
    not (ansible_check_mode
    and (pcsx_install_copied is changed or pcsx_install_installed is changed))
  block:
    - name: Start and enable the daemon
      ansible.builtin.systemd_service:
        name: pcsx
        state: started
        enabled: true

    - name: Write metrics for the node exporter
      ansible.builtin.systemd_service:
        name: pcsx-metrics.timer
        state: started
        enabled: true
      when: pcsx_metrics | bool
