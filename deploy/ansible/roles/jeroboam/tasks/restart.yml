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
    - name: Show the cause
      ansible.builtin.import_tasks: show_log.yml
