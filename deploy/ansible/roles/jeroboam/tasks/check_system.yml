---
# All hosts are checked before the first one changes, so that no group is left half installed.
- name: Describe each host's system
  ansible.builtin.shell: |
    . /etc/os-release
    echo "${PRETTY_NAME:-unknown}"
    command -v apt-get >/dev/null && dpkg --print-architecture || echo "no apt-get"
    test -d /run/systemd/system && echo systemd || echo "no systemd"
  delegate_to: "{{ item }}"
  loop: "{{ ansible_play_hosts_all }}"
  check_mode: false
  changed_when: false
  ignore_unreachable: true
  # Otherwise a host that does not respond would end the play in silence, although that is ignored.
  any_errors_fatal: false
  register: jeroboam_systems

- name: Read the package's architecture
  ansible.builtin.command:
    argv: [dpkg-deb, --field, "{{ jeroboam_package_path }}", Architecture]
  delegate_to: localhost
  become: false
  check_mode: false
  changed_when: false
  register: jeroboam_architecture

- name: Check that the package fits each host
  ansible.builtin.assert:
    that: item.stdout_lines[1:] == [jeroboam_architecture.stdout, 'systemd']
    fail_msg: >-
      {{ item.item }} has {{ item.stdout_lines | join(', ') }}, but the role needs Debian or Ubuntu with systemd
      on {{ jeroboam_architecture.stdout }}. Nothing was changed. Use other hosts, or run the container image there.
    quiet: true
  loop: "{{ jeroboam_systems.results | selectattr('stdout_lines', 'defined') }}"
  loop_control:
    label: "{{ item.item }}"
