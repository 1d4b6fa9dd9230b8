heat_template_version: 2021-04-16

description: >
  A Jeroboam cluster of any COE, with its own or the user's network, masters with an optional load balancer, and minions.
  Node indexes are never reused, nodes are removed by server ID, and each node's image can be set by index.

parameters:
  cluster_uuid:
    type: string
    description: The cluster's ID in Jeroboam
  coe:
    type: string
    default: swarm
    constraints:
      - allowed_values: [kubernetes, mesos, swarm, swarm-mode]
  server_type:
    type: string
    default: vm
    constraints:
      - allowed_values: [vm, bm]
  number_of_masters:
    type: number
    default: 1
    constraints:
      - range: { min: 1 }
  number_of_minions:
    type: number
    default: 1
    constraints:
      - range: { min: 0 }
  minions_to_remove:
    type: comma_delimited_list
    default: []
    description: IDs of the servers to remove when the number of minions is lowered, or to replace when it is not
  master_image:
    type: string
    description: Image of new masters
  minion_image:
    type: string
    description: Image of new minions
  master_images:
    type: json
    default: {}
    description: Images of individual masters, by index
  minion_images:
    type: json
    default: {}
    description: Images of individual minions, by index
  master_flavor:
    type: string
    default: m1.small
  minion_flavor:
    type: string
    default: m1.small
  minion_labels:
    type: string
    default: ''
    description: Kubelet node labels of new minions
  minion_taints:
    type: string
    default: ''
  ssh_key_name:
    type: string
    default: ''
  ssh_public_key:
    type: string
    default: ''
    description: Public key of the user's key pair, which Nova hides from other users
  external_network:
    type: string
    description: Network for floating IPs
  fixed_network:
    type: string
    default: ''
    description: The user's network; without one the cluster gets its own
  fixed_subnet:
    type: string
    default: ''
    description: A subnet of the user's network
  fixed_network_cidr:
    type: string
    default: 10.0.0.0/24
    description: CIDR of the cluster's own network
  dns_nameserver:
    type: comma_delimited_list
    default: 8.8.8.8
  floating_ip_enabled:
    type: boolean
    default: true
  master_lb_enabled:
    type: boolean
    default: false
  master_lb_floating_ip:
    type: string
    default: ''
    description: Whether the load balancer gets a floating IP; empty to follow floating_ip_enabled
    constraints:
      - allowed_values: ['', 'true', 'false']
  api_scheme:
    type: string
    default: tcp
  api_port:
    type: number
    default: 2375
  api_cidr:
    type: string
    description: CIDR that may reach the cluster's API; without TLS, only the network of the Jeroboam members
  docker_volume_size:
    type: number
    default: 0
    description: Size of each node's volume in GB; 0 for none
  docker_volume_type:
    type: string
    default: ''
  network_driver:
    type: string
    default: ''
  flannel_network_cidr:
    type: string
    default: 10.100.0.0/16
    description: CIDR of the pod network
    constraints:
      - custom_constraint: net_cidr
  discovery_url:
    type: string
    default: ''
    description: URL for etcd discovery; without it the masters get each other's addresses
  http_proxy:
    type: string
    default: ''
  https_proxy:
    type: string
    default: ''
  no_proxy:
    type: string
    default: ''
  ca_certificate:
    type: string
    default: ''
    description: CA certificate that the nodes trust, PEM; without it the API uses no TLS
  accounts_key:
    type: string
    default: ''
    hidden: true
    description: Key that signs service account tokens; unaffected by CA rotation
  ca_key:
    type: string
    default: ''
    hidden: true
    description: CA key with which the nodes sign their certificates, PEM
  openstack_ca:
    type: string
    default: ''
    description: CA certificates of the cloud's services, PEM
  boot_timeout:
    type: number
    default: 3600
    description: Seconds within which a node must signal that it has booted
  signal_auth_url:
    type: string
    default: ''
    description: Keystone URL at which a node logs in to signal that it has booted; if empty, it gets a token that may expire first
  auth_url:
    type: string
    default: ''
    description: Keystone URL at which the nodes use the cluster's trust
  trustee_user_id:
    type: string
    default: ''
  trustee_password:
    type: string
    default: ''
    hidden: true
  trust_id:
    type: string
    default: ''
  authority:
    type: json
    default: {}
    hidden: true
    description: CA certificates and key for existing nodes after a CA rotation
  rotation:
    type: string
    default: ''
    description: Phase of a CA rotation, in which nodes trust both CAs or only the new one
    constraints:
      - allowed_values: ['', both, new]
  # The defaults of the following parameters leave the resources of older stacks as they are.
  layout:
    type: string
    default: flat
    description: With nested, each group of workers is a stack of workers.yaml, and nodes can boot with kubeadm
    constraints:
      - allowed_values: [flat, nested]
  update_serial:
    type: number
    default: 0
    description: The number of updates since the cluster was created
  master_generations:
    type: json
    default: {}
    description: Counters by index; incrementing one replaces that master's server
  replaceable_masters:
    type: comma_delimited_list
    default: []
    description: Indexes of the masters that the last update was allowed to replace; only Jeroboam reads it
  minion_indexes_to_remove:
    type: comma_delimited_list
    default: []
    description: Indexes of default workers to remove, for those that have no server
  master_availability_zone:
    type: string
    default: ''
  minion_availability_zone:
    type: string
    default: ''
  master_boot_volume_size:
    type: number
    default: 0
  minion_boot_volume_size:
    type: number
    default: 0
  master_boot_volume_type:
    type: string
    default: ''
  minion_boot_volume_type:
    type: string
    default: ''
  master_server_group_policy:
    type: string
    default: ''
  minion_server_group_policy:
    type: string
    default: ''
  etcd_volume_size:
    type: number
    default: 0
    description: Size of each master's volume in GB; 0 to follow docker_volume_size
  etcd_volume_type:
    type: string
    default: ''
  allowed_cidrs:
    type: comma_delimited_list
    default: []
    description: If set, only these, api_cidr and the nodes' subnet may reach the cluster's API
  octavia_provider:
    type: string
    default: ''
  octavia_lb_algorithm:
    type: string
    default: ROUND_ROBIN
  octavia_lb_healthcheck:
    type: boolean
    default: true
  kube_tag:
    type: string
    default: ''
  node_settings:
    type: string
    default: ''
    description: Further settings for the boot scripts, one NAME=value per line
  master_files:
    type: string
    default: ''
    hidden: true
    description: Lines of the masters' boot script that write their keys and the list of add-ons
  trust_nodes:
    type: string
    default: all
    description: The nodes that get the trust
    constraints:
      - allowed_values: [all, masters, none]
  volume_zones:
    type: comma_delimited_list
    default: []
    description: Cinder's availability zones; a node in one of them gets its volume there
  udp_node_ports:
    type: boolean
    default: false
  # Additional groups add parameters: group.yaml

conditions:
  lent_key: { not: { equals: [{ get_param: ssh_public_key }, ''] } }
  kubernetes: { equals: [{ get_param: coe }, kubernetes] }
  mesos: { equals: [{ get_param: coe }, mesos] }
  swarm_mode: { equals: [{ get_param: coe }, swarm-mode] }
  alone: { equals: [{ get_param: coe }, swarm] }
  own_network: { equals: [{ get_param: fixed_network }, ''] }
  floating: { equals: [{ get_param: floating_ip_enabled }, true] }
  balanced: { equals: [{ get_param: master_lb_enabled }, true] }
  flat: { equals: [{ get_param: layout }, flat] }
  nested: { not: flat }
  rotating: { not: { equals: [{ get_param: rotation }, ''] } }
  trusted_masters: { not: { equals: [{ get_param: trust_nodes }, none] } }
  trusted_minions: { equals: [{ get_param: trust_nodes }, all] }
  udp: { equals: [{ get_param: udp_node_ports }, true] }
  grouped_masters: { not: { equals: [{ get_param: master_server_group_policy }, ''] } }
  etcd_volume: { not: { equals: [{ get_param: etcd_volume_size }, 0] } }
  restricted: { not: { equals: [{ get_param: allowed_cidrs }, []] } }
  has_provider: { not: { equals: [{ get_param: octavia_provider }, ''] } }
  ovn: { equals: [{ get_param: octavia_provider }, ovn] }
  # OVN has no allowed_cidrs, but it keeps the client's address, so the masters' security group applies.
  restricted_listener: { and: [restricted, { not: ovn }] }
  monitored: { and: [balanced, { equals: [{ get_param: octavia_lb_healthcheck }, true] }] }
  balancer_public: { equals: [{ get_param: master_lb_floating_ip }, 'true'] }
  balancer_like_nodes: { and: [floating, { equals: [{ get_param: master_lb_floating_ip }, ''] }] }
  balanced_outside: { and: [balanced, { or: [balancer_public, balancer_like_nodes] }] }

resources:
  network:
    type: OS::Neutron::Net
    condition: own_network
    properties:
      tags: [&tag { list_join: ['=', [jeroboam.cluster, { get_param: cluster_uuid }]] }]

  subnet:
    type: OS::Neutron::Subnet
    condition: own_network
    properties:
      network: { get_resource: network }
      cidr: { get_param: fixed_network_cidr }
      dns_nameservers: { get_param: dns_nameserver }
      tags: [*tag]

  router:
    type: OS::Neutron::Router
    condition: own_network
    properties:
      external_gateway_info:
        network: { get_param: external_network }
      tags: [*tag]

  router_interface:
    type: OS::Neutron::RouterInterface
    condition: own_network
    properties:
      router: { get_resource: router }
      subnet: { get_resource: subnet }

  # Ingress from outside, for all nodes.
  machine_group:
    type: OS::Neutron::SecurityGroup
    properties:
      # Heat does not support tags on security groups.
      description: *tag
      rules:
        - protocol: icmp
        - protocol: tcp
          port_range_min: 22
          port_range_max: 22
        # Ports that engines assign to published services.
        - protocol: tcp
          port_range_min: 30000
          port_range_max: 32767
        - protocol: tcp
          port_range_min: { get_param: api_port }
          port_range_max: { get_param: api_port }
          remote_ip_prefix: { get_param: api_cidr }
        - if: [udp, { protocol: udp, port_range_min: 30000, port_range_max: 32767 }]

  # Ingress from nodes to masters, never to the ports of the cluster's state store.
  master_group:
    type: OS::Neutron::SecurityGroup
    properties:
      description: *tag
      rules:
        list_concat:
          - if:
              - kubernetes
              - - { protocol: tcp, port_range_min: 2379, port_range_max: 2380, remote_mode: remote_group_id }
                - &from_machines
                  protocol: tcp
                  port_range_min: 10250
                  port_range_max: 10250
                  remote_mode: remote_group_id
                  remote_group_id: { get_resource: machine_group }
                - { <<: *from_machines, protocol: udp, port_range_min: 8472, port_range_max: 8472 }
              - []
          # Cilium's health checks and Hubble, Calico's Typha and VXLAN.
          - if:
              - nested
              - - { <<: *from_machines, port_range_min: 4240, port_range_max: 4240 }
                - { <<: *from_machines, port_range_min: 4244, port_range_max: 4244 }
                - { <<: *from_machines, port_range_min: 5473, port_range_max: 5473 }
                - { <<: *from_machines, protocol: udp, port_range_min: 4789, port_range_max: 4789 }
              - []
          - repeat:
              for_each: { <%cidr%>: { get_param: allowed_cidrs } }
              template:
                protocol: tcp
                port_range_min: { get_param: api_port }
                port_range_max: { get_param: api_port }
                remote_ip_prefix: <%cidr%>
          - if:
              - swarm_mode
              - - { <<: *from_machines, port_range_min: 2377, port_range_max: 2377 }
                - { <<: *from_machines, port_range_min: 7946, port_range_max: 7946 }
                - { <<: *from_machines, protocol: udp, port_range_min: 7946, port_range_max: 7946 }
                - { <<: *from_machines, protocol: udp, port_range_min: 4789, port_range_max: 4789 }
              - []
          - if:
              - mesos
              - - { <<: *from_machines, port_range_min: 2181, port_range_max: 2181 }
                - { <<: *from_machines, port_range_min: 5050, port_range_max: 5050 }
                - { protocol: tcp, port_range_min: 5050, port_range_max: 5050, remote_ip_prefix: { get_param: api_cidr } }
              - []

  # Ingress to minions from all nodes and pods, except for standalone engines.
  minion_group:
    type: OS::Neutron::SecurityGroup
    properties:
      description: *tag
      rules:
        list_concat:
          - if:
              - alone
              - []
              - - { protocol: tcp, remote_mode: remote_group_id, remote_group_id: { get_resource: machine_group } }
                - { protocol: udp, remote_mode: remote_group_id, remote_group_id: { get_resource: machine_group } }
          - if:
              - kubernetes
              - - { protocol: tcp, remote_ip_prefix: { get_param: flannel_network_cidr } }
                - { protocol: udp, remote_ip_prefix: { get_param: flannel_network_cidr } }
              - []

  # The masters' ports are created before the masters, so that each node can be given all their addresses.
  places:
    type: OS::Heat::ResourceGroup
    depends_on: subnet
    properties:
      count: { get_param: number_of_masters }
      resource_def:
        type: place.yaml
        properties:
          network: &network { if: [own_network, { get_resource: network }, { get_param: fixed_network }] }
          subnet: &subnet { if: [own_network, { get_resource: subnet }, { get_param: fixed_subnet }] }
          server_type: { get_param: server_type }
          security_groups: [{ get_resource: machine_group }, { get_resource: master_group }]

  # Nodes and an amphora connect to the API from the nodes' subnet.
  api_from_subnet:
    type: OS::Neutron::SecurityGroupRule
    condition: restricted
    properties:
      security_group: { get_resource: master_group }
      protocol: tcp
      port_range_min: { get_param: api_port }
      port_range_max: { get_param: api_port }
      remote_ip_prefix: &subnet_cidr { get_attr: [places, resource.0, cidr] }

  balancer:
    type: OS::Octavia::LoadBalancer
    condition: balanced
    properties:
      description: { list_join: [' ', [API of the cluster, { get_param: cluster_uuid }]] }
      vip_subnet: *subnet
      provider: { if: [has_provider, { get_param: octavia_provider }] }

  listener:
    type: OS::Octavia::Listener
    condition: balanced
    properties:
      loadbalancer: { get_resource: balancer }
      protocol: TCP
      protocol_port: { get_param: api_port }
      allowed_cidrs: { if: [restricted_listener, { list_concat_unique: [{ get_param: allowed_cidrs }, [{ get_param: api_cidr }, *subnet_cidr]] }] }

  pool:
    type: OS::Octavia::Pool
    condition: balanced
    properties:
      listener: { get_resource: listener }
      protocol: TCP
      lb_algorithm: { get_param: octavia_lb_algorithm }

  monitor:
    type: OS::Octavia::HealthMonitor
    condition: monitored
    properties:
      pool: { get_resource: pool }
      type: TCP
      delay: 5
      timeout: 5
      max_retries: 5

  balancer_address:
    type: OS::Neutron::FloatingIP
    condition: balanced_outside
    depends_on: router_interface
    properties:
      floating_network: { get_param: external_network }
      port_id: { get_attr: [balancer, vip_port_id] }

  key_pair:
    type: OS::Nova::KeyPair
    condition: lent_key
    properties:
      name: { list_join: ['-', [jeroboam, { get_param: cluster_uuid }]] }
      public_key: { get_param: ssh_public_key }

  # The token with which a node of a host-program image authenticates to a master.
  join_token:
    type: OS::Heat::RandomString
    condition: kubernetes
    properties:
      length: 32

  # The token with which a kubeadm worker joins. Each update generates a new one, and the masters let it expire.
  bootstrap_token:
    type: OS::Heat::RandomString
    condition: nested
    properties:
      length: 22
      character_classes: [{ class: lowercase }, { class: digits }]
      salt: { str_replace: { template: update $serial, params: { $serial: { get_param: update_serial } } } }

  master_server_group:
    type: OS::Nova::ServerGroup
    condition: grouped_masters
    properties:
      policies: [{ get_param: master_server_group_policy }]

  masters:
    type: OS::Heat::ResourceGroup
    depends_on: router_interface
    properties:
      count: { get_param: number_of_masters }
      resource_def:
        type: node.yaml
        properties:
          <<: &machine
            number: '%index%'
            cluster_uuid: { get_param: cluster_uuid }
            server_type: { get_param: server_type }
            ssh_key_name: { if: [lent_key, { get_resource: key_pair }, { get_param: ssh_key_name }] }
            external_network: { get_param: external_network }
            floating_ip_enabled: { get_param: floating_ip_enabled }
            volume_size: { get_param: docker_volume_size }
            volume_type: { get_param: docker_volume_type }
            ca_certificate: { get_param: ca_certificate }
            openstack_ca: { get_param: openstack_ca }
            boot_timeout: { get_param: boot_timeout }
            signal_auth_url: { get_param: signal_auth_url }
            volume_zones: { get_param: volume_zones }
            rotation: { get_param: rotation }
            # Settings for the boot scripts, which use these names as variables.
            settings:
              str_replace:
                template: |
                  CLUSTER=$cluster_uuid
                  API_PORT=$api_port
                  MASTERS=$masters
                  BALANCER=$balancer
                  BALANCER_OUTSIDE=$outside
                  JOIN_TOKEN=$join_token
                  NETWORK_DRIVER=$network_driver
                  PODS=$pods
                  DISCOVERY_URL=$discovery_url
                  PROXY=$http_proxy
                  PROXY_TLS=$https_proxy
                  PROXY_NOT=$no_proxy
                  BOOT_TIMEOUT=$boot_timeout
                  BOOTSTRAP_TOKEN=$bootstrap_token
                  $node_settings
                params:
                  $cluster_uuid: { get_param: cluster_uuid }
                  $api_port: { get_param: api_port }
                  $masters: { list_join: [' ', { get_attr: [places, address] }] }
                  $balancer: { if: [balanced, { get_attr: [balancer, vip_address] }, ''] }
                  $outside: { if: [balanced_outside, { get_attr: [balancer_address, floating_ip_address] }, ''] }
                  $join_token: { if: [kubernetes, { get_attr: [join_token, value] }, ''] }
                  $network_driver: { get_param: network_driver }
                  $pods: { get_param: flannel_network_cidr }
                  $discovery_url: { get_param: discovery_url }
                  $http_proxy: { get_param: http_proxy }
                  $https_proxy: { get_param: https_proxy }
                  $no_proxy: { get_param: no_proxy }
                  $boot_timeout: { get_param: boot_timeout }
                  $bootstrap_token: &bootstrap_token { if: [nested, { get_attr: [bootstrap_token, value] }, ''] }
                  $node_settings: { get_param: node_settings }
          trust:
            if:
              - trusted_masters
              - &trust
                jeroboam.auth_url: { get_param: auth_url }
                jeroboam.trustee_user_id: { get_param: trustee_user_id }
                jeroboam.trustee_password: { get_param: trustee_password }
                jeroboam.trust_id: { get_param: trust_id }
              - {}
          role: master
          prefix: master
          image: { get_param: master_image }
          images: { get_param: master_images }
          flavor: { get_param: master_flavor }
          ports: { get_attr: [places, refs] }
          addresses: { get_attr: [places, address] }
          pool: { if: [balanced, { get_resource: pool }, ''] }
          api_port: { get_param: api_port }
          ca_key: { get_param: ca_key }
          accounts_key: { get_param: accounts_key }
          authority: { get_param: authority }
          files: { get_param: master_files }
          generations: { get_param: master_generations }
          availability_zone: { get_param: master_availability_zone }
          boot_volume_size: { get_param: master_boot_volume_size }
          boot_volume_type: { get_param: master_boot_volume_type }
          volume_size: { if: [etcd_volume, { get_param: etcd_volume_size }, { get_param: docker_volume_size }] }
          volume_type: { if: [etcd_volume, { get_param: etcd_volume_type }, { get_param: docker_volume_type }] }
          server_group: { if: [grouped_masters, { get_resource: master_server_group }, ''] }
          subnet: { if: [ovn, *subnet, ''] }
          metadata:
            if:
              - nested
              - jeroboam.bootstrap_token: *bootstrap_token
                jeroboam.kube_tag: { get_param: kube_tag }
                jeroboam.update_serial: { str_replace: { template: $serial, params: { $serial: { get_param: update_serial } } } }
              - {}

  minions:
    type: OS::Heat::ResourceGroup
    condition: flat
    depends_on: router_interface
    properties:
      count: { get_param: number_of_minions }
      removal_policies:
        - resource_list: { get_param: minions_to_remove }
      resource_def:
        type: node.yaml
        properties: &minion
          <<: *machine
          trust: { if: [trusted_minions, *trust, {}] }
          role: minion
          prefix: minion
          image: { get_param: minion_image }
          images: { get_param: minion_images }
          flavor: { get_param: minion_flavor }
          labels: { get_param: minion_labels }
          taints: { get_param: minion_taints }
          availability_zone: { get_param: minion_availability_zone }
          boot_volume_size: { get_param: minion_boot_volume_size }
          boot_volume_type: { get_param: minion_boot_volume_type }
          network: *network
          subnet: *subnet
          security_groups: [{ get_resource: machine_group }, { get_resource: minion_group }]
          # Kubernetes minions run untrusted workloads, so the masters sign their certificates.
          ca_key: { if: [kubernetes, '', { get_param: ca_key }] }
          authority: { map_merge: [{ get_param: authority }, { if: [kubernetes, { jeroboam.ca.key: '' }, {}] }] }
          # A worker needs a token again to get a certificate of the new CA.
          metadata: { if: [{ and: [nested, rotating] }, { jeroboam.bootstrap_token: *bootstrap_token }, {}] }

  workers:
    type: workers.yaml
    condition: nested
    depends_on: router_interface
    properties:
      count: { get_param: number_of_minions }
      to_remove: { list_concat: [{ get_param: minions_to_remove }, { get_param: minion_indexes_to_remove }] }
      server_group_policy: { get_param: minion_server_group_policy }
      node: *minion
  # Additional groups add resources: group.yaml

outputs:
  api_address:
    description: Address of the cluster's API
    value:
      str_replace:
        template: $scheme://$address:$port
        params:
          $scheme: { get_param: api_scheme }
          $port: { get_param: api_port }
          $address:
            if:
              - balanced_outside
              - { get_attr: [balancer_address, floating_ip_address] }
              - if: [balanced, { get_attr: [balancer, vip_address] }, { get_attr: [masters, resource.0, address] }]
  master_ids:
    description: Server IDs of the masters, by index
    value: { get_attr: [masters, refs_map] }
  minion_ids:
    description: Server IDs of the minions, by index
    value: { if: [flat, { get_attr: [minions, refs_map] }, { get_attr: [workers, ids] }] }
  master_addresses:
    description: Addresses of the masters, by index
    value: { get_attr: [masters, attributes, address] }
  minion_addresses:
    description: Addresses of the minions, by index
    value: { if: [flat, { get_attr: [minions, attributes, address] }, { get_attr: [workers, addresses] }] }
  minion_stack:
    description: ID of the workers' nested stack
    value: { if: [flat, null, { get_attr: [workers, stack_id] }] }
  master_signal_data:
    description: Contains "kubeadm" if the masters have booted with it
    value: { get_attr: [masters, resource.0, signal_data] }
  # Additional groups add outputs: group.yaml
