# The shape of the projects that draw.rs draws. Keys and strings are regular expressions; one that starts with = gives JSON.
# A key that ends with ? is optional. A list has pairs of a count and a shape. IMAGE, OTHER_IMAGE and VOLUME become IDs.
parts:
  - &text '1\.30|007|0x1F|1e3|12:30|2027-01-01|[Nn]o|null|~|<<|---|[ -~]{1,12}|[-a :#"\\\n\r\té“”😀\x1b\x85\xa0\u2028\ufeff]{1,6}'
  - &name '[ -~é“😀]{8,12}'
  - &word '[a-z]{8}'
  - &flag '=true|false'
  - &number '=[3-9][0-9]?'
  - &pairs {'[A-Z_]{1,4}?': *text, '(no|null|007|<<|1\.0)?': *text, '[ -<>-~é“]{1,6}?': *text, 'EMPTY?': ''}
  - &container
    name: *name
    image: busybox
    command?: &command 'sh -c "[a-z :#$é]{0,9}"|true|007'
    entrypoint?: 'env|false|/bin/sh -c'
    user?: '0|1000:10|nobody'
    cpus?: '[1-4]|[01]?\.[1-9]0?'
    memory?: '[4-9][0-9]?[mMgG]|8388608'
    restart_policy?: no|on-failure|always|unless-stopped
    stop_timeout?: *number
    environment?: *pairs
    ports?: [2, {container_port: *number, 'protocol?': tcp|udp}]
    health_check?: {command: *command, 'interval?': *number, 'timeout?': *number, 'retries?': *number, 'start_period?': '=[0-9]'}
    registry?: {username: *text, password: *text}
file:
  templates:
    - 1
    - &docker {name: docker, coe: swarm, driver: local, image_id: none, volume_driver: rexray, labels: {inherited: *text}}
    - 1
    - &heat {name: heat, coe: swarm-mode, driver: heat, image_id: IMAGE, external_network_id: public, labels: {inherited: *text}}
    - 1
    - &cinder {<<: *heat, name: cinder, coe: swarm, tls_disabled: true, volume_driver: cinder}
    - 40
    - &template
      name: *name
      coe: swarm|swarm-mode|mesos
      driver?: heat
      image_id: *text
      flavor_id?: *text
      master_flavor_id?: *text
      keypair_id?: *text
      external_network_id?: *text
      fixed_network?: *text
      fixed_subnet?: *text
      dns_nameserver?: '10\.0\.0\.[1-9](, ?10\.0\.1\.1)?'
      network_driver?: docker
      volume_driver?: rexray
      docker_storage_driver?: *text
      http_proxy?: *text
      https_proxy?: *text
      no_proxy?: *text
      insecure_registry?: *text
      cluster_distro?: *text
      server_type?: vm|bm
      apiserver_port?: '=[2-9][0-9]{3}'
      docker_volume_size?: *number
      registry_enabled?: *flag
      tls_disabled?: *flag
      master_lb_enabled?: *flag
      floating_ip_enabled?: *flag
      public?: *flag
      hidden?: *flag
      tags?: '[ -~]{0,3}'
      labels?: *pairs
  clusters:
    - 8
    - &local
      name: '[a-z][-a-z0-9_.]{8}'
      cluster_template_id: docker
      flavor_id?: *text
      master_flavor_id?: *text
      keypair?: *text
      discovery_url?: 'http://127\.0\.0\.1:1/[a-z#]{3}'
      fixed_network?: *text
      fixed_subnet?: *text
      docker_volume_size?: *number
      floating_ip_enabled?: *flag
      master_lb_enabled?: *flag
      create_timeout?: '=0|[1-9]0'
      merge_labels?: *flag
      labels?: *pairs
      containers:
        - 2
        - &replicated
          <<: *container
          replicas?: '=[1-3]'
          volumes?: [1, {mount_path: '/[a-z]{8}', name: *word, 'read_only?': *flag}]
        - 1
        - &single
          <<: *container
          ports?: [1, {container_port: *number, host_port: '=[2-8][0-9]{3}'}]
          volumes?: [2, {mount_path: '/[a-z]{8}', 'size?': *number, 'type?': *word}]
    - 2
    - &large
      name: *word
      cluster_template_id: heat
      node_count: '=[1-3]'
      master_count: '=1|3'
      master_lb_enabled: true
      merge_labels?: *flag
      labels?: {of_cluster: *text}
      nodegroups:
        - 5
        - &group
          name: *word
          role?: worker|no|007
          node_count?: '=[12]'
          min_node_count?: '=[01]'
          max_node_count?: '=0|[2-9]'
          flavor_id?: *word
          image_id?: OTHER_IMAGE
          docker_volume_size?: *number
          merge_labels?: *flag
          labels?: *pairs
          node_labels?: *pairs
          node_taints?: [2, {key: *text, 'value?': '[ -~]{0,2}', effect: NoSchedule|PreferNoSchedule|NoExecute}]
    - 1
    - &attached
      name: *word
      cluster_template_id: cinder
      containers: [1, {name: *word, image: busybox, volumes: [1, {mount_path: /data, id: VOLUME}]}]
# Two of these make an edit. They go through `apply`, which waits for each object, so they have fewer.
edited:
  templates: [1, *docker, 1, *heat, 1, *cinder, 8, *template]
  clusters:
    - 2
    - {<<: *local, containers: [1, *replicated, 1, *single]}
    - 1
    - {<<: *large, master_count: '=1', nodegroups: [2, *group]}
    - 1
    - *attached
