---
- name: Find a member that can write
  ansible.builtin.import_tasks: find_sponsor.yml

- name: Find the former member of this host
  ansible.builtin.set_fact:
    jeroboam_former: >-
      {{ jeroboam_view.members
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

- name: Record the invitation, in case this run fails
  ansible.builtin.copy:
    content: "{{ jeroboam_number }}"
    dest: "{{ jeroboam_invited }}"
    mode: "0600"

- name: Issue the certificate for that number
  ansible.builtin.command:
    argv:
      [jeroboam, pki, member, "{{ jeroboam_number }}", --dir, "{{ jeroboam_site_path }}/pki", --cluster, "{{ jeroboam_view.cluster }}"]
    creates: "{{ jeroboam_certificates }}"
  delegate_to: localhost
  become: false
