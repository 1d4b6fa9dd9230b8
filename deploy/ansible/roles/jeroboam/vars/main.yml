---
# Ansible would look for relative paths beside the role.
jeroboam_package_path: "{{ [lookup('env', 'PWD'), jeroboam_package] | path_join }}"
jeroboam_site_path: "{{ [lookup('env', 'PWD'), jeroboam_site] | path_join }}"
jeroboam_files: "{{ query('fileglob', jeroboam_site_path ~ '/etc/*') | sort }}"
# A running member reads these again by itself.
jeroboam_reloaded: "{{ jeroboam_files | select('search', '/((service|trustee_admin)[.]password|api[.]pem)$') }}"
jeroboam_host: "{{ '[' ~ jeroboam_address ~ ']' if ':' in jeroboam_address else jeroboam_address }}"
jeroboam_cli: jeroboam --config /etc/jeroboam/jeroboam.toml
jeroboam_retries: "{{ jeroboam_wait_seconds | int // 2 }}"
# A member has this file from its first start on.
jeroboam_identity: /var/lib/jeroboam/IDENTITY
# Holds a digest of the package's version and the files with which the member was last started.
jeroboam_applied: /etc/jeroboam/.applied
jeroboam_created: "{{ jeroboam_site_path }}/group-created"
jeroboam_first_start: /run/systemd/system/jeroboam.service.d/first-start.conf
jeroboam_first_start_variables: /run/jeroboam-first-start
# Holds the number of the invitation until the member has joined.
jeroboam_invited: /etc/jeroboam/.invited
