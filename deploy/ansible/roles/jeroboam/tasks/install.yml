---
# If this run is interrupted, the next one must still restart the member.
- name: Forget the digest of the last start
  ansible.builtin.file:
    path: "{{ jeroboam_applied }}"
    state: absent
  when: jeroboam_is_outdated

- name: Install the package
  when: jeroboam_needs_package
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ jeroboam_package_path }}"
        dest: /var/cache/jeroboam.deb
        mode: "0644"

    # The module apt would first have to download its Python library.
    - name: Run apt-get  # noqa: command-instead-of-module
      ansible.builtin.command: >-
        apt-get install --yes -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold
        {{ '--allow-downgrades' if jeroboam_allow_downgrade | bool else '' }} /var/cache/jeroboam.deb
      environment:
        DEBIAN_FRONTEND: noninteractive
      changed_when: true
  always:
    - name: Delete the copy
      ansible.builtin.file:
        path: /var/cache/jeroboam.deb
        state: absent

- name: Copy the passwords and the API's certificate
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /etc/jeroboam/
    owner: root
    group: jeroboam
    mode: "0640"
  loop: "{{ jeroboam_reloaded }}"
  loop_control:
    label: "{{ item | basename }}"
  diff: false

- name: Copy the CAs and other files
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /etc/jeroboam/
    owner: root
    group: jeroboam
    mode: "0640"
  loop: "{{ jeroboam_files | reject('search', '/jeroboam[.]toml$') | reject('in', jeroboam_reloaded) }}"
  loop_control:
    label: "{{ item | basename }}"
  diff: false
  register: jeroboam_copied

- name: Write the configuration
  ansible.builtin.copy:
    content: "{{ lookup('file', jeroboam_site_path ~ '/etc/jeroboam.toml', rstrip=false) | replace('MEMBER_ADDRESS', jeroboam_host) }}"
    dest: /etc/jeroboam/jeroboam.toml
    owner: root
    group: jeroboam
    mode: "0640"
    validate: jeroboam config show --config %s
  when: jeroboam_site_path ~ '/etc/jeroboam.toml' in jeroboam_files
  diff: false
  register: jeroboam_configured
