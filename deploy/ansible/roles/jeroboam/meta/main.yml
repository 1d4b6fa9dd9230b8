---
galaxy_info:
  author: The Jeroboam authors
  description: Installs, adds, replaces and upgrades Jeroboam members
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm]
