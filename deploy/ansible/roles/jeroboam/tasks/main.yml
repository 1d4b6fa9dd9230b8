---
- name: Check the hosts' systems
  ansible.builtin.import_tasks: check_system.yml
  when: inventory_hostname == ansible_play_hosts_all | first

# All hosts get them first, because the group needs every member's before one can restart.
- name: Renew the certificates
  ansible.builtin.include_tasks: renew.yml
  when:
    - inventory_hostname == ansible_play_hosts_all | first
    - (jeroboam_site_path ~ '/pki/ca.key') is exists
    - not ansible_check_mode

- name: Compare the host with the package and the site
  ansible.builtin.import_tasks: inspect.yml

- name: Report the pending change
  ansible.builtin.debug:
    msg: "{{ 'restart with a new package or configuration' if jeroboam_is_member else 'install a new member' }}"
  changed_when: true
  when: ansible_check_mode and (jeroboam_is_outdated or not jeroboam_is_member)

- name: Change the host
  when: not ansible_check_mode
  block:
    - name: Clean up after an interrupted first start
      ansible.builtin.import_tasks: delete_drop_in.yml

    - name: Clean up after a failed join
      ansible.builtin.include_tasks: withdraw.yml
      when: jeroboam_last_invitation.content is defined and (jeroboam_joining.stat.exists or not jeroboam_is_member)

    - name: Wait for a healthy group before a running member is touched
      ansible.builtin.import_tasks: await_group.yml
      when: jeroboam_is_running and jeroboam_is_outdated

    - name: Install the package and the files
      ansible.builtin.import_tasks: install.yml

    - name: Create or join the group
      ansible.builtin.include_tasks: first_start.yml
      when: not jeroboam_is_member

    - name: Run the member with them
      ansible.builtin.import_tasks: run.yml

    - name: Change the group after its last host
      ansible.builtin.include_tasks: finish.yml
      when: inventory_hostname == ansible_play_hosts_all | last
