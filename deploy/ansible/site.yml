---
- name: Install, extend and upgrade a group of Jeroboam members
  hosts: jeroboam
  # One member at a time, and none after a failure.
  serial: 1
  any_errors_fatal: true
  become: true
  gather_facts: false
  roles:
    - jeroboam
