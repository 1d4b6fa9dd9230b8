---
- name: List the members
  ansible.builtin.command: "{{ jeroboam_cli }} member list --json"
  changed_when: false
  register: jeroboam_members

- name: Check that no host of the inventory would be removed
  ansible.builtin.assert:
    that: >-
      item.peer_address | regex_replace(':[0-9]+$', '') | trim('[]') not in groups[jeroboam_group]
      + groups[jeroboam_group] | map('extract', hostvars) | map(attribute='jeroboam_address', default='') | select | list
    fail_msg: Member {{ item.number }} is on a host of the inventory; take the host out first.
    quiet: true
  loop: "{{ jeroboam_members.stdout | from_json | selectattr('number', 'in', jeroboam_remove | map('int') | list) }}"
  loop_control:
    label: "{{ item.number }}"

- name: Remove members
  ansible.builtin.command: "{{ jeroboam_cli }} member remove {{ item }}"
  loop: "{{ jeroboam_members.stdout | from_json | map(attribute='number') | intersect(jeroboam_remove | map('int')) }}"
  changed_when: true

- name: Check the result
  ansible.builtin.import_tasks: await_group.yml

- name: Finalize the upgrade
  ansible.builtin.command: "{{ jeroboam_cli }} upgrade finalize --json"
  when: jeroboam_finalize | bool
  register: jeroboam_finalized
  changed_when: >-
    jeroboam_finalized.rc == 0
    and (jeroboam_finalized.stdout | from_json).previous_version != (jeroboam_finalized.stdout | from_json).cluster_version
