---
argument_specs:
  main:
    short_description: Brings one host to a running member with the given package and configuration
    options:
      jeroboam_package:
        description: The Debian package, on the control node.
        type: str
        required: true
      jeroboam_site:
        description: The directory of `jeroboam setup`. Without an etc/ in it, the hosts keep their configuration.
        type: str
      jeroboam_group:
        description: The inventory group of all members.
        type: str
      jeroboam_address:
        description: The IP address at which this member listens.
        type: str
      jeroboam_remove:
        description: The numbers of the members to remove, once their successors have joined.
        type: list
        elements: int
      jeroboam_finalize:
        description: Whether to finalize an upgrade after the last host, which ends the option of a rollback.
        type: bool
      jeroboam_allow_downgrade:
        description: Whether the package may be older than the installed one.
        type: bool
      jeroboam_certificate_lifetime:
        description: How long renewed certificates are valid. A run renews those with less than half of that left.
        type: str
      jeroboam_ca_lifetime:
        description: How long a renewed CA is valid.
        type: str
      jeroboam_wait_seconds:
        description: The limit of each wait for a member or for the group.
        type: int
