---
- name: Wait for a healthy group
  block:
    # Not every alarm counts, because this run may be its remedy. Members up to 0.3.0 report only their health.
    - name: Wait until every member is ready
      ansible.builtin.command: "{{ jeroboam_cli }} status --json"
      changed_when: false
      register: jeroboam_health
      until: >-
        jeroboam_health.rc == 0
        and (jeroboam_health.stdout | from_json).can_restart | default((jeroboam_health.stdout | from_json).health == 'healthy')
      retries: "{{ jeroboam_retries }}"
      delay: 2
  rescue:
    - name: Read the status
      ansible.builtin.command: "{{ jeroboam_cli }} status"
      changed_when: false
      failed_when: false
      register: jeroboam_health

    - name: Stop, because the group can spare no member
      ansible.builtin.fail:
        msg: "{{ [advice] + jeroboam_health.stdout_lines + jeroboam_health.stderr_lines }}"
      vars:
        advice: The group is not healthy. If a member is stopped, run the role with --limit for its host first. The status is
