---
jeroboam_site: "{{ inventory_dir }}"
jeroboam_group: jeroboam
jeroboam_address: "{{ inventory_hostname }}"
jeroboam_remove: []
jeroboam_finalize: false
jeroboam_allow_downgrade: false
jeroboam_certificate_lifetime: 825d
jeroboam_ca_lifetime: 3650d
jeroboam_wait_seconds: 300
