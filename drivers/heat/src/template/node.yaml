heat_template_version: 2021-04-16

description: One node of a cluster. Its ID is its server's.

parameters:
  role:
    type: string
    constraints:
      - allowed_values: [master, minion]
  prefix:
    type: string
    description: The node's name without its index
  number:
    type: string
  cluster_uuid:
    type: string
  server_type:
    type: string
  image:
    type: string
  images:
    type: json
    default: {}
  flavor:
    type: string
  ssh_key_name:
    type: string
    default: ''
  ports:
    type: comma_delimited_list
    default: ''
    description: The ports of all masters, by index
  addresses:
    type: comma_delimited_list
    default: ''
    description: The addresses of all masters, by index
  pool:
    type: string
    default: ''
    description: The load balancer's pool, for masters behind one
  api_port:
    type: number
    default: 0
  network:
    type: string
    default: ''
    description: The network of a minion's port
  subnet:
    type: string
    default: ''
  security_groups:
    type: comma_delimited_list
    default: ''
  external_network:
    type: string
  floating_ip_enabled:
    type: boolean
  volume_size:
    type: number
  volume_type:
    type: string
    default: ''
  settings:
    type: string
    default: ''
  ca_certificate:
    type: string
    default: ''
  ca_key:
    type: string
    default: ''
    hidden: true
  accounts_key:
    type: string
    default: ''
    hidden: true
  openstack_ca:
    type: string
    default: ''
  boot_timeout:
    type: number
  signal_auth_url:
    type: string
    default: ''
  availability_zone:
    type: string
    default: ''
  volume_zones:
    type: comma_delimited_list
    default: []
  boot_volume_size:
    type: number
    default: 0
  boot_volume_type:
    type: string
    default: ''
  server_group:
    type: string
    default: ''
  generations:
    type: json
    default: {}
    description: Counters by index; incrementing one replaces that server
  metadata:
    type: json
    default: {}
    hidden: true
    description: Further server metadata
  files:
    type: string
    default: ''
    hidden: true
    description: Lines of the boot script that write further files
  labels:
    type: string
    default: ''
  taints:
    type: string
    default: ''
  trust:
    type: json
    default: {}
    hidden: true
    description: The cluster's Keystone trust, as server metadata
  authority:
    type: json
    default: {}
    hidden: true
    description: CA certificates and key after a CA rotation, as server metadata
  rotation:
    type: string
    default: ''
    description: The phase of a CA rotation that the node must confirm
    constraints:
      - allowed_values: ['', both, new]

conditions:
  master: { equals: [{ get_param: role }, master] }
  minion: { equals: [{ get_param: role }, minion] }
  virtual: { equals: [{ get_param: server_type }, vm] }
  has_subnet: { not: { equals: [{ get_param: subnet }, ''] } }
  has_key: { not: { equals: [{ get_param: ssh_key_name }, ''] } }
  has_volume: { not: { equals: [{ get_param: volume_size }, 0] } }
  has_volume_type: { not: { equals: [{ get_param: volume_type }, ''] } }
  typed_volume: { and: [has_volume, has_volume_type] }
  usual_volume: { and: [has_volume, { not: has_volume_type }] }
  # A missing key yields ''. Do not use yaql here: Heat's threads share one parser, and expressions fail at random.
  common_image: { equals: [{ get_param: [images, { get_param: number }] }, ''] }
  has_zone: { not: { equals: [{ get_param: availability_zone }, ''] } }
  zoned_volume: { and: [has_zone, { contains: [{ get_param: availability_zone }, { get_param: volume_zones }] }] }
  local_disk: { equals: [{ get_param: boot_volume_size }, 0] }
  boot_volume: { not: local_disk }
  has_boot_volume_type: { not: { equals: [{ get_param: boot_volume_type }, ''] } }
  has_server_group: { not: { equals: [{ get_param: server_group }, ''] } }
  has_generation: { not: { equals: [{ get_param: generations }, {}] } }
  has_hints: { or: [has_server_group, has_generation] }
  logs_in: { not: { equals: [{ get_param: signal_auth_url }, ''] } }
  floating: { equals: [{ get_param: floating_ip_enabled }, true] }
  balanced: { not: { equals: [{ get_param: pool }, ''] } }
  both: { equals: [{ get_param: rotation }, both] }
  new: { equals: [{ get_param: rotation }, new] }

resources:
  # A master's port is in place.yaml.
  port:
    type: OS::Neutron::Port
    condition: minion
    properties:
      network: { get_param: network }
      fixed_ips: { if: [has_subnet, [{ subnet: { get_param: subnet } }], []] }
      security_groups: { get_param: security_groups }
      binding:vnic_type: { if: [virtual, normal, baremetal] }

  floating_ip:
    type: OS::Neutron::FloatingIP
    condition: floating
    properties:
      floating_network: { get_param: external_network }
      port_id: &port { if: [master, { get_param: [ports, { get_param: number }] }, { get_resource: port }] }

  member:
    type: OS::Octavia::PoolMember
    condition: balanced
    properties:
      pool: { get_param: pool }
      address: &address { if: [master, { get_param: [addresses, { get_param: number }] }, { get_attr: [port, fixed_ips, 0, ip_address] }] }
      protocol_port: { get_param: api_port }
      subnet: { if: [has_subnet, { get_param: subnet }] }

  # Two resources, because existing stacks have them under these names.
  volume:
    type: OS::Cinder::Volume
    condition: typed_volume
    properties:
      <<: &volume
        size: { get_param: volume_size }
        availability_zone: { if: [zoned_volume, { get_param: availability_zone }] }
        metadata:
          jeroboam.cluster: { get_param: cluster_uuid }
      volume_type: { get_param: volume_type }

  usual_volume:
    type: OS::Cinder::Volume
    condition: usual_volume
    properties: *volume

  attachment:
    type: OS::Cinder::VolumeAttachment
    condition: has_volume
    properties:
      volume_id: &volume_id { if: [has_volume_type, { get_resource: volume }, { get_resource: usual_volume }] }
      instance_uuid: { get_resource: server }

  server:
    type: OS::Nova::Server
    properties:
      name:
        list_join: ['-', [jeroboam, { get_param: cluster_uuid }, { get_param: prefix }, { get_param: number }]]
      # A new image rebuilds the server. With a boot volume, Heat replaces the server instead.
      image_update_policy: REBUILD
      # An `if` without a second value omits the property. A null would differ from it, and replace the servers of older stacks.
      image:
        if:
          - local_disk
          - &image { if: [common_image, { get_param: image }, { get_param: [images, { get_param: number }] }] }
      block_device_mapping_v2:
        if:
          - boot_volume
          - - image: *image
              boot_index: 0
              delete_on_termination: true
              volume_size: { get_param: boot_volume_size }
              volume_type: { if: [has_boot_volume_type, { get_param: boot_volume_type }] }
      availability_zone: { if: [has_zone, { get_param: availability_zone }] }
      # Nova ignores the generation, but Heat replaces a server whose hints change.
      scheduler_hints:
        if:
          - has_hints
          - group: { if: [has_server_group, { get_param: server_group }] }
            jeroboam_generation: { if: [has_generation, { get_param: [generations, { get_param: number }] }] }
      flavor: { get_param: flavor }
      key_name: { if: [has_key, { get_param: ssh_key_name }, null] }
      networks:
        - port: *port
      config_drive: { if: [virtual, false, true] }
      # Heat updates the metadata in place, and the node polls it.
      metadata:
        map_merge:
          - jeroboam.cluster: { get_param: cluster_uuid }
          - { get_param: trust }
          - { get_param: authority }
          - { get_param: metadata }
          - jeroboam.rotation: { get_param: rotation }
            jeroboam.signal_token: { if: [both, { get_attr: [both, token] }, { if: [new, { get_attr: [new, token] }, ''] }] }
      # Otherwise every change of the cluster would replace all servers.
      user_data_update_policy: IGNORE
      user_data_format: RAW
      user_data:
        list_join:
          - "\n"
          - - { if: [master, { get_file: master.sh }, { get_file: minion.sh }] }
            - take <<'END'
            - { get_param: settings }
            - str_replace:
                template: |
                  PREFIX=$prefix
                  NUMBER=$number
                  ADDRESS=$address
                  OUTSIDE=$outside
                  VOLUME=$volume
                  SIGNAL_URL=$signal_url
                  SIGNAL_TOKEN=$signal_token
                  SIGNAL_AUTH_URL=$signal_auth_url
                  SIGNAL_LOGIN=$signal_login
                  LABELS=$labels
                  TAINTS=$taints
                  TRUST=$trust
                params:
                  $prefix: { get_param: prefix }
                  $number: { get_param: number }
                  $address: *address
                  $outside: { if: [floating, { get_attr: [floating_ip, floating_ip_address] }, ''] }
                  $volume: { if: [has_volume, *volume_id, ''] }
                  $signal_url: { get_attr: [signal, endpoint] }
                  $signal_token: { get_attr: [signal, token] }
                  $signal_auth_url: { get_param: signal_auth_url }
                  $signal_login: { if: [logs_in, { get_attr: [signal, signal] }, ''] }
                  $labels: { get_param: labels }
                  $taints: { get_param: taints }
                  $trust: { get_param: trust }
            - END
            - hold ca.crt <<'END'
            - { get_param: ca_certificate }
            - END
            - hold ca.key <<'END'
            - { get_param: ca_key }
            - END
            - hold accounts.key <<'END'
            - { get_param: accounts_key }
            - END
            - hold cloud.crt <<'END'
            - { get_param: openstack_ca }
            - END
            - { get_param: files }
            - up "$@"
            - ''

  signal:
    type: OS::Heat::WaitConditionHandle
    properties:
      signal_transport: { if: [logs_in, HEAT_SIGNAL] }

  # The node signals that it is up, or the reason why it is not.
  boot:
    type: OS::Heat::WaitCondition
    depends_on: server
    properties:
      handle: { get_resource: signal }
      timeout: { get_param: boot_timeout }

  # Each phase of a CA rotation has its own handle, because the token of the boot signal has expired. The names of the wait conditions appear in
  # the status reason.
  both:
    type: OS::Heat::WaitConditionHandle
    condition: both

  machine_trusts_both_authorities:
    type: OS::Heat::WaitCondition
    condition: both
    depends_on: server
    properties:
      handle: { get_resource: both }
      timeout: &patience 900

  new:
    type: OS::Heat::WaitConditionHandle
    condition: new

  machine_has_the_new_authority:
    type: OS::Heat::WaitCondition
    condition: new
    depends_on: server
    properties:
      handle: { get_resource: new }
      timeout: *patience

outputs:
  OS::stack_id:
    value: { get_resource: server }
  address:
    description: The floating IP, or else the fixed IP
    value: { if: [floating, { get_attr: [floating_ip, floating_ip_address] }, *address] }
  signal_data:
    value: { get_attr: [boot, data] }
