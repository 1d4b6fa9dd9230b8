---
- name: Delete the first start's drop-in and its variable
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: ["{{ jeroboam_first_start_variables }}", "{{ jeroboam_first_start }}"]
  register: jeroboam_drop_in

- name: Reload systemd  # noqa: no-handler
  ansible.builtin.systemd:
    daemon_reload: true
  when: jeroboam_drop_in is changed
