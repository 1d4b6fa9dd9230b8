---
# An earlier run has invited this host, and its token is gone. A member that has never voted holds no data that the group lacks.
- name: Stop the unfinished join
  ansible.builtin.systemd:
    name: jeroboam
    state: stopped

- name: Find the other members
  ansible.builtin.import_tasks: find_peers.yml

- name: Find a member that can write
  ansible.builtin.import_tasks: find_sponsor.yml

- name: Find the invitation
  ansible.builtin.set_fact:
    jeroboam_is_running: false
    jeroboam_own: "{{ jeroboam_view.members | selectattr('number', 'eq', jeroboam_last_invitation.content | b64decode | int) | list }}"

- name: Start again, unless the member has become a voter
  when: jeroboam_own | selectattr('voter') | list | length == 0
  block:
    - name: Withdraw the invitation
      ansible.builtin.command: "{{ jeroboam_cli }} member remove {{ item }}"
      delegate_to: "{{ jeroboam_sponsor }}"
      loop: "{{ jeroboam_own | map(attribute='number') | list }}"
      changed_when: true

    # The directory may be a mount point.
    - name: Empty the data directory
      ansible.builtin.command: find {{ jeroboam_identity | dirname }}/ -mindepth 1 -delete
      when: jeroboam_data.stat.exists
      changed_when: true

    - name: Treat the host as new
      ansible.builtin.set_fact:
        jeroboam_is_member: false
