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

- name: Find the former member of this host
  ansible.builtin.set_fact:
    jeroboam_sponsor: "{{ jeroboam_sponsors[0].item }}"
    jeroboam_group_id: "{{ (jeroboam_sponsors[0].stdout | from_json).cluster }}"
    jeroboam_former: >-
      {{ (jeroboam_sponsors[0].stdout | from_json).members
      | selectattr('peer_address', 'match', (jeroboam_host | regex_escape) ~ ':[0-9]+$') | map(attribute='number') | list }}

# The data may only be unmounted.
- name: Check that it may be removed
  ansible.builtin.assert:
    that: jeroboam_former | difference(jeroboam_remove | map('int')) | length == 0
    fail_msg: >-
      This host was member {{ jeroboam_former | join(', ') }}, but has no data in /var/lib/jeroboam.
      If the data is lost, run again with -e '{"jeroboam_remove": {{ jeroboam_former }}}'.
    quiet: true

- name: Remove it, because its successor needs the address
  ansible.builtin.command: "{{ jeroboam_cli }} member remove {{ item }}"
  delegate_to: "{{ jeroboam_sponsor }}"
  loop: "{{ jeroboam_former }}"
  changed_when: true

- name: Create a join token
  ansible.builtin.command: "{{ jeroboam_cli }} member add --valid 15m --json"
  delegate_to: "{{ jeroboam_sponsor }}"
  changed_when: true
  no_log: true
  register: jeroboam_invitation

- name: Take its number
  ansible.builtin.set_fact:
    jeroboam_number: "{{ (jeroboam_invitation.stdout | from_json).member }}"
    jeroboam_certificates: "{{ jeroboam_site_path }}/pki/member-{{ (jeroboam_invitation.stdout | from_json).member }}"
    jeroboam_entry: JEROBOAM__CLUSTER__TOKEN={{ (jeroboam_invitation.stdout | from_json).token }}
  no_log: true

- name: Issue the certificate for that number
  ansible.builtin.command:
    argv: [jeroboam, pki, member, "{{ jeroboam_number }}", --dir, "{{ jeroboam_site_path }}/pki", --cluster, "{{ jeroboam_group_id }}"]
    creates: "{{ jeroboam_certificates }}"
  delegate_to: localhost
  become: false
