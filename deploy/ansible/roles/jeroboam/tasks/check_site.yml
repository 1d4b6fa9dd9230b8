---
# The files of another site would lock out the group's tenants and nodes. The group's ID changes with a restore, but its CA does not.
- name: Read the member's peer CA
  ansible.builtin.slurp:
    src: /etc/jeroboam/tls/ca.pem
  delegate_to: "{{ jeroboam_checked }}"
  failed_when: false
  register: jeroboam_peer_ca

- name: Check that it is the site's
  ansible.builtin.assert:
    that: theirs | regex_findall(pattern) | intersect(lookup('file', path) | regex_findall(pattern)) | length > 0
    fail_msg: >-
      {{ jeroboam_checked }} belongs to a group with another CA than {{ path }}.
      Use that group's directory; the manual's page on the setup says how to replace a lost one.
    quiet: true
  vars:
    path: "{{ jeroboam_site_path }}/pki/ca.pem"
    theirs: "{{ jeroboam_peer_ca.content | b64decode }}"
    pattern: BEGIN CERTIFICATE-----\s+([^-]+)
  when: jeroboam_peer_ca.content is defined and path is exists
