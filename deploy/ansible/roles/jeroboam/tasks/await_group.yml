---
- name: Wait until every member is ready
  ansible.builtin.command: "{{ jeroboam_cli }} status"
  changed_when: false
  register: jeroboam_health
  until: "jeroboam_health.stdout_lines | first | default('') is search(': healthy$')"
  retries: "{{ jeroboam_retries }}"
  delay: 2
