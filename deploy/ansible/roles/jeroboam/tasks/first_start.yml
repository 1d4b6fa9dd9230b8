---
- name: Find the other members
  ansible.builtin.import_tasks: find_peers.yml

- name: Prepare to join the group
  ansible.builtin.include_tasks: invite.yml
  when: jeroboam_peers | length > 0

- name: Prepare to create the group
  when: jeroboam_peers | length == 0
  block:
    - name: Check that this cannot become a second group
      ansible.builtin.assert:
        that:
          - jeroboam_others.results | rejectattr('stat', 'defined') | list | length == 0
          - jeroboam_created is not exists
        fail_msg: >-
          No host that responds has data, but a group may exist. All hosts of the inventory must respond.
          If they do and {{ jeroboam_created }} exists, restore a backup, or delete that file to start again with an empty group.
        quiet: true

    - name: Take the first member's certificate
      ansible.builtin.set_fact:
        jeroboam_certificates: "{{ jeroboam_site_path }}/pki/member-1"
        jeroboam_entry: JEROBOAM__CLUSTER__BOOTSTRAP=true

- name: Copy the member's certificate and the master key
  ansible.builtin.copy:
    src: "{{ jeroboam_certificates }}/"
    dest: /etc/jeroboam/tls/
    owner: jeroboam
    group: jeroboam
    mode: "0600"
    directory_mode: "0700"
  diff: false

# Neither the token nor the permission to bootstrap may outlast this start.
- name: Start the member for the first time
  block:
    - name: Create the directory for a drop-in
      ansible.builtin.file:
        path: "{{ jeroboam_first_start | dirname }}"
        state: directory
        mode: "0755"

    # Every user can read a unit's Environment= through systemd.
    - name: Write the drop-in and its variable
      ansible.builtin.copy:
        content: "{{ item.content }}\n"
        dest: "{{ item.dest }}"
        mode: "{{ item.mode }}"
      loop:
        - { dest: "{{ jeroboam_first_start_variables }}", mode: "0600", content: "{{ jeroboam_entry }}" }
        - { dest: "{{ jeroboam_first_start }}", mode: "0644", content: "[Service]\nEnvironmentFile=-{{ jeroboam_first_start_variables }}" }
      no_log: true

    - name: Start the service
      ansible.builtin.import_tasks: restart.yml
  always:
    - name: Delete the drop-in
      ansible.builtin.import_tasks: delete_drop_in.yml
