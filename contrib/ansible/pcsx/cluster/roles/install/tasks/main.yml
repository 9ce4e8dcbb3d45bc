---
- name: Make the key by which the nodes trust each other
  ansible.builtin.shell:
    cmd: umask 077 && mkdir -p "$(dirname "$KEY")" && head -c 32 /dev/urandom >"$KEY"
    creates: "{{ pcsx_key }}"
  environment:
    KEY: "{{ pcsx_key }}"
  delegate_to: localhost
  become: false
  run_once: true

# Whoever has the key can add machines to a new cluster, so it must not reach a repository.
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

- name: Warn of a key that git tracks
  ansible.builtin.debug:
    msg: >-
      WARNING: git tracks {{ pcsx_key }}, the secret key of the nodes. Delete it with git rm and run
      the playbook again to create a new one, and encrypt that with ansible-vault to share it.
  when: pcsx_install_ignored.stdout | default('') == 'tracked'
  run_once: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ pcsx_package }}"
    dest: "{{ '/var/cache/' ~ (pcsx_package | basename) if pcsx_install_by_apt | bool else '/usr/local/bin/pcsx' }}"
    mode: "{{ '0644' if pcsx_install_by_apt | bool else '0755' }}"
  register: pcsx_install_copied
  when: pcsx_package | length > 0

- name: Install the units of the one file, and restart a running daemon with it
  ansible.builtin.command: /usr/local/bin/pcsx install-unit
  args:
    # The unit is missing after a run that was interrupted here.
    creates: "{{ omit if pcsx_install_copied is changed else '/etc/systemd/system/pcsx.service' }}"
  when: not pcsx_install_by_apt | bool and not ansible_check_mode

- name: Look for a pcsx that was installed in another way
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
    - pcsx_install_by_apt | bool
    - pcsx_package | length == 0 or not ansible_check_mode
    - pcsx_package | length > 0 or pcsx_install_found.rc != 0
  block:
    - name: Install the Debian package
      ansible.builtin.apt:
        name: "{{ omit if pcsx_package else 'pcsx' }}"
        deb: "{{ '/var/cache/' ~ (pcsx_package | basename) if pcsx_package else omit }}"
        update_cache: "{{ omit if pcsx_package else true }}"
        cache_valid_time: "{{ omit if pcsx_package else 3600 }}"
      register: pcsx_install_installed
  rescue:
    - name: Report how to get pcsx
      ansible.builtin.fail:
        msg: >-
          pcsx could not be installed, and no distribution has it. On Debian, set pcsx_package to
          the file that `make deb` builds. Elsewhere, set it to the file that `make onefile`
          builds, or run `make install` on the host first and leave pcsx_package empty.

- name: Copy the key
  ansible.builtin.copy:
    src: "{{ pcsx_key }}"
    dest: /etc/pcsx/bootstrap.key
    mode: "0600"
  # The difference would show the key.
  diff: false
  # In check mode, a new key was not made.
  when: not ansible_check_mode or pcsx_key is file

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
    - name: Start the daemon, now and at boot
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
