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

resources:
  minions_SERIAL:
    type: OS::Heat::ResourceGroup
    depends_on: router_interface
    properties:
      count: { get_param: number_of_minions_SERIAL }
      removal_policies:
        - resource_list: { get_param: minions_to_remove }
      resource_def:
        type: node.yaml
        properties:
          <<: *minion
          prefix: minion-SERIAL
          image: { get_param: minion_image_SERIAL }
          images: { get_param: minion_images_SERIAL }
          flavor: { get_param: minion_flavor_SERIAL }
          labels: { get_param: minion_labels_SERIAL }
          taints: { get_param: minion_taints_SERIAL }
          volume_size: { get_param: minion_volume_size_SERIAL }
          volume_type: { get_param: minion_volume_type_SERIAL }

outputs:
  minion_ids_SERIAL:
    value: { get_attr: [minions_SERIAL, refs_map] }
  minion_addresses_SERIAL:
    value: { get_attr: [minions_SERIAL, attributes, address] }
