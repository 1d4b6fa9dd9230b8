---
- name: Read the package's version
  ansible.builtin.command:
    argv: [dpkg-deb, --show, "{{ jeroboam_package_path }}"]
  delegate_to: localhost
  become: false
  check_mode: false
  changed_when: false
  register: jeroboam_wanted
  failed_when: jeroboam_wanted.stdout.split() | first | default('') != 'jeroboam'

- name: Read the installed version
  ansible.builtin.command:
    argv: [dpkg-query, --show, --showformat, "${db:Status-Status} ${Version}", jeroboam]
  check_mode: false
  changed_when: false
  failed_when: false
  register: jeroboam_installed

- name: Look for the member's data
  ansible.builtin.stat:
    path: "{{ jeroboam_identity }}"
  register: jeroboam_data

- name: Read the digest of the last start
  ansible.builtin.slurp:
    src: "{{ jeroboam_applied }}"
  failed_when: false
  register: jeroboam_last_digest

- name: Read the invitation of an earlier run
  ansible.builtin.slurp:
    src: "{{ jeroboam_invited }}"
  failed_when: false
  register: jeroboam_last_invitation

- name: Look for an unfinished join
  ansible.builtin.stat:
    path: "{{ jeroboam_identity | dirname }}/JOINING"
  register: jeroboam_joining

- name: Ask the member
  ansible.builtin.command: "{{ jeroboam_cli }} status --json"
  check_mode: false
  changed_when: false
  failed_when: false
  register: jeroboam_first_status

- name: Compute the digest of this run
  ansible.builtin.set_fact:
    jeroboam_version: "{{ jeroboam_wanted.stdout.split() | last }}"
    jeroboam_digest: "{{ [jeroboam_wanted.stdout, jeroboam_host, query('file', *files)] | to_json | hash('sha256') }}"
  vars:
    files: "{{ jeroboam_files | reject('in', jeroboam_reloaded) | list }}"
  no_log: true

- name: Decide
  ansible.builtin.set_fact:
    jeroboam_is_running: "{{ jeroboam_first_status.rc == 0 }}"
    jeroboam_is_member: "{{ jeroboam_data.stat.exists or jeroboam_first_status.rc == 0 }}"
    jeroboam_needs_package: "{{ jeroboam_installed.stdout != 'installed ' ~ jeroboam_version }}"
    jeroboam_is_outdated: >-
      {{ jeroboam_last_digest.content | default('') | b64decode != jeroboam_digest
      or jeroboam_installed.stdout != 'installed ' ~ jeroboam_version }}

- name: Check that a new member gets a configuration
  ansible.builtin.assert:
    that: jeroboam_is_member or jeroboam_site_path ~ '/etc/jeroboam.toml' in jeroboam_files
    fail_msg: "{{ jeroboam_site_path }}/etc/jeroboam.toml is missing; run `jeroboam setup`, or set jeroboam_site"
    quiet: true

- name: Check that a member is this site's
  ansible.builtin.include_tasks: check_site.yml
  vars:
    jeroboam_checked: "{{ inventory_hostname }}"
  when: jeroboam_is_member and not (jeroboam_last_invitation.content is defined and jeroboam_joining.stat.exists)
