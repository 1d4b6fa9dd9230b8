---
- name: Ask the other members
  ansible.builtin.command: "{{ jeroboam_cli }} status --json"
  delegate_to: "{{ item }}"
  loop: "{{ jeroboam_peers }}"
  changed_when: false
  failed_when: false
  register: jeroboam_answers

- name: Choose one that can write
  ansible.builtin.set_fact:
    jeroboam_sponsors: "{{ jeroboam_answers.results | selectattr('rc', 'eq', 0) | rejectattr('stdout', 'search', pattern) | list }}"
  vars:
    pattern: '"health":"cannot write"'

- name: Check that the group has a quorum
  ansible.builtin.assert:
    that: jeroboam_sponsors | length > 0
    fail_msg: None of {{ jeroboam_peers | join(', ') }} can write, so no member can join; start them, or recover the group.
    quiet: true

- name: Take its view of the group
  ansible.builtin.set_fact:
    jeroboam_sponsor: "{{ jeroboam_sponsors[0].item }}"
    jeroboam_view: "{{ jeroboam_sponsors[0].stdout | from_json }}"

- name: Check that the group is this site's
  ansible.builtin.include_tasks: check_site.yml
  vars:
    jeroboam_checked: "{{ jeroboam_sponsor }}"
