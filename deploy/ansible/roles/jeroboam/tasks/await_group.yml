---
- name: Wait for a healthy group
  block:
    # A member that would not start with its present files is no obstacle, because this run replaces them.
    # The command of 0.3.0 and earlier reports only the health.
    - name: Wait until every member is ready
      ansible.builtin.command: "{{ jeroboam_cli }} status --json"
      changed_when: false
      register: jeroboam_health
      until: >-
        jeroboam_health.rc == 0
        and ((jeroboam_health.stdout | from_json).health == 'healthy'
        or (jeroboam_health.stdout | from_json).restart_obstacles | default(['alarm']) | difference(['next_start']) | length == 0)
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
