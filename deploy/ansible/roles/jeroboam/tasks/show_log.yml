---
- name: Read the member's log
  ansible.builtin.command: journalctl --unit jeroboam --lines 15 --output cat --no-pager
  changed_when: false
  register: jeroboam_log

- name: Stop before the next host
  ansible.builtin.fail:
    msg: "{{ ['The member does not serve requests. Its log ends with:'] + jeroboam_log.stdout_lines }}"
