parameters:
  # The parameters of an additional node group, suffixed with its serial number.
  number_of_minions_SERIAL:
    type: number
    constraints:
      - range: { min: 0 }
  minion_image_SERIAL:
    type: string
  minion_images_SERIAL:
    type: json
    default: {}
  minion_flavor_SERIAL:
    type: string
    default: m1.small
  minion_labels_SERIAL:
    type: string
    default: ''
  minion_taints_SERIAL:
    type: string
    default: ''
  minion_volume_size_SERIAL:
    type: number
    default: 0
  minion_volume_type_SERIAL:
    type: string
    default: ''
  minion_indexes_to_remove_SERIAL:
    type: comma_delimited_list
    default: []
  minion_availability_zone_SERIAL:
    type: string
    default: ''
  minion_boot_volume_size_SERIAL:
    type: number
    default: 0
  minion_boot_volume_type_SERIAL:
    type: string
    default: ''
  minion_server_group_policy_SERIAL:
    type: string
    default: ''

resources:
  minions_SERIAL:
    type: OS::Heat::ResourceGroup
    condition: flat
    depends_on: router_interface
    properties:
      count: { get_param: number_of_minions_SERIAL }
      removal_policies:
        - resource_list: { get_param: minions_to_remove }
      resource_def:
        type: node.yaml
        properties: &minion_SERIAL
          <<: *minion
          prefix: minion-SERIAL
          image: { get_param: minion_image_SERIAL }
          images: { get_param: minion_images_SERIAL }
          flavor: { get_param: minion_flavor_SERIAL }
          labels: { get_param: minion_labels_SERIAL }
          taints: { get_param: minion_taints_SERIAL }
          volume_size: { get_param: minion_volume_size_SERIAL }
          volume_type: { get_param: minion_volume_type_SERIAL }
          availability_zone: { get_param: minion_availability_zone_SERIAL }
          boot_volume_size: { get_param: minion_boot_volume_size_SERIAL }
          boot_volume_type: { get_param: minion_boot_volume_type_SERIAL }
  workers_SERIAL:
    type: workers.yaml
    condition: nested
    depends_on: router_interface
    properties:
      count: { get_param: number_of_minions_SERIAL }
      to_remove: { list_concat: [{ get_param: minions_to_remove }, { get_param: minion_indexes_to_remove_SERIAL }] }
      server_group_policy: { get_param: minion_server_group_policy_SERIAL }
      node: *minion_SERIAL

outputs:
  minion_ids_SERIAL:
    value: { if: [flat, { get_attr: [minions_SERIAL, refs_map] }, { get_attr: [workers_SERIAL, ids] }] }
  minion_addresses_SERIAL:
    value: { if: [flat, { get_attr: [minions_SERIAL, attributes, address] }, { get_attr: [workers_SERIAL, addresses] }] }
  minion_stack_SERIAL:
    value: { if: [flat, null, { get_attr: [workers_SERIAL, stack_id] }] }
