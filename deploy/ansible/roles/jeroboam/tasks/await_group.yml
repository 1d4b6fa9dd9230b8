---
- name: Wait for a healthy group
  block:
    - name: Wait until every member is ready
      ansible.builtin.command: "{{ jeroboam_cli }} status"
      changed_when: false
      register: jeroboam_health
      until: "jeroboam_health.stdout_lines | first | default('') is search(': healthy$')"
      retries: "{{ jeroboam_retries }}"
      delay: 2
  rescue:
    - name: Stop, because the group can spare no member
      ansible.builtin.fail:
        msg: "{{ [advice] + jeroboam_health.stdout_lines + jeroboam_health.stderr_lines }}"
      vars:
        advice: The group is not healthy. If a member is stopped, run the role with --limit for its host first. The status is
