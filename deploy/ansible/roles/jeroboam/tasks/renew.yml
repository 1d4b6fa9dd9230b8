---
# This needs no healthy group and no restart, so it also works after the certificates have expired.
- name: Renew the site's certificates that are due
  ansible.builtin.command:
    argv:
      - jeroboam
      - pki
      - renew
      - --json
      - --dir={{ jeroboam_site_path }}/pki
      - --valid={{ jeroboam_certificate_lifetime }}
      - --ca-valid={{ jeroboam_ca_lifetime }}
  delegate_to: localhost
  become: false
  register: jeroboam_renewal
  # One that cannot be renewed, such as a former member's, gets a note and must not keep the others from theirs.
  failed_when: jeroboam_renewal.stdout == ''
  changed_when: jeroboam_renewal.stdout != '' and jeroboam_renewal.stdout | from_json | selectattr('renewed') | list | length > 0

- name: Show what is left to do
  ansible.builtin.debug:
    msg: "{{ item.file }}: {{ item.note }}"
  loop: "{{ jeroboam_renewal.stdout | from_json | rejectattr('note', 'none') | list }}"
  loop_control:
    label: "{{ item.file }}"

- name: Read each member's certificates
  ansible.builtin.command: jeroboam pki show /etc/jeroboam/tls --json
  delegate_to: "{{ item }}"
  loop: "{{ ansible_play_hosts_all }}"
  changed_when: false
  # A new host has none.
  failed_when: false
  ignore_unreachable: true
  any_errors_fatal: false
  register: jeroboam_present

- name: Give each member its renewed ones
  ansible.builtin.include_tasks: deliver.yml
  loop: "{{ jeroboam_present.results | selectattr('rc', 'defined') | selectattr('rc', 'eq', 0) | list }}"
  loop_control:
    loop_var: jeroboam_holder
    label: "{{ jeroboam_holder.item }}"
