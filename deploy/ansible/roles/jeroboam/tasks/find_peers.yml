---
- name: Look for data on the other hosts
  ansible.builtin.stat:
    path: "{{ jeroboam_identity }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups[jeroboam_group] | difference([inventory_hostname]) }}"
  ignore_unreachable: true
  any_errors_fatal: false
  register: jeroboam_others

- name: Decide whether the group exists
  ansible.builtin.set_fact:
    jeroboam_peers: >-
      {{ jeroboam_others.results | selectattr('stat', 'defined') | selectattr('stat.exists') | map(attribute='item') | list }}
