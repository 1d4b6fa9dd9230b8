---
# A member's certificate has its number and its group in its name, and the CA's name has the site's first group.
- name: Find the site's certificates with the same names
  ansible.builtin.set_fact:
    jeroboam_issued: >-
      {{ jeroboam_renewal.stdout | from_json | selectattr('name', 'in', own | map(attribute='name') | list) | list }}
    jeroboam_ends: "{{ own | items2dict(key_name='name', value_name='expires') }}"
  vars:
    own: "{{ jeroboam_holder.stdout | from_json }}"

- name: Report a certificate that the role cannot renew
  ansible.builtin.debug:
    msg: "{{ jeroboam_site_path }}/pki has no directory for the certificate of {{ jeroboam_holder.item }}; `jeroboam pki member` issues one."
  when: jeroboam_issued | length != 2

- name: Copy those that last longer than the member's
  when: jeroboam_issued | length == 2
  block:
    # The key is the same unless the operator has issued a new certificate in the site's directory.
    - name: Copy the member's key and certificate
      ansible.builtin.copy:
        src: "{{ jeroboam_issued[1].file | dirname }}/{{ item }}"
        dest: /etc/jeroboam/tls/
        owner: jeroboam
        group: jeroboam
        mode: "0600"
      delegate_to: "{{ jeroboam_holder.item }}"
      loop: [member.key, member.pem]
      when: jeroboam_issued[1].expires > jeroboam_ends[jeroboam_issued[1].name]
      diff: false

    - name: Copy the peer CA
      ansible.builtin.copy:
        src: "{{ jeroboam_issued[0].file }}"
        dest: /etc/jeroboam/tls/
        owner: jeroboam
        group: jeroboam
        mode: "0600"
      delegate_to: "{{ jeroboam_holder.item }}"
      when: jeroboam_issued[0].expires > jeroboam_ends[jeroboam_issued[0].name]

    # The host's own turn may come much later, after the restarts of the others.
    - name: Copy the API's certificate
      ansible.builtin.copy:
        src: "{{ item.file }}"
        dest: /etc/jeroboam/
        owner: root
        group: jeroboam
        mode: "0640"
      delegate_to: "{{ jeroboam_holder.item }}"
      loop: "{{ jeroboam_renewal.stdout | from_json | selectattr('renewed') | selectattr('file', 'search', '/etc/api[.]pem$') | list }}"
      loop_control:
        label: api.pem
      diff: false
