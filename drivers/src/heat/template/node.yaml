heat_template_version: 2018-08-31

description: One machine of a cluster; its id is that of its server.

parameters:
  role:
    type: string
    constraints:
      - allowed_values: [master, minion]
  prefix:
    type: string
    description: With what its name begins in its cluster; the rest is its number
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
    description: Those of all masters, by their numbers
  addresses:
    type: comma_delimited_list
    default: ''
    description: Those of all masters, by their numbers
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
    description: Where a minion gets a port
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
    description: By what it may ask the cloud in its user's name
  authority:
    type: json
    default: {}
    hidden: true
    description: What it trusts, and signs with, in the place of what it was told at its birth
  rotation:
    type: string
    default: ''
    description: The phase of a rotation of authorities that it has to say it has followed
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
  floating: { equals: [{ get_param: floating_ip_enabled }, true] }
  balanced: { not: { equals: [{ get_param: pool }, ''] } }
  both: { equals: [{ get_param: rotation }, both] }
  new: { equals: [{ get_param: rotation }, new] }

resources:
  # A master has one already.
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

  # Heat takes a null for the type that has no name, and refuses that: who names no type must not speak of one.
  volume:
    type: OS::Cinder::Volume
    condition: typed_volume
    properties:
      <<: &volume
        size: { get_param: volume_size }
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
      # A machine keeps its server when it gets another image: it is rebuilt.
      image_update_policy: REBUILD
      image:
        yaql:
          expression: $.data.images.get($.data.number, $.data.image)
          data:
            images: { get_param: images }
            number: { get_param: number }
            image: { get_param: image }
      flavor: { get_param: flavor }
      key_name: { if: [has_key, { get_param: ssh_key_name }, null] }
      networks:
        - port: *port
      config_drive: { if: [virtual, false, true] }
      # This changes without the machine, which asks for it again and again.
      metadata:
        map_merge:
          - jeroboam.cluster: { get_param: cluster_uuid }
          - { get_param: trust }
          - { get_param: authority }
          - jeroboam.rotation: { get_param: rotation }
            jeroboam.signal_token: { if: [both, { get_attr: [both, token] }, { if: [new, { get_attr: [new, token] }, ''] }] }
      # What it was told at its birth is not told again: otherwise each change of the cluster would replace all machines.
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
            - up "$@"
            - ''

  signal:
    type: OS::Heat::WaitConditionHandle

  # The machine says by itself that it is up, or why not.
  boot:
    type: OS::Heat::WaitCondition
    depends_on: server
    properties:
      handle: { get_resource: signal }
      timeout: { get_param: boot_timeout }

  # With each phase of a rotation comes a handle of its own, because the token of the first one is over long since. What a machine waits for when it does
  # not follow is read in the reason of its stack, so it is called by that.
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
    description: The address at which it is reached
    value: { if: [floating, { get_attr: [floating_ip, floating_ip_address] }, *address] }
