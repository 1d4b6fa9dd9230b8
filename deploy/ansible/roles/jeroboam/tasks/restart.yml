---
- name: Restart the service
  block:
    - name: Call systemd
      ansible.builtin.systemd:
        name: jeroboam
        state: restarted
        daemon_reload: true

    - name: Wait until the member serves requests, and a new one votes
      ansible.builtin.command: "{{ jeroboam_cli }} status --json"
      changed_when: false
      register: jeroboam_status
      until: >-
        jeroboam_status.rc == 0 and (jeroboam_status.stdout | from_json).health != 'cannot write'
        and (jeroboam_is_member or (jeroboam_status.stdout | from_json).members | selectattr('voter')
        | selectattr('number', 'eq', (jeroboam_status.stdout | from_json).asked) | list | length == 1)
      retries: "{{ jeroboam_retries }}"
      delay: 2
  rescue:
    - name: Read the member's log
      ansible.builtin.command: journalctl --unit jeroboam --lines 15 --output cat --no-pager
      changed_when: false
      register: jeroboam_log

    - name: Stop before the next host
      ansible.builtin.fail:
        msg: "{{ ['The member does not serve requests. Its log ends with:'] + jeroboam_log.stdout_lines }}"
