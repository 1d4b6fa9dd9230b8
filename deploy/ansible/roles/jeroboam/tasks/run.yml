---
- name: Restart a running member
  when: jeroboam_is_running and (jeroboam_is_outdated or jeroboam_copied is changed or jeroboam_configured is changed)
  block:
    - name: Check that the group can spare it
      ansible.builtin.import_tasks: await_group.yml

    - name: Restart it
      ansible.builtin.import_tasks: restart.yml

    - name: Check that the group has it back
      ansible.builtin.import_tasks: await_group.yml

    - name: Let load balancers notice that, before the next member stops
      ansible.builtin.wait_for:
        timeout: 5

# It does not wait for a quorum, which may need the hosts after this one.
- name: Start a stopped member, and start it at boot
  block:
    - name: Start and enable the service
      ansible.builtin.systemd:
        name: jeroboam
        state: started
        enabled: true
  rescue:
    - name: Show the cause
      ansible.builtin.import_tasks: show_log.yml

- name: Forget the invitation
  ansible.builtin.file:
    path: "{{ jeroboam_invited }}"
    state: absent

- name: Record the digest of this start
  ansible.builtin.copy:
    content: "{{ jeroboam_digest }}"
    dest: "{{ jeroboam_applied }}"
    mode: "0600"

- name: Record that the group exists
  ansible.builtin.copy:
    content: "While this file exists, the Ansible role creates no new Raft group.\n"
    dest: "{{ jeroboam_created }}"
    mode: "0600"
  delegate_to: localhost
  become: false
